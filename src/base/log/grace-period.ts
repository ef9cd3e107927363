// Chooses the log level of an event that is normal for a while, and a problem if it keeps recurring.

/** Returns a function to call at each event. A pause of `graceMs` starts a new period. */
export function gracePeriod(graceMs: number): (nowMs: number) => "info" | "warn" {
  let firstMs = 0;
  let lastMs = Number.NEGATIVE_INFINITY;
  return (nowMs) => {
    if (nowMs - lastMs >= graceMs) firstMs = nowMs;
    lastMs = nowMs;
    return nowMs - firstMs < graceMs ? "info" : "warn";
  };
}
