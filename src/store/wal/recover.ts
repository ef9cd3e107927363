// Reads and validates the segments of a WAL without modifying them. A torn last write is reported
// to the caller, and any other inconsistency is corruption. torn-write.ts explains how the two are
// distinguished.

import { join } from "node:path";
import { Status, StatusError } from "../../base/status.ts";
import type { Disk, DiskFile } from "../../io/disk/disk.ts";
import { readAt } from "../../io/disk/with-file.ts";
import { WalCorruptError } from "./errors.ts";
import {
  isCutShort,
  parseSegmentFileName,
  RecordType,
  type SegmentName,
  segmentFileName,
  type WalEntry,
  type WalHardState,
  type WalMetadata,
  type WalSnapshot,
} from "./format.ts";
import { LastApplied } from "./last-applied.ts";
import { decodeRecord } from "./record-decoder.ts";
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
  /** See `LastApplied`. */
  readonly lastApplied: WalEntry[];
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
  /** True if the log ends in a way that the writer avoids, so that its real end may be lost. */
  readonly isCutShort: boolean;
}

export interface WalContents {
  readonly recovered: WalRecovered;
  readonly tail: WalTail;
}

/** Lists the segments in a directory, sorted by sequence number. `suffix` follows their names. */
export async function listSegments(
  disk: Disk,
  folder: string,
  suffix = "",
): Promise<SegmentName[]> {
  const names: SegmentName[] = [];
  for (const file of await disk.list(folder)) {
    const name = parseSegmentFileName(file.slice(0, file.length - suffix.length));
    if (name !== undefined && file.endsWith(suffix)) names.push(name);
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
): Promise<WalContents> {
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
  let isCut = false;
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
      const lastBytes = await readAt(file, Math.max(0, position - 8), 8);
      isCut = reader.stop.kind === "end" || isCutShort(position, lastBytes, 8);
    } finally {
      await file.close();
    }
  }
  const recovered = replayer.result(path, position);
  return { recovered, tail: { segments, position, tornEnd, crc: crc ?? 0, isCutShort: isCut } };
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
  let count = 0;
  for (; await reader.next(); count++) {
    const expected = count === 0 ? RecordType.crc : count === 1 ? RecordType.metadata : undefined;
    if (expected !== undefined && reader.type !== expected) {
      const text = `expected a record of type ${expected} in the segment header, found type ${reader.type}`;
      throw new WalCorruptError(path, reader.offset, text);
    }
    const problem = replayer.replay(reader);
    if (problem !== undefined) throw new WalCorruptError(path, reader.offset, problem);
  }
  // A segment gets its name only after its header is durable, so this is not a torn write.
  if (count === 1 && reader.stop.kind !== "broken")
    throw new WalCorruptError(path, reader.offset, "the metadata record is missing");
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

/** Replays records, and checks that they are consistent with each other. */
class RecordReplayer {
  readonly #start: WalStart;
  readonly #entries: WalEntry[] = [];
  readonly #lastApplied: LastApplied;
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
    this.#lastApplied = new LastApplied(start);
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
    const record = decodeRecord(reader.type, reader.source, reader.dataStart, reader.dataEnd);
    if (typeof record === "string") return record;
    if (record.kind === "entry") return this.#replayEntry(record);
    if (record.kind === "hardState") return this.#replayHardState(record);
    if (record.kind === "metadata") return this.#replayMetadata(record);
    return record.kind === "snapshot" ? this.#replaySnapshot(record) : undefined;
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
    // A peer's database can hold another entry than the uncommitted part of this log.
    const { index, term = 0 } = this.#start;
    if (term > 0 && index > commit && (this.#termAtStart ?? term) !== term) {
      const text = `expected entry ${index} in term ${term}, as in the database, found term ${this.#termAtStart}`;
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
      lastApplied: this.#lastApplied.entries,
      lastIndex: this.lastIndex,
    };
  }

  #replayEntry(entry: WalEntry): string | undefined {
    const { term, index, type, data } = entry;
    const last = this.#lastIndex;
    if (last !== undefined && index > last + 1) {
      return `expected entry ${last + 1} or an earlier one, found entry ${index}`;
    }
    this.#lastIndex = index;
    const slot = index - this.#start.index - 1;
    if (slot < 0) {
      // This entry is at or before the start index, so it replaces every entry collected so far.
      this.#entries.length = 0;
      this.#lastApplied.onEntry(entry);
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
    this.#entries.push({ term, index, type, data: Buffer.from(data) });
    return undefined;
  }

  #replayHardState({ term, vote, commit }: WalHardState): string | undefined {
    const before = this.#hardState;
    if (before !== undefined && (term < before.term || commit < before.commit)) {
      return `expected a hard state with at least term ${before.term} and commit ${before.commit}, found ${term} and ${commit}`;
    }
    this.#hardState = { term, vote, commit };
    return undefined;
  }

  #replayMetadata({ nodeId, clusterId }: WalMetadata): string | undefined {
    const known = this.#nodeId;
    this.#nodeId = nodeId;
    if (known === undefined) this.#clusterId = clusterId;
    else if (known !== nodeId || this.#clusterId !== clusterId) {
      return `expected the log of member ${known.toString(16)}, found that of member ${nodeId.toString(16)}`;
    }
    return undefined;
  }

  #replaySnapshot({ index, term, confState }: WalSnapshot): string | undefined {
    const { index: startIndex, term: startTerm } = this.#start;
    if (startTerm !== undefined && index === startIndex && term !== startTerm) {
      return `expected the snapshot at entry ${index} in term ${startTerm}, found term ${term}`;
    }
    this.#snapshots.push({ index, term, confState });
    this.#lastApplied.onSnapshot(index, term);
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
