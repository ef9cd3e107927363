// Formats sizes in powers of 1,000, as etcdctl does: "20 kB", "2.1 GB".

const units = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];

export function humanBytes(bytes: number): string {
  if (bytes < 10) return `${bytes} B`;
  const power = Math.min(units.length - 1, Math.floor(Math.log10(bytes) / 3));
  const amount = Math.floor((bytes / 1_000 ** power) * 10 + 0.5) / 10;
  return `${amount < 10 ? amount.toFixed(1) : roundHalfEven(amount)} ${units[power]}`;
}

/** Rounds like Go's %.0f, so that sizes match etcdctl's. */
function roundHalfEven(amount: number): number {
  const floor = Math.floor(amount);
  if (amount - floor !== 0.5) return Math.round(amount);
  return floor % 2 === 0 ? floor : floor + 1;
}
