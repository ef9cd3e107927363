// Reads the store as one ordered map of keys, at the current revision or an earlier one, by merging
// the memtables with the backend. It reads in pages, so the memory that a scan needs does not
// depend on its length.
//
// Nothing may be written during a call to `walk`. Any writes are allowed between two calls to
// `page`.

import { copyRange, emptyBytes } from "../../../base/bytes.ts";
import type { SortedKeys } from "../../../base/collections/sorted-keys.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import { type Backend, locate } from "../../storage/backend.ts";
import { Change, type ValueSource } from "../memtable/change.ts";
import type { Memtable } from "../memtable/memtable.ts";
import type { PackedDelete } from "../memtable/packed-deletes.ts";
import { CurrentTable } from "../tables/current-table.ts";
import { successor } from "../tables/folded-keys.ts";
import { ChunkReader, maxChunkBytes } from "../tables/history-chunk.ts";
import { isBelow, type KeySpan, minEnd } from "../tables/key-span.ts";
import { isPacked, unpackChunk, unpackRange } from "../tables/packed-chunk.ts";
import {
  type KeyMeta,
  type Location,
  revisionKeyBytes,
  writeRevisionKey,
} from "../tables/row-codec.ts";
import { type KeyVersion, VersionsTable } from "../tables/versions-table.ts";
import { PastVersions } from "./past-versions.ts";

/**
 * A live version of a key. It is a KeyMeta if its create revision, version and lease are known
 * without reading history.
 */
export type LiveVersion = KeyMeta | KeyVersion;

/** Returns false to end the walk. */
export type Visitor = (key: string, found: LiveVersion) => boolean | undefined;

/** Receives an encoded KeyValue at source[start, end), which is valid only during the call. */
export type BytesVisitor = (source: Buffer, start: number, end: number) => void;

export function copyInto(kvs: Uint8Array[]): BytesVisitor {
  return (source, start, end) => kvs.push(Buffer.from(source.subarray(start, end)));
}

/**
 * Live keys in order, with their versions. A page may be empty even though `rest` has more keys.
 */
export interface Page {
  readonly keys: string[];
  readonly found: LiveVersion[];
  /** The part of the span that remains to be read, or undefined if there is none. */
  readonly rest: PageSpan | undefined;
}

interface PageSpan extends KeySpan {
  /** Limits the page after one that the version scan ended early, whose extra keys were discarded. */
  readonly maxKeys?: number | undefined;
}

const walkPageKeys = 512;
const minPageKeys = 16;
const foldedCacheBytes = 4 * 1024 * 1024;

export class Reader implements ValueSource {
  readonly current: CurrentTable;
  readonly versions: VersionsTable;
  readonly #past: PastVersions;
  readonly #backend: Backend;
  readonly #chunk = new ChunkReader();
  readonly #cachedChunk = Buffer.alloc(maxChunkBytes);
  readonly #chunkKey = Buffer.alloc(revisionKeyBytes);
  /**
   * All memtables, newest first: the active one, then the immutable ones that are waiting to be
   * flushed.
   */
  memtables: readonly Memtable[] = [];
  /** Changes after this revision are hidden, because they belong to a paused transaction. */
  horizon = Number.POSITIVE_INFINITY;

  /** `flushedRevision` is the revision of the newest change that the backend may hold. */
  constructor(backend: Backend, maxFoldedBytes: number, flushedRevision: number) {
    this.#backend = backend;
    this.current = new CurrentTable(backend, maxFoldedBytes, foldedCacheBytes);
    this.versions = new VersionsTable(backend);
    this.#past = new PastVersions(backend, this.versions, flushedRevision);
  }

  /** Must be called at the moment that a flush up to `revision` becomes visible in the backend. */
  noteFlush(revision: number): void {
    this.current.invalidate();
    this.#past.noteFlush(revision);
  }

  /** Returns the metadata of `key` if it is live at the current revision. */
  meta(key: string): KeyMeta | undefined {
    const change = this.newest(key);
    if (change) return change.isTombstone ? undefined : change;
    return this.current.get(key);
  }

  /** Returns the version of `key` that was live at revision `main`. */
  metaAt(key: string, main: number): LiveVersion | undefined {
    const change = this.#changeAt(key, main);
    if (change) return change.isTombstone ? undefined : change;
    const current = this.current.get(key);
    if (current && current.main <= main) return current;
    const version = this.#past.at(key, main);
    return version && !version.isTombstone ? version : undefined;
  }

  /** Visits the currently live keys in [start, end), in ascending order. */
  walk(start: string, end: string | undefined, visit: Visitor): void {
    for (let span: KeySpan | undefined = { start, end }; span; ) {
      const { keys, found, rest }: Page = this.page(span, walkPageKeys);
      for (let i = 0; i < keys.length; i++) {
        if (visit(keys[i] as string, found[i] as LiveVersion) === false) return;
      }
      span = rest;
    }
  }

