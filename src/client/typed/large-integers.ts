// Keeps the digits of integers above 2^53 that another program stored. JSON.parse rounds them, and
// Node 20 gives no access to the source text of a number.

import { InvalidValueError } from "../errors.ts";

/** Matches strings too, so that the digits within a string are skipped. */
const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/**
 * Returns a function that gives the rounded integers in new JSON the digits that they have in
 * `stored`. That function throws if several stored integers round to the same number.
 */
export function digitRestorer(stored: string): (json: string, key: string) => string {
  const digits = new Map<string, string | null>();
  for (const token of (/\d{16}/.test(stored) && stored.match(tokens)) || []) {
    if (!/^-?\d+$/.test(token) || Number.isSafeInteger(Number(token))) continue;
    const rounded = String(Number(token));
    digits.set(rounded, digits.has(rounded) && digits.get(rounded) !== token ? null : token);
  }
  const restore = (token: string, key: string) => {
    if (digits.get(token) !== null) return digits.get(token) ?? token;
    const problem = `several stored integers round to ${token}. Store them as strings, or use put`;
    throw new InvalidValueError("write", key, new Error(problem));
  };
  return (json, key) => (digits.size > 0 ? json.replace(tokens, (one) => restore(one, key)) : json);
}
