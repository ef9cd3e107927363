// Reads what is intact in the files of a data directory. It uses only the formats' codecs, so that a
// bug in recovery, repair or scrubbing cannot mislead it.

import { updateCrc32c } from "../../src/base/encoding/crc32c.ts";
import { FieldReader } from "../../src/base/encoding/varint.ts";
import { metaKeys } from "../../src/store/mvcc/tables/meta-table.ts";
import { isValidBlock, seedOf } from "../../src/store/storage/lsm/format/block.ts";
import { filterBytesFor } from "../../src/store/storage/lsm/format/bloom-filter.ts";
import { decodeManifest } from "../../src/store/storage/lsm/format/manifest.ts";
import { RowBlock } from "../../src/store/storage/lsm/format/row-block.ts";
import { allRuns, filesOf, type SSTable } from "../../src/store/storage/lsm/format/version.ts";
import { RecordType } from "../../src/store/wal/format.ts";
import { Entry, HardState } from "../../src/wire/generated/raft.ts";
import { Record as WalRecord } from "../../src/wire/generated/wal.ts";
import type { HeldEntry, Holdings } from "./copy-ledger.ts";

/** The contents of a disk, by path. */
export type Files = ReadonlyMap<string, Buffer>;

export const memberFolder = "/data/member";
export const manifestPath = `${memberFolder}/db`;
export const walFolder = `${memberFolder}/wal`;
export const votePath = `${walFolder}/vote`;

/** The size of a segment's checksum and metadata records. */
const maxHeaderBytes = 56;

/** `rebuiltIndex` is the position of a damaged database that counts as sound, because it can be rebuilt. */
export function readHoldings(files: Files, rebuiltIndex?: number): Holdings {
  const entries = new Map<number, HeldEntry>();
  const holdings = {
    databaseIndex: rebuiltIndex ?? readDatabaseIndex(files),
    entries,
    term: 0,
    commit: 0,
  };
  // Remnants can only continue a database, and a rebuilt log accepts no older one.
  const paths = segmentPaths(files).filter(
    (path) => holdings.databaseIndex !== undefined || path.endsWith(".wal"),
  );
  let followsGap = false;
  // After a gap, an entry that directly continues or replaces the log may be part of a stored value.
  let minIndex = 0;
  let lastIndex = 0;
  for (const record of readRecords(files, paths)) {
    if (record === undefined) [followsGap, minIndex] = [true, lastIndex + 2];
    else if (record.type === RecordType.metadata && record.end <= maxHeaderBytes) minIndex = 0;
    else if (record.type === RecordType.hardState) {
      const { term = 0, commit = 0 } = HardState.decode(record.data);
      holdings.term = Math.max(holdings.term, term);
      holdings.commit = Math.max(holdings.commit, commit);
    } else if (record.type === RecordType.entry) {
      const { Term: term = 0, Index: index = 0 } = Entry.decode(record.data);
      if (index < minIndex) continue;
      if (entries.get(index)?.term !== term) for (let at = index; entries.delete(at); at++);
      entries.set(index, { term, followsGap });
      [followsGap, minIndex, lastIndex] = [false, 0, index];
    }
  }
  // A log joins another member's data only where the two overlap.
  if (holdings.databaseIndex === undefined) entries.delete(Math.min(...entries.keys()));
  return holdings;
}

/** Returns true if the header of the last segment still names its member. */
export function hasSegmentHeader(files: Files): boolean {
  const paths = segmentPaths(files).filter((path) => path.endsWith(".wal"));
  const [, second] = readRecords(files, paths.slice(-1));
  return second?.type === RecordType.metadata;
}

/** Returns the WAL's segments in order. A member in doubt also needs those that it has set aside. */
export function segmentPaths(files: Files): string[] {
  const paths = [...files.keys()].filter((path) => path.startsWith(`${walFolder}/`)).sort();
  const pattern = paths.some((path) => path.includes("/doubt-")) ? /\.wal(\.broken)?$/ : /\.wal$/;
  return paths.filter((path) => pattern.test(path));
}

/** Returns the table files that the manifest lists. */
export function tablePaths(files: Files): string[] {
  const manifest = readManifest(files);
  if (manifest === undefined) return [];
  return [...filesOf(allRuns(manifest.version)).keys()].map((name) => tablePath(manifest.id, name));
}

