// Decodes HTTP/1.1's chunked transfer encoding (RFC 9112, section 7.1). Reads may end anywhere, and
// the decoder buffers nothing between them.

import { Status, StatusError } from "../../../base/status.ts";

const [carriageReturn, lineFeed] = [0x0d, 0x0a];
/** Maximum length of a line between two chunks, including any chunk extensions. */
const maxLineBytes = 4096;
const maxSizeDigits = 12;

export class ChunkedBody {
  /** True once the last chunk has arrived. Later bytes are ignored. */
  isComplete = false;
  #state: "size" | "rest of line" | "data" | "end of data" = "size";
  /** The size that is being read, and then the number of data bytes left in the chunk. */
  #size = 0;
  #lineBytes = 0;

  /**
   * Removes the framing from bytes[start, end), and returns a copy of the data that remains, or a
   * view with `borrowsData`. It overwrites that range. Throws a StatusError if the framing is invalid.
   */
  decode(bytes: Buffer, start: number, end: number, borrowsData = false): Buffer {
    let dataStart = -1;
    let dataEnd = -1;
    for (let at = start; at < end && !this.isComplete; ) {
      if (this.#state !== "data") {
        this.#readFraming(bytes[at++] as number);
        continue;
      }
      const count = Math.min(this.#size, end - at);
      if (dataStart < 0) dataStart = dataEnd = at;
      else bytes.copyWithin(dataEnd, at, at + count);
      dataEnd += count;
      at += count;
      this.#size -= count;
      if (this.#size === 0) this.#state = "end of data";
    }
    if (borrowsData) return bytes.subarray(dataStart, dataEnd);
    // The copy has memory of its own, because a log entry would keep a shared pool alive.
    const data = Buffer.allocUnsafeSlow(dataEnd - dataStart);
    if (dataStart >= 0) bytes.copy(data, 0, dataStart, dataEnd);
    return data;
  }

  #readFraming(byte: number): void {
    if (++this.#lineBytes > maxLineBytes) throw malformed("a line is too long");
    if (this.#state === "size") {
      const digit = hexDigit(byte);
      if (digit >= 0 && this.#lineBytes <= maxSizeDigits) {
        this.#size = this.#size * 16 + digit;
        return;
      }
      if (digit >= 0 || this.#lineBytes === 1) throw malformed("a chunk's size is invalid");
      this.#state = "rest of line";
    }
    if (byte === lineFeed) {
      this.#lineBytes = 0;
      this.isComplete = this.#state === "rest of line" && this.#size === 0;
      this.#state = this.#state === "rest of line" ? "data" : "size";
    } else if (this.#state === "end of data" && byte !== carriageReturn) {
      throw malformed("a chunk is longer than its size");
    }
  }
}

/** Returns the value of a hexadecimal digit, or -1 for any other byte. */
function hexDigit(byte: number): number {
  if (byte >= 0x30 && byte <= 0x39) return byte - 0x30;
  const lower = byte | 0x20;
  return lower >= 0x61 && lower <= 0x66 ? lower - 0x57 : -1;
}

function malformed(what: string): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, `malformed chunked encoding: ${what}`);
}
