// A protobuf message being written into a buffer that grows. Nested messages are written in place and get
// their length afterwards, in its shortest form.

import { varintSize, writeVarint, writeVarintBig } from "../../../base/encoding/varint.ts";

export class MessageWriter {
  #target: Buffer;
  #at = 0;

  constructor(capacity: number) {
    this.#target = Buffer.allocUnsafe(Math.max(64, capacity));
  }

  get length(): number {
    return this.#at;
  }

  /** What has been written; valid until the next write. */
  finish(): Buffer {
    return this.#target.subarray(0, this.#at);
  }

  varint(value: number): void {
    this.#reserve(10);
    this.#at = writeVarint(this.#target, this.#at, value);
  }

  /** Negative numbers as their two's complement. */
  varintBig(value: bigint): void {
    this.#reserve(10);
    this.#at = writeVarintBig(this.#target, this.#at, BigInt.asUintN(64, value));
  }

  bytes(value: Uint8Array): void {
    this.varint(value.length);
    this.#reserve(value.length);
    this.#target.set(value, this.#at);
    this.#at += value.length;
  }

  /** Begins a nested message; what comes back goes to `end`. */
  begin(): number {
    this.#reserve(1);
    this.#at++;
    return this.#at;
  }

  /** Writes the length of what was written since `begin`. */
  end(start: number): void {
    const length = this.#at - start;
    const extra = varintSize(length) - 1;
    if (extra > 0) {
      this.#reserve(extra);
      this.#target.copyWithin(start + extra, start, this.#at);
      this.#at += extra;
    }
    writeVarint(this.#target, start - 1, length);
  }

  /** Takes back everything behind `length`. */
  truncate(length: number): void {
    this.#at = length;
  }

  #reserve(bytes: number): void {
    const needed = this.#at + bytes;
    if (needed <= this.#target.length) return;
    const grown = Buffer.allocUnsafe(Math.max(needed, this.#target.length * 2));
    this.#target.copy(grown, 0, 0, this.#at);
    this.#target = grown;
  }
}