/** Returns the place of each SSTable's rows in the tables that a start does not read. */
export function lazyRowSpans(files: Files): { path: string; start: number; end: number }[] {
  const manifest = readManifest(files);
  if (manifest === undefined) return [];
  const { history, current, versions } = manifest.version;
  // The history is listed three times, because only its damage needs the peers.
  const runs = [history, history, history, current, versions].flat();
  return runs.flatMap(({ segments }) =>
    segments.map(({ file, rootOffset, rootBytes, bytes, rows }) => {
      const end = rootOffset + rootBytes;
      return { path: tablePath(manifest.id, file), start: end + filterBytesFor(rows) - bytes, end };
    }),
  );
}

/** Returns the length of a file without its trailing zeros. */
export function usedBytesOf(bytes: Buffer): number {
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end--;
  return end;
}

/** The field numbers in each type of record. They verify the type, which the checksum omits. */
const recordFields = new Map<number, RegExp>([
  [RecordType.metadata, /^12$/],
  [RecordType.entry, /^(23|1?234)$/],
  [RecordType.hardState, /^123$/],
  [RecordType.crc, /^$/],
  [RecordType.snapshot, /^123?$/],
]);

interface Frame {
  readonly type: number;
  readonly crc: number;
  readonly data: Uint8Array;
  readonly end: number;
}

/** Yields each record whose checksum continues its predecessor's, and undefined for a gap. */
function* readRecords(files: Files, paths: readonly string[]): Generator<Frame | undefined> {
  let crc: number | undefined;
  for (const path of paths) {
    const bytes = files.get(path) as Buffer;
    for (let at = 0, end = usedBytesOf(bytes); at < end; ) {
      const frame = attempt(() => readFrame(bytes, at));
      const isIntact = frame && crc !== undefined && updateCrc32c(crc, frame.data) === frame.crc;
      yield isIntact || (at === 0 && frame?.crc === 0) ? frame : undefined;
      crc = frame?.crc;
      at = frame?.end ?? at + 8;
    }
  }
}

function readFrame(bytes: Buffer, at: number): Frame | undefined {
  const length = bytes.readUInt32LE(at);
  const padding = -length & 7;
  const end = at + 8 + length + padding;
  const flags = padding === 0 ? 0 : (0x80 + padding) * 2 ** 24;
  if (length === 0 || end > bytes.length || bytes.readUInt32LE(at + 4) !== flags) return undefined;
  if (usedBytesOf(bytes.subarray(end - padding, end)) > 0) return undefined;
  const encoded = bytes.subarray(at + 8, end - padding);
  if (!/^12(3)?$/.test(fieldsOf(encoded))) return undefined;
  const { type = 0, crc = 0, data = new Uint8Array(0) } = WalRecord.decode(encoded);
  return recordFields.get(type)?.test(fieldsOf(data)) ? { type, crc, data, end } : undefined;
}

function fieldsOf(message: Uint8Array): string {
  let numbers = "";
  for (const fields = new FieldReader(Buffer.from(message)); fields.next(); )
    numbers += fields.field;
  return numbers;
}

function readDatabaseIndex(files: Files): number | undefined {
  const manifest = readManifest(files);
  if (manifest === undefined) return undefined;
  const { id, version } = manifest;
  for (const [name, size] of filesOf(allRuns(version))) {
    const bytes = files.get(tablePath(id, name));
    if (bytes?.length !== size) return undefined;
    for (let at = 0; at < size; at += bytes.readUInt32BE(at)) {
      const end = at + bytes.readUInt32BE(at);
      if (end > size || !isValidBlock(bytes, at, end, seedOf(name), at)) return undefined;
    }
  }
  for (const sstable of version.meta.flatMap((run) => run.segments)) {
    const index = findIndexRow(files.get(tablePath(id, sstable.file)) as Buffer, sstable);
    if (index !== undefined) return index;
  }
  return undefined;
}

function findIndexRow(bytes: Buffer, sstable: SSTable): number | undefined {
  const block = new RowBlock().open(bytes, sstable.rootBytes, sstable.rootOffset);
  for (let height = sstable.height; ; height--) {
    const row = block.search(metaKeys.consistentIndex);
    if (row === block.count || (height === 0 && !block.isExact)) return undefined;
    block.goTo(row);
    const at = block.valueStart;
    if (height === 0) return Number(bytes.readBigUInt64BE(at));
    block.open(bytes, bytes.readUInt32BE(at + 4), bytes.readUInt32BE(at));
  }
}

function readManifest(files: Files) {
  const bytes = files.get(manifestPath);
  return bytes && attempt(() => decodeManifest(bytes, manifestPath));
}

function tablePath(id: number, name: string): string {
  return `${memberFolder}/tables/${id}/${name}`;
}

/** Returns undefined if a codec rejects its input. */
function attempt<Result>(decode: () => Result): Result | undefined {
  try {
    return decode();
  } catch {
    return undefined;
  }
}
