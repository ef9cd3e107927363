// A memtable: the changes that one flush will write. It holds them already encoded as chunks of the
// `history` table, with an index of the newest change to each key. It also holds the staged rows of
// other tables, which must reach the disk in the same commit.
//
// Invariant: changes are in revision order, and a Change's Location is final from the moment it is
// created. A flush therefore never invalidates a Location.

import { bufferGrowth } from "../../../base/buffer-growth.ts";
import { copyRange } from "../../../base/bytes.ts";
import { SortedKeys } from "../../../base/collections/sorted-keys.ts";
import { keyValueSize, writeKeyValueEnd, writeKeyValueStart } from "../../../wire/key-value.ts";
import { type TableName, WriteBatch } from "../../storage/backend.ts";
import {
  type Chunk,
  ChunkReader,
  maxChangeHeaderBytes,
  maxChunkBytes,
  writeChangeHeader,
} from "../tables/history-chunk.ts";
import {
  compareRevisions,
  type KeyMeta,
  type Location,
  type StagedRow,
} from "../tables/row-codec.ts";
import { Change, OpenChunk, type ValueSource } from "./change.ts";
import { type DeleteBlock, type PackedDelete, PackedDeletes } from "./packed-deletes.ts";

const noSlab = Buffer.alloc(0);
const slabBytes = 256 * 1024;
/** Estimated heap size of a Change and its map entries, excluding its encoded bytes. */
const changeOverheadBytes = 256;
/** Estimated overhead of one row in a WriteBatch. */
const leaseRowOverheadBytes = 48;

export class Memtable {
  readonly values: ValueSource;
  /** The newest entry of `changes` for each key. */
  readonly newest = new Map<string, Change>();
  /** The keys of `newest`, sorted. */
  readonly keys = new SortedKeys();
  /** All changes except those in `packed`. */
  readonly changes: Change[] = [];
  /** The deletes of large transactions. Most memtables have none. */
  packed: PackedDeletes | undefined;
  readonly staged = new Map<string, StagedRow>();
  /** One entry can stage millions of lease rows, and they are never looked up, so they are kept outside the heap. */
  readonly leaseRows = new WriteBatch();
  /** Estimated memory held, in bytes. */
  bytes = 0;
  /** The largest share of `bytes` that a single paused transaction has added. */
  longCommandBytes = 0;
  readonly #closedChunks: Chunk[] = [];
  readonly #headerReader = new ChunkReader();
  #slab: Buffer = noSlab;
  #at = 0;
  #chunk: OpenChunk;
  #closedChanges = 0;

  constructor(values: ValueSource) {
    this.values = values;
    this.#chunk = new OpenChunk(0, 0, noSlab, 0, this);
  }

  get isEmpty(): boolean {
    return this.changes.length + this.staged.size + this.leaseRows.rows === 0 && !this.packed;
  }

  /** Appends a put, copying the value from source[valueStart, valueEnd). */
  put(
    keyText: string,
    source: Uint8Array,
    valueStart: number,
    valueEnd: number,
    main: number,
    sub: number,
    lease: bigint,
    replaced: KeyMeta | undefined,
  ): Change {
    const create = replaced ? replaced.create : main;
    const version = replaced ? replaced.version + 1 : 1;
    const valueBytes = valueEnd - valueStart;
    const size = keyValueSize(keyText.length, create, main, version, valueBytes, lease);
    this.#reserve(size, main, sub);
    const slab = this.#slab;
    const headStart = this.#at;
    const chunkMain = this.#chunk.main;
    const start = writeChangeHeader(slab, headStart, chunkMain, main, sub, false, replaced, size);
    let at = writeKeyValueStart(slab, start, keyText, create, main, version, valueBytes);
    at = copyRange(source, valueStart, valueEnd, slab, at);
    this.#at = writeKeyValueEnd(slab, at, lease);
    const older = this.newest.get(keyText);
    return this.#add(keyText, main, sub, create, version, lease, headStart, start, older);
  }

  /** Appends a delete of the live version `replaced`. */
  delete(keyText: string, main: number, sub: number, replaced: KeyMeta): Change {
    const older = replaced instanceof Change && replaced.memtable === this ? replaced : undefined;
    const size = keyValueSize(keyText.length, 0, 0, 0, 0, 0n);
    this.#reserve(size, main, sub);
    const slab = this.#slab;
    const headStart = this.#at;
    const chunkMain = this.#chunk.main;
    const start = writeChangeHeader(slab, headStart, chunkMain, main, sub, true, replaced, size);
    this.#at = writeKeyValueStart(slab, start, keyText, 0, 0, 0, 0);
    return this.#add(keyText, main, sub, 0, 0, 0n, headStart, start, older);
  }

  /** Appends deletes of live keys, which must be ascending, without creating an object for each. */
  deletePacked(
    keys: readonly string[],
    main: number,
    sub: number,
    replaced: readonly KeyMeta[],
  ): void {
    // A chunk holds consecutive changes, so the next Change must begin a new one.
    this.#closeChunk();
    this.packed ??= new PackedDeletes();
    this.bytes += this.packed.add(keys, main, sub, replaced);
  }