  /**
   * Returns the first keys of `span`, at revision `main` or else at the current revision. It
   * examines about `limit` keys, including deleted ones.
   */
  page({ start, end, maxKeys }: PageSpan, limit: number, main?: number): Page {
    const keys: string[] = [];
    const found: LiveVersion[] = [];
    if (!isBelow(start, end)) return { keys, found, rest: undefined };
    const stored = this.current.page(start, end, Math.min(limit, maxKeys ?? limit));
    const storedEnd = minEnd(stored.next, end);
    const earlier =
      main === undefined ? undefined : this.#past.page({ start, end: storedEnd }, main, limit);
    const merge = new PageMerge(stored.keys, minEnd(earlier?.next, storedEnd));
    if (earlier) merge.addOverlay(earlier.keys, Number.POSITIVE_INFINITY);
    for (const changed of this.#changedKeys()) {
      merge.addOverlay(changed.slice(start, merge.bound, limit), limit);
    }
    const last = main ?? this.horizon;
    for (let key = merge.next(); key !== undefined; key = merge.next()) {
      const change = merge.isInOverlay ? this.#changeAt(key, last) : undefined;
      const meta = merge.backendIndex >= 0 ? stored.metas[merge.backendIndex] : undefined;
      if (!change && meta && meta.main <= last) found.push(meta);
      else {
        const version = change ?? earlier?.versions.get(key);
        if (!version || version.isTombstone) continue;
        found.push(version);
      }
      keys.push(key);
    }
    if (merge.bound === end) return { keys, found, rest: undefined };
    const nextKeys = earlier?.next === undefined ? undefined : 2 * keys.length + minPageKeys;
    return { keys, found, rest: { start: merge.bound as string, end, maxKeys: nextKeys } };
  }

