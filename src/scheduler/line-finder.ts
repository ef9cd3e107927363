// The lines that have a text, of bytes that come in chunks cut anywhere. The text is no pattern: one that takes minutes
// would hold up the agent until its lease is over. Letter case does not count.

const LINE_FEED = 10;
/** What is longer counts as several lines. */
const maxLineBytes = 1024 * 1024;

export class LineFinder {
  readonly #text: string;
  #rest: Buffer = Buffer.alloc(0);

  /** Without a text it finds all. */
  constructor(text = "") {
    this.#text = text.toLowerCase();
  }

  /** Of the line that has begun and not ended. */
  get restBytes(): number {
    return this.#rest.length;
  }

  /** Those that end in this chunk, each with its line feed. */
  take(chunk: Uint8Array): string[] {
    const bytes = Buffer.concat([this.#rest, chunk]);
    const end = bytes.lastIndexOf(LINE_FEED) + 1;
    this.#rest = bytes.subarray(end);
    if (end > 0) return this.#find(bytes.toString("utf8", 0, end - 1));
    return bytes.length > maxLineBytes ? this.finish() : [];
  }

  /** The last line, when it has no line feed of its own. */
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
