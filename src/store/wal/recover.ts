// Reads and validates the segments of a WAL without modifying them. A torn last write is reported
// to the caller, and any other inconsistency is corruption. torn-write.ts explains how the two are
// distinguished.

import { join } from "node:path";
import { FieldReader } from "../../base/encoding/varint.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Disk, DiskFile } from "../../io/disk/disk.ts";
import { WalCorruptError } from "./errors.ts";
import {
  parseSegmentFileName,
  RecordType,
  type SegmentName,
  segmentFileName,
  type WalEntry,
  type WalHardState,
  type WalSnapshot,
} from "./format.ts";
import { SegmentReader } from "./segment-reader.ts";
import { classifyTail, isZeroFrom } from "./torn-write.ts";

/**
 * The position after which to read, because the database holds the entries up to `index`. If `term`
 * is set, a snapshot record at `index` must have that term.
 */
export interface WalStart {
  readonly index: number;
  readonly term?: number | undefined;
}

export interface WalRecovered {
  readonly nodeId: bigint;
  readonly clusterId: bigint;
  /** The last hard state, or undefined if none was written. */
  readonly hardState: WalHardState | undefined;
  /**
   * The last snapshot record whose index is committed. Its index and term are 0 if there is none.
   */
  readonly snapshot: WalSnapshot;
  /**
   * The term of the entry at the start index, or undefined if the records that were read do not
   * include it.
   */
  readonly startTerm: number | undefined;
  /** The contiguous entries after the start index, excluding those that later entries replaced. */
  readonly entries: readonly WalEntry[];
  /** The index of the last entry, or of a snapshot record if that is higher. */
  readonly lastIndex: number;
}

/** The state that the writer needs to resume appending. */
export interface WalTail {
  readonly segments: readonly SegmentName[];
  /** The offset after the last valid record in the last segment. */
  readonly position: number;
  /** The offset after the torn write in the last segment. It equals `position` if there is none. */
  readonly tornEnd: number;
  readonly crc: number;
}

/** Lists the segments in a directory, sorted by sequence number. */
export async function listSegments(disk: Disk, folder: string): Promise<SegmentName[]> {
  const names: SegmentName[] = [];
  for (const file of await disk.list(folder)) {
    const name = parseSegmentFileName(file);
    if (name !== undefined) names.push(name);
  }
  return names.sort((a, b) => a.sequence - b.sequence);
}

/**
 * Reads the WAL. Rejects with WalCorruptError if it is corrupt, or with NOT_FOUND if there are no
 * segments.
 */
export async function recover(
  disk: Disk,
  folder: string,
  start: WalStart | undefined,
): Promise<{ recovered: WalRecovered; tail: WalTail }> {
  const segments = await listSegments(disk, folder);
  if (segments.length === 0) {
    throw new StatusError(Status.NOT_FOUND, `Cannot open the log: ${folder} contains no segments`);
  }
  const first = findFirstSegment(folder, segments, start);
  const firstIndex = segmentAt(segments, first).firstIndex;
  const replayer = new RecordReplayer(start ?? { index: Math.max(0, firstIndex - 1) }, firstIndex);
  let crc: number | undefined;
  let position = 0;
  let tornEnd = 0;
  let path = "";
  for (let i = first; i < segments.length; i++) {
    path = join(
      folder,
      segmentFileName(segmentAt(segments, i).sequence, segmentAt(segments, i).firstIndex),
    );
    const file = await disk.open(path, "read");
    try {
      const reader = new SegmentReader(file, await file.size(), crc);
      await readSegment(reader, path, replayer);
      if (i < segments.length - 1) await checkFinished(file, path, reader);
      else tornEnd = await checkTail(file, path, reader, replayer.lastIndex);
      crc = reader.crc;
      position = reader.offset;
    } finally {
      await file.close();
    }
  }
  const recovered = replayer.result(path, position);
  return { recovered, tail: { segments, position, tornEnd, crc: crc ?? 0 } };
}

function segmentAt(segments: readonly SegmentName[], at: number): SegmentName {
  return segments[at] as SegmentName;
}

/**
 * Returns the position of the segment at which to start reading. Throws if that segment or any
 * later one is missing.
 */
function findFirstSegment(
  folder: string,
  segments: readonly SegmentName[],
  start: WalStart | undefined,
): number {
  let first = start === undefined ? 0 : segments.length - 1;
  while (first > 0 && segmentAt(segments, first).firstIndex > (start?.index ?? 0)) first--;
  const chosen = segmentAt(segments, first);
  if (start !== undefined && chosen.firstIndex > start.index) {
    const missing = join(folder, segmentFileName(Math.max(0, chosen.sequence - 1), 0));
    throw new WalCorruptError(
      missing,
      0,
      `expected a segment with entry ${start.index + 1}, found none before entry ${chosen.firstIndex}`,
    );
  }
  for (let i = first + 1; i < segments.length; i++) {
    const expected = segmentAt(segments, i - 1).sequence + 1;
    const found = segmentAt(segments, i);
    if (found.sequence === expected) continue;
    const missing = `${expected.toString(16).padStart(16, "0")}-*.wal`;
    throw new WalCorruptError(
      join(folder, missing),
      0,
      `expected segment ${expected}, found segment ${found.sequence}: a file is missing`,
    );
  }
  return first;
}

