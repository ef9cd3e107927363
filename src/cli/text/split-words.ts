// Splits a line into words as etcdctl does in its interactive modes. Whitespace separates words,
// double quotes allow Go's escapes, and single quotes are literal.

import { goUnquote } from "./go-quote.ts";

const wordPattern = /"(?:[^"\\]|\\.)*"|'[^']*'|[^'"\s]\S*[^'"\s]?/g;

/**
 * Returns the words as bytes, because escapes can produce any byte. Returns undefined if a quoted
 * word is malformed.
 */
export function splitWords(line: string): Uint8Array[] | undefined {
  const words: Uint8Array[] = [];
  for (const [word] of line.matchAll(wordPattern)) {
    if (word.startsWith('"')) {
      const bytes = goUnquote(word);
      if (!bytes) return undefined;
      words.push(bytes);
    } else {
      words.push(Buffer.from(word.startsWith("'") ? word.slice(1, -1) : word));
    }
  }
  return words;
}
