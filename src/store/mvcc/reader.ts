// Reads the store as one ordered map of keys, at the current revision or at an earlier one, merging what is in
// memory with the backend. Works in pages, so that the memory a walk takes does not depend on its length.
// Nothing may be written while a walk is under way; between two pages, anything.

import { assert } from "../../base/assert.ts";
import { emptyBytes } from "../../base/bytes.ts";
import type { SortedKeys } from "../../base/collections/sorted-keys.ts";
import { KeyValueView } from "../../wire/key-value.ts";
import type { Backend } from "../storage/backend.ts";
import { isBelow, type KeySpan, lesserEnd } from "./key-span.ts";
import type { ValueSource } from "./memtable/change.ts";
import { Change } from "./memtable/change.ts";
import type { Generation } from "./memtable/memtable.ts";
import type { PackedDelete } from "./memtable/packed-deletes.ts";
import { CurrentTable } from "./tables/current-table.ts";
import { successor } from "./tables/folded-keys.ts";
import { ChunkReader, maxChunkBytes } from "./tables/history-chunk.ts";
import { unpackChunk } from "./tables/packed-chunk.ts";
import {
  type KeyMeta,
  type Location,
  revisionKeyBytes,
  writeRevisionKey,
} from "./tables/row-codec.ts";
import { type Version, VersionsTable } from "./tables/versions-table.ts";

/** A live version of a key: with numbers when they are known without reading the value. */
export type Found = KeyMeta | Version;

/** Returns false to end the walk. */
export type Visitor = (key: string, found: Found) => boolean | undefined;

/** Receives an encoded KeyValue at source[start, end), which is valid only during the call. */
export type BytesVisitor = (source: Buffer, start: number, end: number) => void;

export function copyInto(kvs: Uint8Array[]): BytesVisitor {
  return (source, start, end) => kvs.push(Buffer.from(source.subarray(start, end)));
}

/** Live keys in order. There may be none, and still more in `rest`. */
export interface Page {
  readonly keys: string[];
  readonly found: Found[];
  /** What the page has not covered. */
  readonly rest: KeySpan | undefined;
}

const walkPageKeys = 512;

export class Reader implements ValueSource {
  readonly current: CurrentTable;
  readonly versions: VersionsTable;
  readonly #backend: Backend;
  readonly #chunk = new ChunkReader();
  readonly #kept = Buffer.alloc(maxChunkBytes);
  readonly #chunkKey = Buffer.alloc(revisionKeyBytes);
  /** Newest first: the generation that is written to, then one that is being flushed. */
  generations: readonly Generation[] = [];
  /** Changes after this revision are not seen: they belong to a transaction that has paused. */
  horizon = Number.POSITIVE_INFINITY;

  constructor(backend: Backend, maxFoldedBytes: number) {
    this.#backend = backend;
    this.current = new CurrentTable(backend, maxFoldedBytes);
    this.versions = new VersionsTable(backend);
  }

  /** What is known of a live key at the current revision. */
  meta(key: string): KeyMeta | undefined {
    const change = this.newest(key);
    if (change) return change.isTombstone ? undefined : change;
    return this.current.get(key);
  }

  /** The version of `key` that was live at revision `main`. */
  metaAt(key: string, main: number): Found | undefined {
    const change = this.#changeAt(key, main);
    if (change) return change.isTombstone ? undefined : change;
    const current = this.current.get(key);
    if (current && current.main <= main) return current;
    const version = this.versions.at(key, main);
    return version && !version.isTombstone ? version : undefined;
  }

  /** Visits the keys that are live now, from `start` to below `end`, ascending. */
  walk(start: string, end: string | undefined, visit: Visitor): void {
    for (let span: KeySpan | undefined = { start, end }; span; ) {
      const { keys, found, rest }: Page = this.page(span, walkPageKeys);
      for (let i = 0; i < keys.length; i++) {
        if (visit(keys[i] as string, found[i] as Found) === false) return;
      }
      span = rest;
    }
  }