async function readSegment(
  reader: SegmentReader,
  path: string,
  replayer: RecordReplayer,
): Promise<void> {
  for (let count = 0; await reader.next(); count++) {
    const expected = count === 0 ? RecordType.crc : count === 1 ? RecordType.metadata : undefined;
    if (expected !== undefined && reader.type !== expected) {
      const text = `expected a record of type ${expected} in the segment header, found type ${reader.type}`;
      throw new WalCorruptError(path, reader.offset, text);
    }
    const problem = replayer.replay(reader);
    if (problem !== undefined) throw new WalCorruptError(path, reader.offset, problem);
  }
}

/**
 * Checks that a segment other than the last ends after its last record, or in zeros if it was never
 * truncated.
 */
async function checkFinished(file: DiskFile, path: string, reader: SegmentReader): Promise<void> {
  const stop = reader.stop;
  if (stop.kind === "end") return;
  if (stop.kind !== "zero") throw new WalCorruptError(path, reader.offset, stop.text);
  if (await isZeroFrom(file, reader.offset, reader.sizeBytes)) return;
  const text = "expected a frame header, found zeros followed by data";
  throw new WalCorruptError(path, reader.offset, text);
}

/**
 * Checks the end of the last segment. Returns the offset after its torn write, or after its last
 * record if there is none.
 */
async function checkTail(
  file: DiskFile,
  path: string,
  reader: SegmentReader,
  lastIndex: number,
): Promise<number> {
  const { offset, sizeBytes, stop } = reader;
  if (offset === 0) {
    const found =
      stop.kind === "broken" || stop.kind === "short" ? stop.text : "the segment is empty";
    throw new WalCorruptError(path, 0, `invalid segment header: ${found}`);
  }
  const tailState = await classifyTail(file, offset, sizeBytes, stop, lastIndex);
  if (tailState.kind === "damaged") throw new WalCorruptError(path, offset, tailState.text);
  return tailState.kind === "torn" ? tailState.tornEnd : offset;
}

/**
 * Replays and validates records. The checksum does not cover a record's type, so a flipped bit can
 * turn an entry into a hard state or the reverse. Only checking the fields of each record detects
 * that.
 */
class RecordReplayer {
  readonly #start: WalStart;
  readonly #fields = new FieldReader(Buffer.alloc(0));
  readonly #entries: WalEntry[] = [];
  readonly #snapshots: WalSnapshot[] = [];
  #nodeId: bigint | undefined;
  #clusterId = 0n;
  #hardState: WalHardState | undefined;
  #lastIndex: number | undefined;
  /** The term of the entry at the start index, once it has been read. */
  #termAtStart: number | undefined;

  /**
   * `firstIndex` comes from the name of the first segment that is read. All lower indexes are in
   * earlier segments.
   */
  constructor(start: WalStart, firstIndex: number) {
    this.#start = start;
    if (firstIndex > 0) this.#lastIndex = firstIndex - 1;
    if (start.index === 0) this.#termAtStart = 0;
  }

  get lastIndex(): number {
    return this.#lastIndex ?? 0;
  }

  /**
   * Replays the reader's current record. Returns a description of the problem if the record is
   * invalid.
   */
  replay(reader: SegmentReader): string | undefined {
    this.#fields.reset(reader.source, reader.dataStart, reader.dataEnd);
    try {
      switch (reader.type) {
        case RecordType.entry:
          return this.#replayEntry();
        case RecordType.hardState:
          return this.#replayHardState();
        case RecordType.metadata:
          return this.#replayMetadata();
        case RecordType.snapshot:
          return this.#replaySnapshot();
        default:
          return undefined;
      }
    } catch (error) {
      if (error instanceof StatusError)
        return `malformed record of type ${reader.type}: ${error.message}`;
      throw error;
    }
  }

  result(path: string, position: number): WalRecovered {
    const commit = this.#hardState?.commit ?? 0;
    if (commit > this.lastIndex) {
      const text = `expected entries up to ${commit}, which were committed, but the log ends at ${this.lastIndex}`;
      throw new WalCorruptError(path, position, text);
    }
    if (this.#start.index > this.lastIndex) {
      const text = `expected entries up to ${this.#start.index}, which the database holds, but the log ends at ${this.lastIndex}`;
      throw new WalCorruptError(path, position, text);
    }
    const snapshot = this.#snapshots.findLast((s) => s.index <= commit || s.index === 0);
    return {
      nodeId: this.#nodeId ?? 0n,
      clusterId: this.#clusterId,
      hardState: this.#hardState,
      snapshot: snapshot ?? { index: 0, term: 0, confState: Buffer.alloc(0) },
      startTerm: this.#termAtStart,
      entries: this.#entries,
      lastIndex: this.lastIndex,
    };
  }

