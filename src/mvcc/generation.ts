// What one flush will write: all changes since the generation was opened, laid into the chunks of
// the history table, and the newest change of every key. Also rows of other tables that
// must reach the disk together with them.
// Invariant: changes are in revision order; a Change's Location is final when it is made.

import { copyRange } from "../base/bytes.ts";
import { SortedKeys } from "../base/sorted-keys.ts";
import type { TableName } from "../storage/backend.ts";
import { keyValueSize, writeKeyValueEnd, writeKeyValueStart } from "../wire/key-value.ts";
import { Change, OpenChunk, type ValueSource } from "./change.ts";
import {
  ChunkReader,
  changeHeadBytesMax,
  chunkBytesMax,
  writeChangeHead,
} from "./history-chunk.ts";
import { NewestChanges } from "./newest-changes.ts";
import { compareRevisions, type KeyMeta, type Location } from "./row-codec.ts";

export interface Chunk {
  readonly main: number;
  readonly sub: number;
  readonly slab: Buffer;
  readonly start: number;
  readonly end: number;
  readonly changes: number;
}

export interface StagedRow {
  readonly table: TableName;
  readonly key: Buffer;
  /** undefined deletes the row. */
  readonly value: Uint8Array | undefined;
}

const noSlab = Buffer.alloc(0);
const slabBytes = 256 * 1024;
/** What a change and its map entries take beside its encoded bytes, about. */
const changeOverheadBytes = 256;

export class Generation {
  readonly values: ValueSource;
  /** The newest change of every key changed. */
  readonly newest = new NewestChanges();
  readonly keys = new SortedKeys();
  readonly changes: Change[] = [];
  readonly staged = new Map<string, StagedRow>();
  /** In order, and a later one wins. They come by the thousand and nobody looks one up, so they need no name. */
  readonly leaseRows: StagedRow[] = [];
  /** Memory held, about. */
  bytes = 0;
  /** The most of it that one command with pauses has added. */
  longCommandBytes = 0;
  readonly #closed: Chunk[] = [];
  readonly #head = new ChunkReader();
  #slab: Buffer = noSlab;
  #at = 0;
  #chunk: OpenChunk;
  #closedChanges = 0;

  constructor(values: ValueSource) {
    this.values = values;
    this.#chunk = new OpenChunk(0, 0, noSlab, 0, this);
  }

  get isEmpty(): boolean {
    return this.changes.length === 0 && this.staged.size === 0 && this.leaseRows.length === 0;
  }

  /** Appends a put; value bytes are copied from source[valueStart, valueEnd). */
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
    const start = writeChangeHead(slab, headStart, chunkMain, main, sub, false, replaced, size);
    let at = writeKeyValueStart(slab, start, keyText, create, main, version, valueBytes);
    at = copyRange(source, valueStart, valueEnd, slab, at);
    this.#at = writeKeyValueEnd(slab, at, lease);
    const older = this.newest.get(keyText);
    const change = this.#add(keyText, main, sub, create, version, lease, headStart, start, older);
    this.newest.add(change);
    return change;
  }

  /** Appends a delete of the live version `replaced`. */
  delete(keyText: string, main: number, sub: number, replaced: KeyMeta): Change {
    const change = this.#addTombstone(keyText, main, sub, replaced);
    this.newest.add(change);
    return change;
  }

  /** As `delete`, of many keys in their order. */
  deleteAll(
    keys: readonly string[],
    main: number,
    sub: number,
    replaced: readonly KeyMeta[],
  ): Change[] {
    const changes = keys.map((key, i) =>
      this.#addTombstone(key, main, sub + i, replaced[i] as KeyMeta),
    );
    if (changes.every(({ older }) => !older)) this.newest.addRun(changes);
    else for (const change of changes) this.newest.add(change);
    return changes;
  }

  #addTombstone(keyText: string, main: number, sub: number, replaced: KeyMeta): Change {
    const older = replaced instanceof Change && replaced.generation === this ? replaced : undefined;
    const size = keyValueSize(keyText.length, 0, 0, 0, 0, 0n);
    this.#reserve(size, main, sub);
    const slab = this.#slab;
    const headStart = this.#at;
    const chunkMain = this.#chunk.main;
    const start = writeChangeHead(slab, headStart, chunkMain, main, sub, true, replaced, size);
    this.#at = writeKeyValueStart(slab, start, keyText, 0, 0, 0, 0);
    return this.#add(keyText, main, sub, 0, 0, 0n, headStart, start, older);
  }

  stage(table: TableName, key: Buffer, value: Uint8Array | undefined): void {
    this.bytes += key.length + (value?.length ?? 0) + changeOverheadBytes;
    const row = { table, key, value };
    if (table === "lease" || table === "leaseKeys") this.leaseRows.push(row);
    else this.staged.set(`${table}/${key.latin1Slice(0, key.length)}`, row);
  }

  stagedRow(table: TableName, key: Buffer): StagedRow | undefined {
    return this.staged.get(`${table}/${key.latin1Slice(0, key.length)}`);
  }

  /** All chunks, in revision order. Nothing may be added afterwards. */
  chunks(): readonly Chunk[] {
    this.#closeChunk();
    return this.#closed;
  }

  /** The change of exactly this revision. */
  find(main: number, sub: number): Change | undefined {
    const change = this.changes[this.indexOf(main, sub)];
    return change && change.main === main && change.sub === sub ? change : undefined;
  }

  /** Position of the first change at or after this revision. */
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

  /** Where the version lies that `change`, one of ours, replaced. */
  replacedBy(change: Change): Location | undefined {
    const { slab, headStart, end, chunkMain, chunkSub } = change;
    const head = this.#head.reset(slab, headStart, end, chunkMain, chunkSub);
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
    this.changes.push(change);
    this.bytes += this.#at - headStart + changeOverheadBytes;
    return change;
  }

  /** Makes room for a change, in the open chunk when it fits there, else in a new one. */
  #reserve(keyValueBytes: number, main: number, sub: number): void {
    const bytesMax = keyValueBytes + changeHeadBytesMax;
    const chunkStart = this.#chunk.start;
    const fitsChunk = this.#at - chunkStart + bytesMax <= chunkBytesMax;
    const fitsSlab = this.#at + bytesMax <= this.#slab.length;
    if (fitsChunk && fitsSlab && this.#at > chunkStart) return;
    this.#closeChunk();
    if (!fitsSlab || this.#slab.length - this.#at < chunkBytesMax) {
      this.#slab = Buffer.allocUnsafeSlow(Math.max(slabBytes, bytesMax));
      this.#at = 0;
    }
    this.#chunk = new OpenChunk(main, sub, this.#slab, this.#at, this);
  }

  #closeChunk(): void {
    const { main, sub, slab, start } = this.#chunk;
    if (this.#at === start) return;
    const changes = this.changes.length - this.#closedChanges;
    this.#closedChanges += changes;
    this.#closed.push({ main, sub, slab, start, end: this.#at, changes });
    this.#chunk = new OpenChunk(main, sub, slab, this.#at, this);
  }
}
