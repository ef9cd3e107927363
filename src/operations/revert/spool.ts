// An append-only sequence of records that is kept in memory while it is small, and otherwise in a
// temporary file. Each record is preceded by its length.

import { emptyBytes } from "../../base/bytes.ts";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { type DiskFile, systemDisk } from "../../io/disk/disk.ts";
import { readAt } from "../../io/disk/with-file.ts";

const maxBufferBytes = 4 * 1024 * 1024;
const firstBufferBytes = 64 * 1024;
/** A read also fetches this much of the following records. */
const readAheadBytes = 16 * 1024;
const lengthBytes = 4;

export class Spool implements AsyncDisposable {
  readonly #newPath: () => Promise<string>;
  #file: DiskFile | undefined;
  #fileBytes = 0;
  /** The records that follow those in the file. */
  #buffer = emptyBytes;
  #bufferBytes = 0;
  #window = { start: 0, bytes: emptyBytes };

  /** `newPath` provides a path in a private directory, which the caller removes. */
  constructor(newPath: () => Promise<string>) {
    this.#newPath = newPath;
  }

  /** Copies the parts into one record, and returns its position. The caller must call `drain` often. */
  append(...parts: readonly Uint8Array[]): number {
    const position = this.#fileBytes + this.#bufferBytes;
    const length = parts.reduce((sum, part) => sum + part.length, 0);
    const needed = this.#bufferBytes + lengthBytes + length;
    if (needed > this.#buffer.length)
      this.#buffer = Buffer.concat([this.#buffer], Math.max(firstBufferBytes, 2 * needed));
    this.#bufferBytes = this.#buffer.writeUInt32LE(length, this.#bufferBytes);
    for (const part of parts) {
      this.#buffer.set(part, this.#bufferBytes);
      this.#bufferBytes += part.length;
    }
    return position;
  }

  /** Moves the buffered records to the file if they exceed the limit. Rejects with an OperationError. */
  async drain(): Promise<void> {
    if (this.#bufferBytes <= maxBufferBytes) return;
    try {
      this.#file ??= await systemDisk.open(await this.#newPath(), "create-exclusive");
      await this.#file.write(this.#buffer, 0, this.#bufferBytes, this.#fileBytes);
    } catch (error) {
      throw new OperationError(
        `cannot write a temporary file: ${errorText(error)}`,
        "pass --temp-dir with a writable directory that has room for twice the values to revert",
      );
    }
    this.#fileBytes += this.#bufferBytes;
    this.#bufferBytes = 0;
  }

  /** The result is valid until the next call of `append`. */
  async read(position: number): Promise<Buffer> {
    const length = (await this.#bytes(position, lengthBytes)).readUInt32LE(0);
    return this.#bytes(position + lengthBytes, length);
  }

  async *records(): AsyncGenerator<Buffer, void> {
    for (let position = 0; position < this.#fileBytes + this.#bufferBytes; ) {
      const record = await this.read(position);
      position += lengthBytes + record.length;
      yield record;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#file?.close();
  }

  async #bytes(position: number, length: number): Promise<Buffer> {
    if (!this.#file || position >= this.#fileBytes) {
      const start = position - this.#fileBytes;
      return this.#buffer.subarray(start, start + length);
    }
    let { start, bytes } = this.#window;
    if (position < start || position + length > start + bytes.length) {
      [start, bytes] = [position, await readAt(this.#file, position, length + readAheadBytes)];
      if (bytes.length < length) throw new OperationError("a temporary file has been truncated");
      this.#window = { start, bytes };
    }
    return bytes.subarray(position - start, position - start + length);
  }
}
