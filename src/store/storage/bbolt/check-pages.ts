// Checks that each page of a bbolt file is accounted for exactly once: as part of a tree, as part
// of the freelist, or as a free page. In a file without a freelist, every unreachable page is free.

import { assert } from "../../../base/assert.ts";
import { damaged, firstDataPage, PageKind, pageHeaderBytes, readUint64Le } from "./format.ts";
import type { PageSource } from "./page-source.ts";

const idBytes = 8;
/**
 * A freelist header with this count means that the real count is too large for it and is stored in
 * place of the first page id.
 */
const countInList = 0xffff;
const maxReadBytes = 1024 * 1024;

/** A bitmap of the pages that have been accounted for. */
export class PageSet {
  readonly #bits: Uint8Array;
  readonly #end: number;

  constructor(end: number) {
    this.#bits = new Uint8Array(Math.ceil(end / 8));
    this.#end = end;
    this.add(0, firstDataPage);
  }

  /**
   * Marks pages as accounted for, and throws if one already is. The caller must have checked that
   * the pages exist.
   */
  add(pageId: number, count: number): void {
    assert(pageId + count <= this.#end, "page id is outside the file");
    for (let id = pageId; id < pageId + count; id++) {
      const bit = 1 << (id & 7);
      const bits = this.#bits[id >>> 3] as number;
      if ((bits & bit) !== 0) throw damaged(id, "it is used twice");
      this.#bits[id >>> 3] = bits | bit;
    }
  }

  /** Returns the number of unmarked pages and the lowest id among them. */
  missing(): { readonly count: number; readonly first: number } {
    let count = 0;
    let first = this.#end;
    for (let id = 0; id < this.#end; id++) {
      if (((this.#bits[id >>> 3] as number) & (1 << (id & 7))) !== 0) continue;
      if (count === 0) first = id;
      count++;
    }
    return { count, first };
  }
}

/**
 * Adds the freelist's own pages and the pages that it lists to `used`. Resolves to the number of
 * free pages.
 */
export async function checkFreePages(
  source: PageSource,
  freelistPage: number | undefined,
  used: PageSet,
): Promise<number> {
  if (freelistPage === undefined) return used.missing().count;
  const freePages = await readFreelist(source, freelistPage, used);
  const missing = used.missing();
  if (missing.count > 0) throw damaged(missing.first, "it is unreachable and not in the freelist");
  return freePages;
}

async function readFreelist(source: PageSource, pageId: number, used: PageSet): Promise<number> {
  source.checkId(pageId, 0);
  const head = await source.readBytes(pageId, pageHeaderBytes + idBytes);
  const isList = readUint64Le(head, 0) === pageId && head.readUInt16LE(8) === PageKind.freelist;
  if (!isList) throw damaged(pageId, "it is not a freelist page");
  const overflow = head.readUInt32LE(12);
  const capacityBytes = source.checkOverflow({ pageId, isLeaf: false, count: 0, overflow });
  used.add(pageId, overflow + 1);
  const shortCount = head.readUInt16LE(10);
  const isLong = shortCount === countInList;
  const count = isLong ? readUint64Le(head, pageHeaderBytes) : shortCount;
  const start = pageHeaderBytes + (isLong ? idBytes : 0);
  if (start + count * idBytes > capacityBytes)
    throw damaged(pageId, `it is too small for ${count} page ids`);
  const end = start + count * idBytes;
  for (let at = 0; at < end; at += maxReadBytes) {
    const firstPage = pageId + at / source.pageSizeBytes;
    const bytes = await source.readBytes(firstPage, Math.min(maxReadBytes, end - at));
    for (let slot = at === 0 ? start : 0; slot < bytes.length; slot += idBytes) {
      const free = readUint64Le(bytes, slot);
      source.checkId(free, pageId);
      used.add(free, 1);
    }
  }
  return count;
}