  /** Removes the changes of the newest revision, `main`, and returns those that were packed. */
  removeRevision(main: number): DeleteBlock[] {
    this.#closeChunk();
    for (const { keyText, older, headStart } of this.changes
      .splice(this.indexOf(main, 0))
      .reverse()) {
      const chunk = this.#closedChunks.pop() as Chunk;
      if (chunk.changes > 1)
        this.#closedChunks.push({ ...chunk, end: headStart, changes: chunk.changes - 1 });
      if (older) this.newest.set(keyText, older);
      else {
        this.newest.delete(keyText);
        this.keys.delete(keyText);
      }
    }
    this.#closedChanges = this.changes.length;
    const blocks = this.packed?.blocks ?? [];
    const kept = blocks.filter((block) => block.main < main);
    this.packed = kept.length > 0 ? new PackedDeletes() : undefined;
    for (const block of kept) this.packed?.addBlock(block);
    return blocks.slice(kept.length);
  }

  /** Returns the newest change to `key` at or before revision `main`. */
  changeAt(key: string, main: number): Change | PackedDelete | undefined {
    const change = this.newest.get(key)?.at(main);
    const deleted = this.packed?.at(key, main);
    if (!change || !deleted) return change ?? deleted;
    return compareRevisions(change.main, change.sub, deleted.main, deleted.sub) > 0
      ? change
      : deleted;
  }

  stage(table: TableName, key: Buffer, value: Uint8Array | undefined): void {
    const isLeaseRow = table === "lease" || table === "leaseKeys";
    this.bytes +=
      key.length +
      (value?.length ?? 0) +
      (isLeaseRow ? leaseRowOverheadBytes : changeOverheadBytes);
    if (!isLeaseRow)
      this.staged.set(`${table}/${key.latin1Slice(0, key.length)}`, { table, key, value });
    else if (value) this.leaseRows.put(table, key, value);
    else this.leaseRows.delete(table, key);
  }

  stagedRow(table: TableName, key: Buffer): StagedRow | undefined {
    return this.staged.get(`${table}/${key.latin1Slice(0, key.length)}`);
  }

  /** Returns the chunks that hold `changes`, in revision order. Nothing may be added afterwards. */
  chunks(): readonly Chunk[] {
    this.#closeChunk();
    return this.#closedChunks;
  }

  /** Returns the change with exactly this revision, if it is in `changes`. */
  find(main: number, sub: number): Change | undefined {
    const change = this.changes[this.indexOf(main, sub)];
    return change && change.main === main && change.sub === sub ? change : undefined;
  }

  /** Returns the position in `changes` of the first change at or after this revision. */
  indexOf(main: number, sub: number): number {
    let low = 0;
    let high = this.changes.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const change = this.changes[middle] as Change;
      if (compareRevisions(change.main, change.sub, main, sub) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * Returns the location of the version that `change` replaced. The change must belong to this
   * memtable.
   */
  replacedBy(change: Change): Location | undefined {
    const { slab, headStart, end, chunkMain, chunkSub } = change;
    const head = this.#headerReader.reset(slab, headStart, end, chunkMain, chunkSub);
    head.next();
    return head.replaced();
  }

  #add(
    keyText: string,
    main: number,
    sub: number,
    create: number,
    version: number,
    lease: bigint,
    headStart: number,
    start: number,
    older: Change | undefined,
  ): Change {
    const change = new Change(
      keyText,
      main,
      sub,
      create,
      version,
      lease,
      this.#chunk,
      headStart,
      start,
      this.#at,
      older,
    );
    if (!older) this.keys.add(keyText);
    this.newest.set(keyText, change);
    this.changes.push(change);
    this.bytes += this.#at - headStart + changeOverheadBytes;
    return change;
  }

  /** Reserves space for a change in the open chunk, or starts a new chunk if it does not fit. */
  #reserve(keyValueBytes: number, main: number, sub: number): void {
    const maxBytes = keyValueBytes + maxChangeHeaderBytes;
    const chunkStart = this.#chunk.start;
    const fitsChunk = this.#at - chunkStart + maxBytes <= maxChunkBytes;
    const fitsSlab = this.#at + maxBytes <= this.#slab.length;
    if (fitsChunk && fitsSlab && this.#at > chunkStart) return;
    this.#closeChunk();
    if (!fitsSlab || this.#slab.length - this.#at < maxChunkBytes) {
      this.#slab = Buffer.allocUnsafeSlow(Math.max(slabBytes, maxBytes));
      this.#at = 0;
      bufferGrowth.publish(undefined);
    }
    this.#chunk = new OpenChunk(main, sub, this.#slab, this.#at, this);
  }

  #closeChunk(): void {
    const { main, sub, slab, start } = this.#chunk;
    if (this.#at === start) return;
    const changes = this.changes.length - this.#closedChanges;
    this.#closedChanges += changes;
    this.#closedChunks.push({ main, sub, slab, start, end: this.#at, changes });
    this.#chunk = new OpenChunk(main, sub, slab, this.#at, this);
  }
}
