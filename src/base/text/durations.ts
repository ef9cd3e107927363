// Parses and formats durations in Go's notation ("1h30m", "300ms", "1.5s"), which etcd's flags use.
// In memory, a duration is a number of milliseconds and may be fractional.

const unitMs: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  μs: 1e-3,
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
};

/** Returns the duration in milliseconds, or undefined if `text` is not a duration. */
export function parseDuration(text: string): number | undefined {
  const body = text.replace(/^[+-]/, "");
  if (body === "0") return 0;
  const parts = [...body.matchAll(/(\d+\.?\d*|\.\d+)(ns|us|µs|μs|ms|s|m|h)/gy)];
  const matched = parts.reduce((length, part) => length + part[0].length, 0);
  if (parts.length === 0 || matched !== body.length) return undefined;
  const total = parts.reduce((sum, part) => sum + Number(part[1]) * unitMs[part[2]!]!, 0);
  return text.startsWith("-") ? -total : total;
}

/** Formats a duration as Go does: 90000 becomes "1m30s", and 0.25 becomes "250µs". */
export function formatDuration(durationMs: number): string {
  const nanoseconds = Math.round(durationMs * 1e6);
  if (nanoseconds === 0) return "0s";
  if (nanoseconds < 0) return `-${formatDuration(-durationMs)}`;
  if (nanoseconds < 1e3) return `${nanoseconds}ns`;
  if (nanoseconds < 1e6) return `${round(nanoseconds / 1e3, 3)}µs`;
  if (nanoseconds < 1e9) return `${round(nanoseconds / 1e6, 6)}ms`;
  const hours = Math.floor(nanoseconds / 3.6e12);
  const minutes = Math.floor((nanoseconds % 3.6e12) / 6e10);
  const seconds = `${round((nanoseconds % 6e10) / 1e9, 9)}s`;
  if (hours > 0) return `${hours}h${minutes}m${seconds}`;
  return minutes > 0 ? `${minutes}m${seconds}` : seconds;
}

function round(value: number, digits: number): number {
  return Number(value.toFixed(digits));
}
