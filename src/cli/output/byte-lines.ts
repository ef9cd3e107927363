// Collects lines of output, which may contain arbitrary bytes, into one buffer.

export class ByteLines {
  readonly #parts: Uint8Array[] = [];

  /** Appends the parts, followed by a newline. */
  line(...parts: (string | Uint8Array)[]): this {
    for (const part of parts) this.#parts.push(typeof part === "string" ? Buffer.from(part) : part);
    this.#parts.push(newline);
    return this;
  }

  /** Appends already formatted output. */
  append(output: string | Uint8Array): this {
    this.#parts.push(typeof output === "string" ? Buffer.from(output) : output);
    return this;
  }

  toBytes(): Uint8Array {
    return Buffer.concat(this.#parts);
  }
}

const newline = Buffer.from("\n");
