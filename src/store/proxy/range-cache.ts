// The proxy's LRU cache of range responses for serializable reads, limited in entries and in bytes.
// An entry is invalidated when this proxy forwards a write to its range. Writes that bypass the
// proxy are not noticed, which is acceptable because serializable reads may be stale. The proxy
// does not notice a revoked permission either, so an entry expires soon after the cluster allowed it.

import { latin1 } from "../../base/bytes.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";

interface Entry {
  readonly id: string;
  /** The start of the range as a latin1 string. An `end` of "" means this single key. */
  readonly key: string;
  readonly end: string;
  readonly revision: number;
  readonly answer: Uint8Array;
  readonly expiresMs: number;
}

export interface CachedRange {
  /** The cache key. It includes the credentials, so users never share responses. */
  readonly id: string;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** The requested revision, or 0 for the current one. */
  readonly revision: number;
}

/** A read in flight. Its response is not cached if its range is written in the meantime. */
export interface PendingRead {
  readonly key: string;
  readonly end: string;
  readonly startedMs: number;
  isStale: boolean;
}

const maxEntries = 2048;
const maxAgeMs = 1000;

export class RangeCache {
  readonly #maxBytes: number;
  readonly #clock: Clock;
  /** All entries, least recently used first. */
  readonly #entries = new Map<string, Entry>();
  /**
   * Entries for a single key at the current revision, indexed by key. Most reads and writes concern
   * one key.
   */
  readonly #singles = new Map<string, Set<Entry>>();
  readonly #ranges = new Set<Entry>();
  readonly #reads = new Set<PendingRead>();
  #bytes = 0;
  #compactRevision = 0;
  hits = 0;
  misses = 0;

  constructor(maxBytes = 64 * 1024 * 1024, clock: Clock = systemClock) {
    this.#clock = clock;
    this.#maxBytes = maxBytes;
  }

  get size(): number {
    return this.#entries.size;
  }

  get(id: string, revision: number): Uint8Array | "compacted" | undefined {
    if (revision > 0 && revision < this.#compactRevision) {
      this.hits += 1;
      return "compacted";
    }
    const entry = this.#entries.get(id);
    if (entry === undefined || entry.expiresMs <= this.#clock.now()) {
      if (entry !== undefined) this.#remove(entry);
      this.misses += 1;
      return undefined;
    }
    this.hits += 1;
    this.#entries.delete(id);
    this.#entries.set(id, entry);
    return entry.answer;
  }

  /** Registers a read before it is sent to the cluster. Call `keep` or `drop` when it finishes. */
  beginRead(key: Uint8Array, rangeEnd: Uint8Array): PendingRead {
    const startedMs = this.#clock.now();
    const read = { key: latin1(key), end: latin1(rangeEnd), startedMs, isStale: false };
    this.#reads.add(read);
    return read;
  }

  drop(read: PendingRead): void {
    this.#reads.delete(read);
  }

  keep(read: PendingRead, { id, key, rangeEnd, revision }: CachedRange, answer: Uint8Array): void {
    this.#reads.delete(read);
    const isOld = revision === 0 ? read.isStale : revision < this.#compactRevision;
    if (isOld || answer.length > this.#maxBytes / 16) return;
    const former = this.#entries.get(id);
    if (former !== undefined) this.#remove(former);
    const expiresMs = read.startedMs + maxAgeMs;
    const entry = { id, key: latin1(key), end: latin1(rangeEnd), revision, answer, expiresMs };
    this.#entries.set(id, entry);
    this.#bytes += bytesOf(entry);
    if (revision === 0) this.#index(entry);
    for (const oldest of this.#entries.values()) {
      if (this.#entries.size <= maxEntries && this.#bytes <= this.#maxBytes) break;
      this.#remove(oldest);
    }
  }

  /** Removes the entries that overlap a write, and marks overlapping reads in flight as stale. */
  invalidate(keyBytes: Uint8Array, rangeEnd: Uint8Array): void {
    const key = latin1(keyBytes);
    const end = latin1(rangeEnd);
    for (const read of this.#reads) if (overlap(read, { key, end })) read.isStale = true;
    if (end === "") {
      for (const entry of this.#singles.get(key) ?? []) this.#remove(entry);
    } else {
      for (const [single, entries] of this.#singles) {
        if (!overlap({ key: single, end: "" }, { key, end })) continue;
        for (const entry of entries) this.#remove(entry);
      }
    }
    for (const entry of this.#ranges) if (overlap(entry, { key, end })) this.#remove(entry);
  }

  /** Records a compaction and removes the entries for earlier revisions. */
  compact(revision: number): void {
    this.#compactRevision = Math.max(this.#compactRevision, revision);
    for (const entry of this.#entries.values()) {
      if (entry.revision > 0 && entry.revision < this.#compactRevision) this.#remove(entry);
    }
  }

  #index(entry: Entry): void {
    if (entry.end !== "") {
      this.#ranges.add(entry);
      return;
    }
    const singles = this.#singles.get(entry.key) ?? new Set();
    this.#singles.set(entry.key, singles.add(entry));
  }

  #remove(entry: Entry): void {
    this.#entries.delete(entry.id);
    this.#bytes -= bytesOf(entry);
    this.#ranges.delete(entry);
    const singles = this.#singles.get(entry.key);
    if (singles?.delete(entry) && singles.size === 0) this.#singles.delete(entry.key);
  }
}

/**
 * Returns an entry's size. It counts the keys and the token, which can be much larger than the
 * response.
 */
function bytesOf({ id, key, end, answer }: Entry): number {
  return id.length + key.length + end.length + answer.length;
}

type Keys = Pick<Entry, "key" | "end">;

function overlap(a: Keys, b: Keys): boolean {
  return isBelowEnd(a.key, b) && isBelowEnd(b.key, a);
}

/** Returns whether `key` lies before the end of the range `keys`. */
function isBelowEnd(key: string, keys: Keys): boolean {
  if (keys.end === "\0") return true;
  return keys.end === "" ? key <= keys.key : key < keys.end;
}