  #replayEntry(): string | undefined {
    const fields = this.#fields;
    let type = 0;
    let term = 0;
    let index = 0;
    let dataStart = 0;
    let dataEnd = 0;
    let fieldsSeen = 0;
    while (fields.next()) {
      fieldsSeen |= 1 << Math.min(fields.field, 31);
      if (fields.field === 1) type = fields.int32();
      else if (fields.field === 2) term = fields.uint64();
      else if (fields.field === 3) index = fields.uint64();
      else if (fields.field === 4) {
        dataStart = fields.valueStart;
        dataEnd = fields.valueEnd;
      }
    }
    const hasData = (fieldsSeen & 0b1_0000) !== 0;
    if ((fieldsSeen & 0b1100) !== 0b1100 || fieldsSeen > 0b1_1111 || term === 0 || type > 2) {
      return "an entry record has missing or invalid fields";
    }
    if (type === 1 && !hasData) return "a configuration change entry has no data";
    const last = this.#lastIndex;
    if (last !== undefined && index > last + 1) {
      return `expected entry ${last + 1} or an earlier one, found entry ${index}`;
    }
    this.#lastIndex = index;
    const slot = index - this.#start.index - 1;
    if (slot < 0) {
      // This entry is at or before the start index, so it replaces every entry collected so far.
      this.#entries.length = 0;
      this.#termAtStart = slot === -1 ? term : undefined;
      return undefined;
    }
    if (slot > this.#entries.length) {
      return `expected entry ${this.#start.index + this.#entries.length + 1}, found entry ${index}`;
    }
    const termBefore = this.#entries[slot - 1]?.term ?? 0;
    if (term < termBefore) {
      return `expected entry ${index} in term ${termBefore} or a later one, found term ${term}`;
    }
    this.#entries.length = slot;
    const data = Buffer.allocUnsafe(dataEnd - dataStart);
    (fields.source as Buffer).copy(data, 0, dataStart, dataEnd);
    this.#entries.push({ term, index, type, data });
    return undefined;
  }

  #replayHardState(): string | undefined {
    let term = 0;
    let vote = 0n;
    let commit = 0;
    let fieldsSeen = 0;
    while (this.#fields.next()) {
      fieldsSeen |= 1 << Math.min(this.#fields.field, 31);
      if (this.#fields.field === 1) term = this.#fields.uint64();
      else if (this.#fields.field === 2) vote = this.#fields.uint64Big();
      else if (this.#fields.field === 3) commit = this.#fields.uint64();
    }
    if (fieldsSeen !== 0b1110) return "a hard state record has missing or unknown fields";
    const before = this.#hardState;
    if (before !== undefined && (term < before.term || commit < before.commit)) {
      return `expected a hard state with at least term ${before.term} and commit ${before.commit}, found ${term} and ${commit}`;
    }
    this.#hardState = { term, vote, commit };
    return undefined;
  }

  #replayMetadata(): string | undefined {
    let nodeId = 0n;
    let clusterId = 0n;
    while (this.#fields.next()) {
      if (this.#fields.field === 1) nodeId = this.#fields.uint64Big();
      else if (this.#fields.field === 2) clusterId = this.#fields.uint64Big();
    }
    const known = this.#nodeId;
    this.#nodeId = nodeId;
    if (known === undefined) this.#clusterId = clusterId;
    else if (known !== nodeId || this.#clusterId !== clusterId) {
      return `expected the log of member ${known.toString(16)}, found that of member ${nodeId.toString(16)}`;
    }
    return undefined;
  }

  #replaySnapshot(): string | undefined {
    let index = 0;
    let term = 0;
    let confState: Uint8Array = Buffer.alloc(0);
    let fieldsSeen = 0;
    while (this.#fields.next()) {
      fieldsSeen |= 1 << Math.min(this.#fields.field, 31);
      if (this.#fields.field === 1) index = this.#fields.uint64();
      else if (this.#fields.field === 2) term = this.#fields.uint64();
      else if (this.#fields.field === 3) confState = this.#fields.copyBytes();
    }
    // The initial snapshot record has no ConfState, and etcd versions before 3.5 never write one.
    if (fieldsSeen !== 0b1110 && fieldsSeen !== 0b110) {
      return "a snapshot record has missing or unknown fields";
    }
    const { index: startIndex, term: startTerm } = this.#start;
    if (startTerm !== undefined && index === startIndex && term !== startTerm) {
      return `expected the snapshot at entry ${index} in term ${startTerm}, found term ${term}`;
    }
    this.#snapshots.push({ index, term, confState });
    if (index === startIndex && term !== this.#termAtStart) {
      // The snapshot does not match the local log, so it came from the leader and replaced that
      // log. Any entries after its index are obsolete.
      this.#termAtStart = term;
      this.#entries.length = 0;
      this.#lastIndex = index;
    }
    // A snapshot from the leader can be ahead of all local entries.
    if (index > (this.#lastIndex ?? 0)) this.#lastIndex = index;
    return undefined;
  }
}
