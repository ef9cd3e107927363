// Reads what a Portal member has recorded about its pauses.

/**
 * Returns a function that resolves to the milliseconds for which `member` has paused since the
 * previous call, by cause. A server without the metric has no causes.
 */
export function pauseReader({ httpPort }) {
  const totals = new Map();
  return async () => {
    const text = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text();
    const lines = text.matchAll(/^portal_pause_seconds_total\{cause="(.+)"\} (.+)$/gm);
    return [...lines].map(([, cause, seconds]) => {
      const ms = Math.round(1000 * (seconds - (totals.get(cause) ?? 0)));
      totals.set(cause, Number(seconds));
      return [cause, ms];
    });
  };
}

/** Formats the result of a reader, such as "wal-sync 310 ms, gc 12 ms". */
export function formatPauses(pauses) {
  const longestFirst = pauses.filter(([, ms]) => ms > 0).sort((a, b) => b[1] - a[1]);
  return longestFirst.map(([cause, ms]) => `${cause} ${ms} ms`).join(", ") || "none";
}
