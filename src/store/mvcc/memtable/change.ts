// A change (a put or a delete at one revision) that is still in a memtable. Its encoded KeyValue is
// in the memtable's slab. The same object serves as the watch event, so publishing it allocates
// nothing.

import { varintSize } from "../../../base/encoding/varint.ts";
import { encodeKeyValueHead } from "../../../wire/key-value.ts";
import type { KeyMeta, Location } from "../tables/row-codec.ts";

export const EventType = { put: 0, delete: 1 } as const;

/**
 * Loads the encoded KeyValue at a location, from a memtable or the backend. Returns undefined if it
 * has been compacted.
 */
export interface ValueSource {
  load(location: Location): Uint8Array | undefined;
}

/** The part of Memtable that a Change uses. */
interface ChangeOwner {
  readonly values: ValueSource;
  replacedBy(change: Change): Location | undefined;
}

/**
 * The history chunk that a memtable is appending to. It holds the fields that all of the chunk's
 * changes share.
 *
 * This is a class instead of an object literal because V8 soon starts to allocate such literals in
 * the old generation. From there, each one would keep its whole memtable alive through
 * young-generation collections.
 */
export class OpenChunk {
  /** Main revision of the chunk's first change. */
  readonly main: number;
  readonly sub: number;
  readonly slab: Buffer;
  readonly start: number;
  readonly memtable: ChangeOwner;

  constructor(main: number, sub: number, slab: Buffer, start: number, memtable: ChangeOwner) {
    this.main = main;
    this.sub = sub;
    this.slab = slab;
    this.start = start;
    this.memtable = memtable;
  }
}

/** A change as watchers see it. */
export interface Event {
  readonly type: 0 | 1;
  /** The key as a latin1 string, with one character per byte. */
  readonly keyText: string;
  readonly key: Buffer;
  /** Main revision. */
  readonly main: number;
  /** Sub-revision: the position of the change within its main revision. */
  readonly sub: number;
  /** The encoded KeyValue. For a delete, it holds only the key and mod_revision. */
  readonly kv: Uint8Array;
  /**
   * The encoded KeyValue that was replaced or deleted, loaded on access. It is undefined if there
   * was none or it has been compacted.
   */
  readonly prevKv: Uint8Array | undefined;
}

/** All changes of one revision, in order. */
export interface EventBatch {
  readonly revision: number;
  readonly events: readonly Event[];
}

export class Change implements KeyMeta, Event {
  readonly keyText: string;
  readonly main: number;
  readonly sub: number;
  /** The key's create revision, or 0 for a delete. */
  readonly create: number;
  readonly version: number;
  readonly lease: bigint;
  readonly chunk: OpenChunk;
  /**
   * The change's header starts at slab[headStart], and its encoded KeyValue is slab[start, end).
   */
  readonly headStart: number;
  readonly start: number;
  readonly end: number;
  /** The previous change to the same key, if it is in the same memtable. */
  readonly older: Change | undefined;
  #bytes: Buffer | undefined;

  constructor(
    keyText: string,
    main: number,
    sub: number,
    create: number,
    version: number,
    lease: bigint,
    chunk: OpenChunk,
    headStart: number,
    start: number,
    end: number,
    older: Change | undefined,
  ) {
    this.keyText = keyText;
    this.main = main;
    this.sub = sub;
    this.create = create;
    this.version = version;
    this.lease = lease;
    this.chunk = chunk;
    this.headStart = headStart;
    this.start = start;
    this.end = end;
    this.older = older;
  }

  get isTombstone(): boolean {
    return this.create === 0;
  }

  get chunkMain(): number {
    return this.chunk.main;
  }

  get chunkSub(): number {
    return this.chunk.sub;
  }

  get slab(): Buffer {
    return this.chunk.slab;
  }

  get memtable(): ChangeOwner {
    return this.chunk.memtable;
  }

  get type(): 0 | 1 {
    return this.isTombstone ? EventType.delete : EventType.put;
  }

  get key(): Buffer {
    // The key is the first field of the KeyValue. An empty key is omitted from the encoding.
    const length = this.keyText.length;
    const from = length === 0 ? this.start : this.start + 1 + varintSize(length);
    return this.slab.subarray(from, from + length);
  }

  /** The encoded KeyValue as stored in history. A tombstone holds only the key. */
  get bytes(): Buffer {
    this.#bytes ??= this.slab.subarray(this.start, this.end);
    return this.#bytes;
  }

  get kv(): Uint8Array {
    return this.isTombstone ? encodeDeleted(this.keyText, this.main) : this.bytes;
  }

  get prevKv(): Uint8Array | undefined {
    const replaced = this.replaced();
    return replaced && this.memtable.values.load(replaced);
  }

  /** Returns the location of the version that this change replaced. */
  replaced() {
    return this.memtable.replacedBy(this);
  }

  /**
   * Returns the newest change to this key at or before revision `main`, searching only this
   * memtable.
   */
  at(main: number): Change | undefined {
    let change: Change | undefined = this;
    while (change && change.main > main) change = change.older;
    return change;
  }
}

/** Encodes the KeyValue of a delete event. */
export function encodeDeleted(keyText: string, main: number): Buffer {
  const numbers = { createRevision: 0, modRevision: main, version: 0, lease: 0n };
  return encodeKeyValueHead(keyText, numbers);
}
