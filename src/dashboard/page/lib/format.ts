// Formats numbers, sizes and times for display. A narrow no-break space separates a number from its
// unit.

const narrowSpace = "\u202f";
const byteUnits = ["B", "KB", "MB", "GB", "TB"];
const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const clock = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const date = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "medium" });

export function formatCount(count: number): string {
  return whole.format(count);
}

/** Formats a count with its noun, such as "1 key" or "1,204 keys". */
export function formatNumberOf(count: number, one: string, many = `${one}s`): string {
  return `${formatCount(count)} ${count === 1 ? one : many}`;
}

export function formatBytes(bytes: number): string {
  let [value, unit] = [bytes, 0];
  while (value >= 1000 && unit < byteUnits.length - 1) [value, unit] = [value / 1000, unit + 1];
  return `${unit === 0 ? value : digits(value)}${narrowSpace}${byteUnits[unit]}`;
}

export function formatRate(perSecond: number): string {
  return `${compact(perSecond)}/s`;
}

export function formatByteRate(perSecond: number): string {
  return `${formatBytes(Math.round(perSecond))}/s`;
}

export function formatMs(milliseconds: number): string {
  if (milliseconds >= 1000) return `${digits(milliseconds / 1000)}${narrowSpace}s`;
  return `${digits(milliseconds)}${narrowSpace}ms`;
}

/** Shortens an artifact's checksum to the id of its release, as the command line does. */
export function formatRelease({ sha256 }: { readonly sha256: string }): string {
  return sha256.slice(0, 12);
}

export function formatPercent(share: number): string {
  const percent = share * 100;
  return `${percent < 10 ? digits(Number(percent.toFixed(1))) : Math.round(percent)}${narrowSpace}%`;
}

/** Abbreviates a large number. For example, 12,345 becomes "12.3k". */
export function compact(value: number): string {
  if (value < 10_000) return value < 10 ? digits(value) : whole.format(value);
  if (value < 1e6) return `${digits(value / 1e3)}k`;
  return `${digits(value / 1e6)}M`;
}

/**
 * Formats a duration with at most two units, such as "45 s", "3 min", "5 h 12 min" or "3 d 4 h".
 */
export function formatDuration(milliseconds: number): string {
  const seconds = Math.max(0, Math.round(milliseconds / 1000));
  if (seconds < 120) return `${seconds}${narrowSpace}s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes}${narrowSpace}min`;
  const hours = Math.floor(minutes / 60);
  if (hours < 24) return twoUnits(hours, "h", minutes % 60, "min");
  return twoUnits(Math.floor(hours / 24), "d", hours % 24, "h");
}

export function formatAgo(at: number, now = Date.now()): string {
  return now - at < 2_000 ? "just now" : `${formatDuration(now - at)} ago`;
}

export function formatClock(at: number): string {
  return clock.format(at);
}

export function formatDate(at: number): string {
  return date.format(at);
}

function twoUnits(large: number, largeUnit: string, small: number, smallUnit: string): string {
  const first = `${large}${narrowSpace}${largeUnit}`;
  return small === 0 ? first : `${first} ${small}${narrowSpace}${smallUnit}`;
}

/** Formats a number with about three significant digits and no trailing zeros. */
function digits(value: number): string {
  if (value >= 100) return whole.format(value);
  return String(Number(value.toFixed(value >= 10 ? 1 : 2)));
}