  /** Like `page`, but returns the last keys of `span` in descending order. */
  lastPage(span: KeySpan, limit: number, main?: number): Page {
    const { start, end } = span;
    if (!isBelow(start, end)) return this.page(span, limit);
    const starts = [
      this.current.startOfLast(span, limit),
      main === undefined ? undefined : this.#past.startOfLast(span, main, limit),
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

  /**
   * Returns a version's full metadata. For an earlier version, this reads its KeyValue from
   * history.
   */
  metaOf(found: LiveVersion): KeyMeta {
    if ("create" in found) return found;
    const kv = new KeyValueView();
    this.loadInto(found, (source, start, end) => kv.read(source, start, end));
    return { ...found, create: kv.createRevision, version: kv.version, lease: kv.lease };
  }

  /**
   * Returns the encoded KeyValue at a location, or undefined if it has been compacted. The result
   * is a view into a memtable or a copy from the backend.
   */
  load(location: Location): Uint8Array | undefined {
    const change = this.#changeBy(location);
    if (change) return change.bytes;
    return this.#seek(location) ? this.#chunk.copyKeyValue() : undefined;
  }

  /** Returns the encoded KeyValue of an existing, flushed version. It is valid until the next read. */
  view(location: Location): Uint8Array {
    if (!this.#seek(location)) throw missingChange(location);
    const { source, keyValueStart, keyValueEnd } = this.#chunk;
    return new Uint8Array(
      source.buffer,
      source.byteOffset + keyValueStart,
      keyValueEnd - keyValueStart,
    );
  }

  /** Reads the chunk of a version without decoding it, for a prefetch. */
  touch(location: Location): void {
    if (location instanceof Change) return;
    writeRevisionKey(this.#chunkKey, 0, location.chunkMain, location.chunkSub);
    locate(this.#backend, "history", this.#chunkKey, true);
  }

  /**
   * Passes the encoded KeyValue of an existing version to `visit` without copying it. Returns its
   * length.
   */
  loadInto(found: LiveVersion, visit: BytesVisitor): number {
    if (found instanceof Change) {
      visit(found.slab, found.start, found.end);
      return found.end - found.start;
    }
    if (!this.#seek(found)) throw missingChange(found);
    const { source, keyValueStart, keyValueEnd } = this.#chunk;
    visit(source as Buffer, keyValueStart, keyValueEnd);
    return keyValueEnd - keyValueStart;
  }

  /**
   * Prepares for reading these versions, which must be in one chunk and in ascending order. Only
   * they are unpacked, and a read of another version falls back to the backend.
   */
  cacheVersions(versions: readonly Location[]): void {
    const { chunkMain, chunkSub } = versions[0] as Location;
    writeRevisionKey(this.#chunkKey, 0, chunkMain, chunkSub);
    const row = locate(this.#backend, "history", this.#chunkKey, true);
    if (!row || row.valueEnd - row.valueStart > maxChunkBytes) return;
    const { bytes, valueStart, valueEnd } = row;
    const length = isPacked(bytes, valueStart)
      ? unpackRange(bytes, valueStart, valueEnd, chunkMain, this.#cachedChunk, versions)
      : copyRange(bytes, valueStart, valueEnd, this.#cachedChunk, 0);
    this.#chunk.reset(this.#cachedChunk, 0, length, chunkMain, chunkSub);
  }

  /** Discards the cached chunk, which may still contain changes that compaction has removed. */
  invalidateChunk(): void {
    this.#chunk.reset(emptyBytes, 0, 0, 0, 0);
  }

  /**
   * Positions `#chunk` on a change in the backend's history. Keys that were written together are
   * often read together, so a chunk that is requested twice in a row is cached, and the next search
   * continues from the last position.
   */
  #seek(location: Location): boolean {
    const { main, sub, chunkMain, chunkSub } = location;
    const chunk = this.#chunk;
    const isSame = chunk.chunkMain === chunkMain && chunk.chunkSub === chunkSub;
    if (isSame && chunk.source === this.#cachedChunk) {
      if (chunk.find(main, sub) || chunk.rewind().find(main, sub)) return true;
    }
    writeRevisionKey(this.#chunkKey, 0, chunkMain, chunkSub);
    const row = locate(this.#backend, "history", this.#chunkKey, true);
    if (!row) return false;
    const { valueStart, valueEnd } = row;
    if (!isSame && !isPacked(row.bytes, valueStart))
      return chunk.reset(row.bytes, valueStart, valueEnd, chunkMain, chunkSub).find(main, sub);
    const stored = row.bytes.subarray(valueStart, valueEnd);
    const shouldCache = isSame && stored.length <= maxChunkBytes;
    const bytes = unpackChunk(
      stored,
      chunkMain,
      this.#cachedChunk,
      shouldCache ? undefined : [location],
    );
    if (shouldCache && bytes === stored) this.#cachedChunk.set(stored);
    return chunk
      .reset(shouldCache ? this.#cachedChunk : bytes, 0, bytes.length, chunkMain, chunkSub)
      .find(main, sub);
  }

  /** Returns sorted lists that together contain every key changed in a memtable. */
  #changedKeys(): Pick<SortedKeys, "slice" | "sliceDescending">[] {
    const lists = [];
    for (const { keys, packed } of this.memtables) {
      lists.push(keys);
      if (packed) for (const layer of packed.layers) lists.push(layer);
    }
    return lists;
  }

  #changeBy(location: Location): Change | undefined {
    if (location instanceof Change) return location;
    for (const memtable of this.memtables) {
      const change = memtable.find(location.main, location.sub);
      if (change) return change;
    }
    return undefined;
  }

  /** Returns the newest visible change to `key` in any memtable. */
  newest(key: string): Change | PackedDelete | undefined {
    return this.#changeAt(key, this.horizon);
  }

  /** Returns the newest change to `key` at or before revision `main` in any memtable. */
  #changeAt(key: string, main: number): Change | PackedDelete | undefined {
    for (const memtable of this.memtables) {
      const change = memtable.changeAt(key, main);
      if (change) return change;
    }
    return undefined;
  }
}

export function missingChange({ main }: Location): StatusError {
  const problem = `the change at revision ${main} is missing from its history`;
  return new StatusError(
    Status.DATA_LOSS,
    `Cannot read the database: ${problem}. Restore a backup.`,
  );
}

/**
 * Merges one page of keys from the `current` table with other sorted lists of keys. It stops at the
 * first bound beyond which any list may be incomplete.
 */
class PageMerge {
  /** Exclusive upper bound of what this page covers. */
  bound: string | undefined;
  /** Position in the backend's page of the last key returned, or -1 if that page lacks the key. */
  backendIndex = -1;
  /** Whether the last key returned is in a list other than the backend's page. */
  isInOverlay = false;
  readonly #lists: (readonly string[])[];
  readonly #at: number[];

  constructor(backend: readonly string[], bound: string | undefined) {
    this.#lists = [backend];
    this.#at = [0];
    this.bound = bound;
  }

  /** Adds a sorted list. If the list was truncated at `limit`, the page ends with its last key. */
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
    this.isInOverlay = false;
    for (let i = 0; i < lists.length; i++) {
      const at = this.#at[i] as number;
      if ((lists[i] as string[])[at] !== least) continue;
      if (i === 0) this.backendIndex = at;
      else this.isInOverlay = true;
      this.#at[i] = at + 1;
    }
    return least;
  }

  /** The fast path of `next` when the backend's page is the only list. */
  #nextOfBackend(): string | undefined {
    const at = this.#at[0] as number;
    const key = (this.#lists[0] as string[])[at];
    if (key === undefined || (this.bound !== undefined && key >= this.bound)) return undefined;
    this.backendIndex = at;
    this.#at[0] = at + 1;
    return key;
  }
}
