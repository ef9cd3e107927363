// Regroups the JSON of a stream so that each write holds exactly one message. Over HTTP/1.1, a write
// becomes one chunk. etcd sends its streams that way, and clients such as etcd3-py and etcd3gw parse
// each chunk as one JSON document.
//
// A message must be held in memory to be written whole. Beyond the limits below it is written in
// several chunks instead, but two messages never share one.

const maxLineBytes = 64 * 1024 * 1024;
/** The limit for all streams of a gateway together. */
const maxHeldBytes = 256 * 1024 * 1024;

export class LineAssembler {
  readonly #all: { heldBytes: number };
  #parts: Buffer[] = [];
  #bytes = 0;

  /** `all` counts the bytes that the gateway's streams hold. */
  constructor(all: { heldBytes: number }) {
    this.#all = all;
  }

  /**
   * Adds text in which a newline ends each message, and yields the chunks that are ready. A chunk
   * counts as held until the caller asks for the next one.
   */
  *add(text: string): Generator<Buffer> {
    for (let start = 0; start < text.length; ) {
      const lineEnd = text.indexOf("\n", start) + 1;
      const part = Buffer.from(text.slice(start, lineEnd || text.length));
      start = lineEnd || text.length;
      this.#parts.push(part);
      this.#bytes += part.length;
      this.#all.heldBytes += part.length;
      if (lineEnd === 0 && this.#bytes < maxLineBytes && this.#all.heldBytes < maxHeldBytes) return;
      const parts = this.#parts.splice(0);
      yield parts.length === 1 ? part : Buffer.concat(parts.splice(0));
      this.release();
    }
  }

  /** Drops whatever is held. */
  release(): void {
    this.#all.heldBytes -= this.#bytes;
    this.#bytes = 0;
    this.#parts = [];
  }
}
