// Scans one bucket's B+tree in key order, and fetches leaves that are close together in the file
// with a single read.
//
// The scan terminates even on a corrupt file, because each leaf's keys must be greater than those
// of the previous leaf and the depth is limited to `maxDepth`.

import { damaged } from "./format.ts";
import { Entries, parseHeader } from "./page.ts";
import type { LoadedPage, PageListener, PageSource } from "./page-source.ts";

/** Maximum depth of a tree. This is enough for any file, even with only two children per branch. */
export const maxDepth = 48;
/** Maximum size of one read of neighbouring leaves. */
const maxRunBytes = 1024 * 1024;
/**
 * Largest distance between two leaves that are fetched together. Reading across such a gap costs
 * less than a second read.
 */
const runGapBytes = 128 * 1024;

interface BranchPosition {
  readonly page: LoadedPage;
  /** Index of the next child to visit. */
  index: number;
  /** Exclusive upper bound of the keys in this subtree, or undefined if there is none. */
  readonly limit: Buffer | undefined;
}

export class TreeScan {
  readonly #source: PageSource;
  readonly #onPage: PageListener | undefined;
  /** The branch pages from the root down to the current position. */
  readonly #stack: BranchPosition[] = [];
  #start: Uint8Array | undefined;
  #lastKey: Buffer | undefined;
  #buffer: Buffer | undefined;

  constructor(source: PageSource, start: Uint8Array | undefined, onPage?: PageListener) {
    this.#source = source;
    this.#start = start;
    this.#onPage = onPage;
  }

  /**
   * Yields the tree's entries in batches, beginning at the start key. A batch is valid until the
   * next one is requested.
   */
  async *batches(rootPage: number): AsyncGenerator<Entries, void> {
    const root = await this.#read(rootPage);
    if (root.header.isLeaf) {
      if (root.entries.count > 0) this.#acceptLeaf(root.entries, 0, rootPage, undefined, undefined);
      this.#skipBelowStart(root.entries);
      if (root.entries.count > 0) yield root.entries;
      return;
    }
    this.#push(root, undefined, undefined);
    for (let top = this.#stack.at(-1); top !== undefined; top = this.#stack.at(-1)) {
      if (top.index >= top.page.entries.count) {
        this.#stack.pop();
        continue;
      }
      const batch = await this.#nextRun(top);
      if (batch === undefined) continue;
      this.#skipBelowStart(batch);
      if (batch.count > 0) yield batch;
    }
  }

