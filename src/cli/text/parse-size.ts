// Parses sizes such as "512MiB", "2GB" and "64k".

const units: Readonly<Record<string, number>> = {
  "": 1,
  b: 1,
  k: 1_024,
  kib: 1_024,
  kb: 1_000,
  m: 1_024 ** 2,
  mib: 1_024 ** 2,
  mb: 1e6,
  g: 1_024 ** 3,
  gib: 1_024 ** 3,
  gb: 1e9,
  t: 1_024 ** 4,
  tib: 1_024 ** 4,
  tb: 1e12,
};

/** Returns the size in bytes, or undefined if `text` is not a size. */
export function parseSize(text: string): number | undefined {
  const match = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/i.exec(text.trim());
  const unit = units[match?.[2]?.toLowerCase() ?? "?"];
  return match && unit !== undefined ? Math.round(Number(match[1]) * unit) : undefined;
}