  /** The first keys of `span`, now or at revision `main`, for the work of about `limit` keys, deleted ones included. */
  page({ start, end }: KeySpan, limit: number, main?: number): Page {
    const keys: string[] = [];
    const found: Found[] = [];
    if (!isBelow(start, end)) return { keys, found, rest: undefined };
    const stored = this.current.page(start, end, limit);
    const storedEnd = lesserEnd(stored.next, end);
    const earlier =
      main === undefined ? undefined : this.versions.page(start, storedEnd, main, limit);
    const merge = new PageMerge(stored.keys, lesserEnd(earlier?.next, storedEnd));
    if (earlier) merge.addOverlay(earlier.keys, Number.POSITIVE_INFINITY);
    for (const changed of this.#changedKeys()) {
      merge.addOverlay(changed.slice(start, merge.bound, limit), limit);
    }
    const last = main ?? this.horizon;
    for (let key = merge.next(); key !== undefined; key = merge.next()) {
      const change = merge.isElsewhere ? this.#changeAt(key, last) : undefined;
      const meta = merge.backendIndex >= 0 ? stored.metas[merge.backendIndex] : undefined;
      if (!change && meta && meta.main <= last) found.push(meta);
      else {
        const version = change ?? earlier?.versions.get(key);
        if (!version || version.isTombstone) continue;
        found.push(version);
      }
      keys.push(key);
    }
    const rest = merge.bound === end ? undefined : { start: merge.bound as string, end };
    return { keys, found, rest };
  }

  /** As `page`, of the last keys, descending. */
  lastPage(span: KeySpan, limit: number, main?: number): Page {
    const { start, end } = span;
    if (!isBelow(start, end)) return this.page(span, limit);
    const starts = [
      this.current.startOfLast(span, limit),
      main === undefined ? undefined : this.versions.startOfLast(span, limit),
    ];
    let from = start;
    for (const key of starts) if (key !== undefined && key > from) from = key;
    // The tables bound a page in bytes. Staying within that bound avoids decoding `limit` very long keys of packed deletes.
    for (const changed of this.#changedKeys()) {
      from = changed.sliceDescending(from, end, limit)[limit - 1] ?? from;
    }
    const { keys, found } = this.page({ start: from, end }, Number.POSITIVE_INFINITY, main);
    const rest = from === start ? undefined : { start, end: from };
    return { keys: keys.reverse(), found: found.reverse(), rest };
  }

  /** Of an earlier version they are read from history. */
  numbersOf(found: Found): KeyMeta {
    if ("create" in found) return found;
    const kv = new KeyValueView();
    this.loadInto(found, (source, start, end) => kv.read(source, start, end));
    return { ...found, create: kv.createRevision, version: kv.version, lease: kv.lease };
  }

  /** A copy of the encoded KeyValue at a location, or the bytes in memory; undefined when it is compacted. */
  load(location: Location): Uint8Array | undefined {
    const change = this.#changeBy(location);
    if (change) return change.bytes;
    return this.#seek(location) ? this.#chunk.copyKeyValue() : undefined;
  }

