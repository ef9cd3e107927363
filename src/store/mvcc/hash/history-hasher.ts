// Defines HashKV, the CRC-32C that members compare to detect divergence. It covers the string "key"
// and then every retained revision with its encoded KeyValue. The input matches etcd's byte for byte,
// including the revisions that etcd omits after a compaction.
//
// Every HashKV is computed here: that of a running store, of a compaction and of a backup file. Their
// callers differ only in how they read the changes.

import { copyRange, writeUint64 } from "../../../base/bytes.ts";
import { concatCrc32c, updateCrc32c } from "../../../base/encoding/crc32c.ts";
import type { Digest } from "../tables/chunk-digests.ts";
import type { ChunkReader } from "../tables/history-chunk.ts";

const stagingBytes = 64 * 1024;
const underscore = 0x5f;
const tombstoneMark = 0x74;
const crcOfName = updateCrc32c(0, Buffer.from("key"));

export class HistoryHasher {
  readonly #staging = Buffer.allocUnsafe(stagingBytes);
  #used = 0;
  #crc = 0;
  #bytes = 0;

  /**
   * Adds one change as etcd stores it: main, "_", sub, "t" for a tombstone, and then the KeyValue
   * at source[start, end).
   */
  add(
    main: number,
    sub: number,
    isTombstone: boolean,
    source: Buffer,
    start: number,
    end: number,
  ): void {
    const length = end - start;
    if (this.#used + 18 + length > stagingBytes) this.#drain();
    const staging = this.#staging;
    let at = writeUint64(staging, this.#used, main);
    staging[at++] = underscore;
    at = writeUint64(staging, at, sub);
    if (isTombstone) staging[at++] = tombstoneMark;
    this.#bytes += at - this.#used + length;
    this.#used = at;
    if (at + length > stagingBytes) {
      this.#drain();
      this.#crc = updateCrc32c(this.#crc, source, start, end);
      return;
    }
    this.#used = copyRange(source, start, end, staging, at);
  }

  addCurrent({ main, sub, isTombstone, source, keyValueStart, keyValueEnd }: ChunkReader): void {
    this.add(main, sub, isTombstone, source as Buffer, keyValueStart, keyValueEnd);
  }

  addDigest({ crc, bytes }: Digest): void {
    this.#drain();
    this.#crc = concatCrc32c(this.#crc, crc, bytes);
    this.#bytes += bytes;
  }

  /** Returns the digest of the changes added so far, and starts again. */
  take(): Digest {
    this.#drain();
    const digest = { crc: this.#crc, bytes: this.#bytes };
    this.#crc = this.#bytes = 0;
    return digest;
  }

  finish(): number {
    const { crc, bytes } = this.take();
    return concatCrc32c(crcOfName, crc, bytes);
  }

  #drain(): void {
    this.#crc = updateCrc32c(this.#crc, this.#staging, 0, this.#used);
    this.#used = 0;
  }
}

/**
 * Returns a test of whether HashKV omits a change. Of the changes up to `compactRevision`, it omits
 * the tombstones and the versions for which `isReplaced` returns true.
 */
export function omissionRule<
  Change extends { readonly main: number; readonly isTombstone: boolean },
>(compactRevision: number, isReplaced: (change: Change) => boolean): (change: Change) => boolean {
  return (change) => change.main <= compactRevision && (change.isTombstone || isReplaced(change));
}
