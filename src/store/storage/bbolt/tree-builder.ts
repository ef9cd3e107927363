// Bulk-loads a B+tree from records in key order. Pages are written as they fill, so only one
// unfinished page per level is in memory. Every branch gets at least two children, because bbolt
// relies on that when it deletes keys.

import { assert } from "../../../base/assert.ts";
import type { ChunkOutput } from "./chunk-output.ts";
import { elementBytes, maxInlineBytes, pageSizeBytes } from "./format.ts";
import { PageBuilder } from "./page-builder.ts";

export class TreeBuilder {
  readonly #output: ChunkOutput;
  /**
   * The unfinished page of each level, from the leaf up to the root. Levels above the current root
   * are empty.
   */
  readonly #levels: PageBuilder[] = [new PageBuilder(true)];
  readonly #leaf = this.#levels[0] as PageBuilder;

  constructor(output: ChunkOutput) {
    this.#output = output;
  }

  /**
   * Appends a copy of the record key[keyStart, keyEnd) -> value[valueStart, valueEnd). The key must
   * be greater than all previous keys.
   */
  add(
    flags: number,
    key: Buffer,
    keyStart: number,
    keyEnd: number,
    value: Buffer,
    valueStart: number,
    valueEnd: number,
  ): void {
    const leaf = this.#leaf;
    assert(leaf.isAscending(key, keyStart, keyEnd), "keys must be added in ascending order");
    const size = elementBytes + keyEnd - keyStart + valueEnd - valueStart;
    if (leaf.count > 0 && leaf.sizeBytes + size > pageSizeBytes) this.#emit(0, false);
    leaf.addRecord(flags, key, keyStart, keyEnd, value, valueStart, valueEnd);
  }

  /**
   * Finishes a bucket's tree and resets the builder. Returns the root page id, or the leaf's bytes
   * if the bucket is small enough to be inline.
   */
  finish(): number | Buffer {
    const isSingle = this.#isTop(0);
    if (isSingle && this.#leaf.sizeBytes <= maxInlineBytes) return this.#leaf.takeInline();
    return this.finishOnPages();
  }

  /** Finishes the tree without inlining it, resets the builder and returns the root page id. */
  finishOnPages(): number {
    let level = 0;
    for (; !this.#isTop(level); level++) this.#emit(level, false);
    return this.#writePage(level, false);
  }

  #isTop(level: number): boolean {
    const above = this.#levels[level + 1];
    return above === undefined || above.count === 0;
  }

  #emit(level: number, keepsLast: boolean): void {
    const page = this.#levels[level] as PageBuilder;
    const { bytes, firstKeyEnd } = page;
    const key = Buffer.from(bytes.subarray(0, firstKeyEnd));
    this.#addChild(level + 1, key, this.#writePage(level, keepsLast));
  }

  #writePage(level: number, keepsLast: boolean): number {
    const pageId = this.#output.position / pageSizeBytes;
    (this.#levels[level] as PageBuilder).write(this.#output, pageId, keepsLast);
    return pageId;
  }

  #addChild(level: number, key: Buffer, pageId: number): void {
    let branch = this.#levels[level];
    if (branch === undefined) {
      branch = new PageBuilder(false);
      this.#levels.push(branch);
    }
    // A full branch passes its last child to the next branch, so that no branch ends up with a
    // single child.
    const isFull = branch.sizeBytes + elementBytes + key.length > pageSizeBytes;
    if (branch.count >= 3 && isFull) this.#emit(level, true);
    branch.addChild(key, 0, key.length, pageId);
  }
}
