// Appends imported changes to history chunks, splitting them by the same rule as a memtable.

import { RangeCopier } from "../../../base/range-copier.ts";
import { maxChangeHeaderBytes, maxChunkBytes, writeChangeHeader } from "../tables/history-chunk.ts";
import { isWorthPacking, packImportedChunk } from "../tables/packed-chunk.ts";
import { type Location, revisionKey } from "../tables/row-codec.ts";

interface ChunkRow {
  readonly key: Buffer;
  readonly value: Buffer;
}

const slabBytes = 256 * 1024;

export class ChunkWriter {
  /** Revision that identifies the chunk of the last change added. */
  chunkMain = 0;
  chunkSub = 0;
  /** Total size of the completed chunks that `take` has not yet returned. */
  sizeBytes = 0;
  #chunks: ChunkRow[] = [];
  #slab: Buffer = Buffer.alloc(0);
  readonly #copier = new RangeCopier();
  #at = 0;
  #chunkStart = 0;
  #changes = 0;

  /** Appends a change whose encoded KeyValue is source[start, end). */
  add(
    source: Buffer,
    start: number,
    end: number,
    main: number,
    sub: number,
    isTombstone: boolean,
    replaced: Location | undefined,
  ): void {
    const size = end - start;
    this.#reserve(size + maxChangeHeaderBytes, main, sub);
    const slab = this.#slab;
    this.#at = writeChangeHeader(
      slab,
      this.#at,
      this.chunkMain,
      main,
      sub,
      isTombstone,
      replaced,
      size,
    );
    this.#at = this.#copier.copy(source, start, end, slab, this.#at);
    this.#changes++;
  }

  /** Completes the open chunk. */
  close(): void {
    if (this.#at === this.#chunkStart) return;
    const plain = this.#slab.subarray(this.#chunkStart, this.#at);
    const packs = isWorthPacking(plain.length, this.#changes);
    const value = packs ? packImportedChunk(plain, this.chunkMain) : plain;
    this.#changes = 0;
    this.#chunks.push({ key: revisionKey(this.chunkMain, this.chunkSub), value });
    this.sizeBytes += plain.length;
    this.#chunkStart = this.#at;
  }

  /** Removes and returns the completed chunks, in order. */
  take(): readonly ChunkRow[] {
    const chunks = this.#chunks;
    this.#chunks = [];
    this.sizeBytes = 0;
    return chunks;
  }

  #reserve(maxBytes: number, main: number, sub: number): void {
    const fitsChunk = this.#at - this.#chunkStart + maxBytes <= maxChunkBytes;
    const fitsSlab = this.#at + maxBytes <= this.#slab.length;
    if (fitsChunk && fitsSlab && this.#at > this.#chunkStart) return;
    this.close();
    if (!fitsSlab || this.#slab.length - this.#at < maxChunkBytes) {
      this.#slab = Buffer.allocUnsafeSlow(Math.max(slabBytes, maxBytes));
      this.#at = 0;
      this.#chunkStart = 0;
    }
    this.chunkMain = main;
    this.chunkSub = sub;
  }
}
