// What the proxy remembers of ranges, so that serializable reads need not go to the cluster. An answer is forgotten when
// this proxy passes on a write to its range, not when somebody else writes: serializable reads may be old. Bounded in
// entries and bytes; the one used least recently goes first.

import { latin1 } from "../../base/bytes.ts";

interface Entry {
  readonly id: string;
  /** latin1. "" as the end: the one key. */
  readonly key: string;
  readonly end: string;
  readonly revision: number;
  readonly answer: Uint8Array;
}

export interface CachedRange {
  /** Requests with equal ids have equal answers; who asks is a part of it. */
  readonly id: string;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** 0: the current one. */
  readonly revision: number;
}

/** A read under way: what it brings is not kept when its range was written to meanwhile. */
export interface PendingRead {
  readonly key: string;
  readonly end: string;
  isStale: boolean;
}

const maxEntries = 2048;

export class RangeCache {
  readonly #maxBytes: number;
  /** In the order of their last use. */
  readonly #entries = new Map<string, Entry>();
  /** Of current answers for one key, by that key: most writes are to one, and most reads of one. */
  readonly #singles = new Map<string, Set<Entry>>();
  readonly #ranges = new Set<Entry>();
  readonly #reads = new Set<PendingRead>();
  #bytes = 0;
  #compactRevision = 0;
  hits = 0;
  misses = 0;

  constructor(maxBytes = 64 * 1024 * 1024) {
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
    if (entry === undefined) {
      this.misses += 1;
      return undefined;
    }
    this.hits += 1;
    this.#entries.delete(id);
    this.#entries.set(id, entry);
    return entry.answer;
  }

  /** To be called before the cluster is asked; and `keep` or `drop` afterwards. */
  beginRead(key: Uint8Array, rangeEnd: Uint8Array): PendingRead {
    const read = { key: latin1(key), end: latin1(rangeEnd), isStale: false };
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
    const entry = { id, key: latin1(key), end: latin1(rangeEnd), revision, answer };
    this.#entries.set(id, entry);
    this.#bytes += bytesOf(entry);
    if (revision === 0) this.#index(entry);
    for (const oldest of this.#entries.values()) {
      if (this.#entries.size <= maxEntries && this.#bytes <= this.#maxBytes) break;
      this.#remove(oldest);
    }
  }

  /** A write to these keys is about to be made, or was made. */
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

  /** Revisions before this one can no longer be read. */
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

/** Keys and tokens may be far longer than the answer. */
function bytesOf({ id, key, end, answer }: Entry): number {
  return id.length + key.length + end.length + answer.length;
}

type Keys = Pick<Entry, "key" | "end">;

function overlap(a: Keys, b: Keys): boolean {
  return isBelowEnd(a.key, b) && isBelowEnd(b.key, a);
}

/** Whether `key` lies before the end of `keys`. */
function isBelowEnd(key: string, keys: Keys): boolean {
  if (keys.end === "\0") return true;
  return keys.end === "" ? key <= keys.key : key < keys.end;
}