  /**
   * Returns the entries of the next leaves under `step`. If the next child is a branch, descends
   * into it and returns undefined.
   */
  async #nextRun(step: BranchPosition): Promise<Entries | undefined> {
    const first = step.index;
    const last = this.#runEnd(step);
    const pages = step.page.entries.children;
    const firstPage = pages[first] as number;
    const pageSize = this.#source.pageSizeBytes;
    const bytes = await this.#readRun(firstPage, pages[last] as number);
    const entries = new Entries(bytes);
    for (let index = first; index <= last; index++) {
      const pageId = pages[index] as number;
      const at = (pageId - firstPage) * pageSize;
      const header = parseHeader(bytes, at, pageId);
      const end = at + this.#source.checkOverflow(header);
      if (!header.isLeaf || end > bytes.length) {
        // A branch, or a leaf that extends beyond the bytes read, needs its own read.
        return entries.count > 0 ? entries : this.#readChild(step);
      }
      this.#onPage?.(pageId, header.overflow + 1);
      const before = entries.count;
      entries.append(at, end, header);
      this.#acceptLeaf(entries, before, pageId, step, limitOf(step, index));
      step.index = index + 1;
    }
    return entries;
  }

  async #readChild(step: BranchPosition): Promise<Entries | undefined> {
    const { index } = step;
    const pageId = step.page.entries.children[index] as number;
    const page = await this.#read(pageId);
    const limit = limitOf(step, index);
    if (!page.header.isLeaf) {
      this.#push(page, step, limit);
      step.index = index + 1;
      return undefined;
    }
    this.#acceptLeaf(page.entries, 0, pageId, step, limit);
    step.index = index + 1;
    return page.entries;
  }

  /** Returns the index of the last child that can be fetched in the same read as the next child. */
  #runEnd(step: BranchPosition): number {
    const pages = step.page.entries.children;
    const pageSize = this.#source.pageSizeBytes;
    const parent = step.page.header.pageId;
    const firstPage = pages[step.index] as number;
    this.#source.checkId(firstPage, parent);
    let last = step.index;
    for (let index = last + 1; index < pages.length; index++) {
      const pageId = pages[index] as number;
      const before = pages[index - 1] as number;
      const isNear = pageId > before && (pageId - before) * pageSize <= runGapBytes;
      if (!isNear || (pageId + 1 - firstPage) * pageSize > maxRunBytes) break;
      this.#source.checkId(pageId, parent);
      last = index;
    }
    return last;
  }

  async #readRun(firstPage: number, lastPage: number): Promise<Buffer> {
    const count = (lastPage + 1 - firstPage) * this.#source.pageSizeBytes;
    if (this.#buffer === undefined || this.#buffer.length < count) {
      this.#buffer = Buffer.allocUnsafeSlow(Math.min(2 * count, maxRunBytes));
    }
    const bytes = this.#buffer.length === count ? this.#buffer : this.#buffer.subarray(0, count);
    await this.#source.readInto(bytes, firstPage);
    return bytes;
  }

  async #read(pageId: number): Promise<LoadedPage> {
    const page = await this.#source.read(pageId);
    this.#onPage?.(pageId, page.header.overflow + 1);
    return page;
  }

  /**
   * Descends into a branch page and positions the scan at the child that contains the start key.
   */
  #push(page: LoadedPage, parent: BranchPosition | undefined, limit: Buffer | undefined): void {
    const { header, entries } = page;
    if (entries.count === 0) throw damaged(header.pageId, "a branch page has no children");
    if (this.#stack.length >= maxDepth) throw damaged(header.pageId, "the tree is too deep");
    checkBounds(entries, 0, header.pageId, parent, limit);
    let index = 0;
    if (this.#start !== undefined) index = childFor(entries, this.#start);
    this.#stack.push({ page, index, limit });
  }

  /**
   * Validates one leaf's entries, which begin at `first`, against its parent's bounds and the
   * previous leaf.
   */
  #acceptLeaf(
    entries: Entries,
    first: number,
    pageId: number,
    parent: BranchPosition | undefined,
    limit: Buffer | undefined,
  ): void {
    if (entries.count === first) throw damaged(pageId, "a leaf page has no entries");
    if (entries.bucketCount > 0) throw damaged(pageId, "unexpected nested bucket");
    checkBounds(entries, first, pageId, parent, limit);
    if (this.#lastKey !== undefined && entries.compareKey(first, this.#lastKey) <= 0) {
      throw damaged(pageId, "its keys do not follow the preceding keys in order");
    }
    this.#lastKey = Buffer.from(entries.key(entries.count - 1));
  }

  /** Drops the entries below the start key. Only the first batches can have any. */
  #skipBelowStart(entries: Entries): void {
    if (this.#start === undefined) return;
    const skipped = entries.lowerBound(this.#start);
    if (skipped < entries.count) this.#start = undefined;
    entries.dropFirst(skipped);
  }
}

/** Returns the index of the child whose subtree would contain `key`. */
export function childFor(entries: Entries, key: Uint8Array): number {
  const index = entries.lowerBound(key);
  if (index < entries.count && entries.compareKey(index, key) === 0) return index;
  return Math.max(index - 1, 0);
}

function limitOf(step: BranchPosition, index: number): Buffer | undefined {
  const { entries } = step.page;
  return index + 1 < entries.count ? entries.key(index + 1) : step.limit;
}

/** Checks that the page's keys are within the range that its parent assigns to it. */
function checkBounds(
  entries: Entries,
  first: number,
  pageId: number,
  parent: BranchPosition | undefined,
  limit: Buffer | undefined,
): void {
  if (parent !== undefined) {
    const lower = parent.page.entries.key(parent.index);
    if (entries.compareKey(first, lower) < 0) {
      throw damaged(pageId, "its keys are below the range that its parent assigns to it");
    }
  }
  if (limit !== undefined && entries.compareKey(entries.count - 1, limit) >= 0) {
    throw damaged(pageId, "its keys are above the range that its parent assigns to it");
  }
}