  /** Hands over the encoded KeyValue of a version that exists, without a copy. Returns its length. */
  loadInto(found: Found, visit: BytesVisitor): number {
    if (found instanceof Change) {
      visit(found.slab, found.start, found.end);
      return found.end - found.start;
    }
    assert(this.#seek(found), "a live version is not in history");
    const { source, keyValueStart, keyValueEnd } = this.#chunk;
    visit(source as Buffer, keyValueStart, keyValueEnd);
    return keyValueEnd - keyValueStart;
  }

  /** History has lost changes: the chunk that is kept may still have them. */
  forgetChunk(): void {
    this.#chunk.reset(emptyBytes, 0, 0, 0, 0);
  }

  /**
   * Goes to a change in the backend's history. Keys that were written together are often read together: a chunk that is
   * asked for twice in a row is kept, and read on from where it was left.
   */
  #seek(location: Location): boolean {
    const { main, sub, chunkMain, chunkSub } = location;
    const chunk = this.#chunk;
    const isSame = chunk.chunkMain === chunkMain && chunk.chunkSub === chunkSub;
    if (isSame && chunk.source === this.#kept) {
      if (chunk.find(main, sub) || chunk.rewind().find(main, sub)) return true;
    }
    writeRevisionKey(this.#chunkKey, 0, chunkMain, chunkSub);
    const stored = this.#backend.view("history", this.#chunkKey);
    if (!stored) return false;
    const keeps = isSame && stored.length <= maxChunkBytes;
    const bytes = unpackChunk(stored, chunkMain, this.#kept, keeps ? undefined : location);
    if (keeps && bytes === stored) this.#kept.set(stored.subarray(0, stored.length));
    return chunk
      .reset(keeps ? this.#kept : bytes, 0, bytes.length, chunkMain, chunkSub)
      .find(main, sub);
  }

  /** The sorted lists that together hold every key that was changed in memory. */
  #changedKeys(): Pick<SortedKeys, "slice" | "sliceDescending">[] {
    const lists = [];
    for (const { keys, packed } of this.generations) {
      lists.push(keys);
      if (packed) for (const layer of packed.layers) lists.push(layer);
    }
    return lists;
  }

  #changeBy(location: Location): Change | undefined {
    if (location instanceof Change) return location;
    for (const generation of this.generations) {
      const change = generation.find(location.main, location.sub);
      if (change) return change;
    }
    return undefined;
  }

  /** The newest change in memory. */
  newest(key: string): Change | PackedDelete | undefined {
    return this.#changeAt(key, this.horizon);
  }

  /** The newest change in memory at or before revision `main`. */
  #changeAt(key: string, main: number): Change | PackedDelete | undefined {
    for (const generation of this.generations) {
      const change = generation.changeAt(key, main);
      if (change) return change;
    }
    return undefined;
  }
}

/** Merges one page of the backend's keys with sorted keys from elsewhere, up to where all of them are complete. */
class PageMerge {
  /** Exclusive upper bound of what this page covers. */
  bound: string | undefined;
  /** Position of the last key returned in the backend's page; -1 when it is not there. */
  backendIndex = -1;
  /** Whether the last key returned is in a list other than the backend's page. */
  isElsewhere = false;
  readonly #lists: (readonly string[])[];
  readonly #at: number[];

  constructor(backend: readonly string[], bound: string | undefined) {
    this.#lists = [backend];
    this.#at = [0];
    this.bound = bound;
  }

  /** Adds a list; when it was cut at `limit`, the page ends with its last key. */
  addOverlay(keys: readonly string[], limit: number): void {
    if (keys.length >= limit) {
      const cut = successor(keys[keys.length - 1] as string);
      if (this.bound === undefined || cut < this.bound) this.bound = cut;
    }
    if (keys.length === 0) return;
    this.#lists.push(keys);
    this.#at.push(0);
  }

  next(): string | undefined {
    const lists = this.#lists;
    if (lists.length === 1) return this.#nextOfBackend();
    let least: string | undefined;
    for (let i = 0; i < lists.length; i++) {
      const key = (lists[i] as string[])[this.#at[i] as number];
      if (key !== undefined && (least === undefined || key < least)) least = key;
    }
    if (least === undefined || (this.bound !== undefined && least >= this.bound)) return undefined;
    this.backendIndex = -1;
    this.isElsewhere = false;
    for (let i = 0; i < lists.length; i++) {
      const at = this.#at[i] as number;
      if ((lists[i] as string[])[at] !== least) continue;
      if (i === 0) this.backendIndex = at;
      else this.isElsewhere = true;
      this.#at[i] = at + 1;
    }
    return least;
  }

  /** As `next`, when there is nothing to merge. */
  #nextOfBackend(): string | undefined {
    const at = this.#at[0] as number;
    const key = (this.#lists[0] as string[])[at];
    if (key === undefined || (this.bound !== undefined && key >= this.bound)) return undefined;
    this.backendIndex = at;
    this.#at[0] = at + 1;
    return key;
  }
}
