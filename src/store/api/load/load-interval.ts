// Counts the load of one interval by caller and key prefix, in bounded memory.
//
// The rows form a tree. Each caller has a root, and each level of a key leads to a child. A call is
// counted in the deepest row that exists or can still be created. Once a limit is reached, the calls
// under a million prefixes such as "users/ID/" therefore add up in "users/", and every sum over a
// subtree's root stays exact. A sketch of heavy hitters would show none of these calls.
//
// Rows go to the first callers and prefixes of an interval, and a busy one is nearly always among the
// first. That is not true for one that makes rare but costly calls, so those have a reserve.

import { emptyBytes } from "../../../base/bytes.ts";
import { levelEnd } from "../../../wire/key-levels.ts";
import type { Caller } from "../../member/admission/caller.ts";
import { findKeyRow, makeRoomForKey, maxMisses } from "./hot-keys.ts";
import { LoadRow } from "./load-row.ts";

export const maxLevels = 3;
export const maxPrefixBytes = 128;
/** The limit of the callers, and that of the prefixes and of their keys at each level. */
export const maxRowsPerLevel = 500;
/** This keeps one prefix with many children from taking all rows of the next level. */
export const maxChildren = 200;
/** Costly calls may exceed both limits by this many rows. */
export const reservedRows = 100;

/** The key of a watch, or its start, with at least one byte beyond `maxPrefixBytes` if it has them. */
export interface CountedKey {
  readonly key: Uint8Array;
  readonly isRange: boolean;
}

export class LoadInterval {
  readonly startMs: number;
  readonly rows: LoadRow[] = [];
  readonly #roots = new Map<string, LoadRow>();
  readonly #rowsPerLevel = new Array<number>(maxLevels + 1).fill(0);
  readonly #keysPerLevel = new Array<number>(maxLevels + 1).fill(0);
  #others: LoadRow | undefined;
  // Calls arrive in runs with the same caller and prefix.
  #lastCaller: Caller | undefined;
  #lastRow: LoadRow | undefined;

  constructor(startMs: number) {
    this.startMs = startMs;
  }

  /** Returns the row for the levels that end within key[start, end). */
  rowOf(caller: Caller, key: Uint8Array, start: number, end: number, isCostly: boolean): LoadRow {
    const limit = Math.min(end, start + maxPrefixBytes);
    const reserve = isCostly ? reservedRows : 0;
    let row = this.#lastRow;
    if (row === undefined || caller !== this.#lastCaller || !row.covers(key, start, limit, 0))
      row = this.#rootOf(caller, reserve);
    while (row.level < maxLevels) {
      const childEnd = levelEnd(key, start + Math.max(row.prefix.length, 1), limit);
      if (childEnd < 0) break;
      const child = this.#childOf(row, key, start, childEnd, reserve);
      if (child === undefined) break;
      row = child;
    }
    this.#lastCaller = row.caller && caller;
    this.#lastRow = row;
    return row;
  }

  /**
   * Like `rowOf`, but returns the row of the key itself if it has one. For a single key, `end` must
   * leave out the last byte, as it does for `rowOf`.
   */
  keyRowOf(
    caller: Caller,
    key: Uint8Array,
    start: number,
    end: number,
    isRange: boolean,
    isCostly: boolean,
  ): LoadRow {
    const parent = this.rowOf(caller, key, start, end, isCostly);
    if (parent.misses >= maxMisses && parent.keys.length === 0 && !isCostly) return parent;
    const isKey = !isRange && end - start < maxPrefixBytes;
    const keyEnd = isKey ? end + 1 : Math.min(end, start + maxPrefixBytes);
    if (keyEnd - start <= parent.prefix.length) return parent;
    const found = findKeyRow(parent, key, start, keyEnd, isKey);
    if (found) return found;
    const others = (this.#keysPerLevel[parent.level] as number) - parent.keys.length;
    const mayGrow = others + parent.keys.length < maxRowsPerLevel + (isCostly ? reservedRows : 0);
    let row = parent;
    if (makeRoomForKey(parent, mayGrow, isCostly)) {
      row = new LoadRow(parent.caller, copyOf(key, start, keyEnd), parent.level);
      row.isKey = isKey;
      parent.keys = [...parent.keys, row];
    }
    this.#keysPerLevel[parent.level] = others + parent.keys.length;
    return row;
  }

  /** Releases the tree, which calls and watches would otherwise retain through their rows. */
  close(): void {
    for (const row of this.rows) {
      row.isOpen = false;
      row.children = undefined;
      for (const key of row.keys) key.isOpen = false;
    }
    this.#roots.clear();
  }

  #rootOf(caller: Caller, reserve: number): LoadRow {
    let root = this.#roots.get(caller.id);
    if (root !== undefined) return root;
    if (this.#roots.size >= maxRowsPerLevel + reserve) {
      this.#others ??= this.#add(undefined, emptyBytes, 0);
      return this.#others;
    }
    root = this.#add(caller, emptyBytes, 0);
    this.#roots.set(caller.id, root);
    return root;
  }

  #childOf(
    parent: LoadRow,
    key: Uint8Array,
    start: number,
    end: number,
    reserve: number,
  ): LoadRow | undefined {
    const known = parent.prefix.length;
    let hash = 0;
    for (let at = start + known; at < end; at++)
      hash = Math.imul(hash ^ (key[at] as number), 0x0100_0193) & 0x3fff_ffff;
    parent.children ??= new Map();
    const found = parent.children.get(hash);
    // The second of two prefixes with the same hash counts for its parent.
    if (found !== undefined) return found.covers(key, start, end, known) ? found : undefined;
    const level = parent.level + 1;
    if (parent.children.size >= maxChildren + reserve) return undefined;
    if ((this.#rowsPerLevel[level] as number) >= maxRowsPerLevel + reserve) return undefined;
    const child = this.#add(parent.caller, copyOf(key, start, end), level);
    parent.children.set(hash, child);
    return child;
  }

  #add(caller: Caller | undefined, prefix: Buffer, level: number): LoadRow {
    const row = new LoadRow(caller, prefix, level);
    this.#rowsPerLevel[level] = (this.#rowsPerLevel[level] as number) + 1;
    this.rows.push(row);
    return row;
  }
}

/** A pooled buffer would retain its whole pool. */
function copyOf(key: Uint8Array, start: number, end: number): Buffer {
  return Buffer.alloc(end - start, key.subarray(start, end));
}
