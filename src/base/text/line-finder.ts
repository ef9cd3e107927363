// Splits a byte stream into lines, and returns those that contain a search text, ignoring case.
// Regular expressions are not supported, because a slow one could block the agent until its lease
// expires.

const lineFeed = 10;
/** Longer lines are split. */
const maxLineBytes = 1024 * 1024;

export class LineFinder {
  readonly #text: string;
  #rest: Buffer = Buffer.alloc(0);

  /** An empty text matches every line. */
  constructor(text = "") {
    this.#text = text.toLowerCase();
  }

  /** Length of the incomplete last line, in bytes. */
  get restBytes(): number {
    return this.#rest.length;
  }

  /** Consumes a chunk and returns the matching lines that end in it, each with its line feed. */
  take(chunk: Uint8Array): string[] {
    const bytes = Buffer.concat([this.#rest, chunk]);
    const end = bytes.lastIndexOf(lineFeed) + 1;
    this.#rest = bytes.subarray(end);
    if (end > 0) return this.#find(bytes.toString("utf8", 0, end - 1));
    return bytes.length > maxLineBytes ? this.finish() : [];
  }

  /** Returns the incomplete last line if it matches. */
  finish(): string[] {
    const rest = this.#rest.toString();
    this.#rest = Buffer.alloc(0);
    return rest === "" ? [] : this.#find(rest);
  }

  #find(lines: string): string[] {
    const has = (text: string) => text.toLowerCase().includes(this.#text);
    return has(lines)
      ? lines
          .split("\n")
          .filter(has)
          .map((line) => `${line}\n`)
      : [];
  }
}
