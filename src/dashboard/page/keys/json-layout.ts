// Indents and compacts JSON token by token. Parsing and serializing it again would round long
// numbers and drop duplicate property names.

import { tryParseJson } from "../../../base/encoding/try-parse-json.ts";

const tokenPattern = /"(?:[^"\\]+|\\.)*"|[[\]{},:]|[^\s[\]{},:"]+/g;
/** Deeper levels are not indented further, or the result would grow with the square of the depth. */
const maxIndentedDepth = 32;

/** Indents `json` by two spaces, as JSON.stringify does. `json` must be valid. */
export function indentJson(json: string): string {
  const parts: string[] = [];
  let depth = 0;
  let before = "";
  for (const [token] of json.matchAll(tokenPattern)) {
    const isEnd = token === "}" || token === "]";
    if (isEnd) depth--;
    const isInside = before === "{" || before === "[";
    if (before === "," || isInside !== isEnd) {
      parts.push("\n", "  ".repeat(Math.min(depth, maxIndentedDepth)));
    }
    parts.push(token === ":" ? ": " : token);
    if (token === "{" || token === "[") depth++;
    before = token;
  }
  return parts.join("");
}

/** Removes the whitespace between tokens. */
export function compactJson(json: string): string {
  return (json.match(tokenPattern) ?? []).join("");
}

export function isValidJson(text: string): boolean {
  return tryParseJson(text) !== undefined;
}
