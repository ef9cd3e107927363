// Writes a protobuf message into a growing buffer. A nested message is written in place, and its
// length is filled in afterwards as a minimal varint.

import { varintSize, writeVarint, writeVarintBig } from "../../../base/encoding/varint.ts";

export class MessageWriter {
  #target: Buffer;
  #at = 0;

  constructor(capacity: number) {
    this.#target = Buffer.allocUnsafe(Math.max(64, capacity));
  }

  /** Returns the bytes written so far. They are valid until the next write. */
  finish(): Buffer {
    return this.#target.subarray(0, this.#at);
  }

  varint(value: number): void {
    this.#reserve(10);
    this.#at = writeVarint(this.#target, this.#at, value);
  }

  /** Writes a 64-bit varint. Negative numbers are written in two's complement. */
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

  /** Starts a nested message and returns the offset to pass to `end`. */
  begin(): number {
    this.#reserve(1);
    this.#at++;
    return this.#at;
  }

  /** Finishes a nested message by writing its length. */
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

  #reserve(bytes: number): void {
    const needed = this.#at + bytes;
    if (needed <= this.#target.length) return;
    const grown = Buffer.allocUnsafe(Math.max(needed, this.#target.length * 2));
    this.#target.copy(grown, 0, 0, this.#at);
    this.#target = grown;
  }
}
