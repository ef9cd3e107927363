// Keeps the digits of integers above 2^53 that another program stored. JSON.parse rounds them, and
// Node 20 gives no access to the source text of a number.

/** Matches strings too, so that the digits within a string are skipped. */
const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/**
 * Gives the rounded integers in `json` the digits that they have in `stored`. Throws if several
 * stored integers round to the same number.
 */
export function restoreDigits(json: string, stored: string): string {
  if (!/\d{16}/.test(stored)) return json;
  const digits = new Map<string, string | null>();
  for (const token of stored.match(tokens) ?? []) {
    if (!/^-?\d+$/.test(token) || Number.isSafeInteger(Number(token))) continue;
    const rounded = String(Number(token));
    digits.set(rounded, digits.has(rounded) && digits.get(rounded) !== token ? null : token);
  }
  return json.replace(tokens, (token) => {
    if (digits.get(token) !== null) return digits.get(token) ?? token;
    throw new Error(`several stored integers round to ${token}. Store them as strings`);
  });
}
