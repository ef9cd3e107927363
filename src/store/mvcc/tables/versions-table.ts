// The `versions` table, which holds the locations of the earlier versions of keys that were
// overwritten or deleted. Reads at past revisions use it. A flush adds rows for each such key and
// never modifies an existing row. MVCC compaction removes a key's oldest entries.
//
// A row's key is the row name with each byte 0 escaped as 0 255, then the bytes 0 0, then the
// revision of the row's first entry (12 bytes). Rows therefore sort by user key and then by
// revision.
//
// A row's value has one section per key, so only a folded row can have several. A section holds the
// suffix's length, the suffix, the number of entries and the entries in revision order. An entry is
// four varints: main, sub * 2 + tombstone, main - chunk's main, chunk's sub.

import { copyRange, latin1Bytes, writeLatin1 } from "../../../base/bytes.ts";
import { ascending } from "../../../base/collections/sorted-keys.ts";
import { writeVarint } from "../../../base/encoding/varint.ts";
import {
  type ReadableTables,
  type RowVisitor,
  type ScanRange,
  scanRows,
  type WriteBatch,
} from "../../storage/backend.ts";
import { afterRow, isFolded, maxPageBytes, rowBound, rowNameOf, successor } from "./folded-keys.ts";
import { isBelow, type KeySpan } from "./key-span.ts";
import {
  compareRevisions,
  type Location,
  mainOfKey,
  type RowArena,
  RowReader,
  revisionKeyBytes,
  writeRevisionKey,
} from "./row-codec.ts";

export interface KeyVersion extends Location {
  readonly isTombstone: boolean;
}

/** Builds a KeyVersion field by field, because a spread is much slower. */
export function versionAt(
  { main, sub, chunkMain, chunkSub }: Location,
  isTombstone: boolean,
): KeyVersion {
  return { main, sub, chunkMain, chunkSub, isTombstone };
}

/** The versions that one row lists for one key. */
export interface VersionSection {
  readonly key: string;
  readonly versions: readonly KeyVersion[];
}

/** Keys in ascending order, each with the version that was current at the requested revision. */
export interface VersionPage {
  readonly keys: string[];
  readonly versions: ReadonlyMap<string, KeyVersion>;
  readonly next: string | undefined;
  /** Whether far more was read than the number of keys suggests. */
  readonly isCostly?: boolean;
}

interface VersionRow {
  readonly key: Buffer;
  readonly name: string;
  /** Size of the row's value. */
  readonly bytes: number;
  readonly sections: readonly VersionSection[];
}

export interface VersionRows {
  readonly rows: readonly VersionRow[];
  readonly next: Buffer | undefined;
}

/** Cost of skipping a row, relative to decoding a short one. */
const skippedRowWork = 1 / 16;
const bytesPerRowWork = 256;
/** An unfolded key's versions are split into rows of this size, so that a lookup decodes few. */
const maxRowVersions = 64;
/** A scan seeks past a key that has more rows than this. The seeks cost about as much. */
const maxScannedRows = 16;
/** A key that changes once per flush has many short rows, which count as a fraction of a row. */
const maxShortRowBytes = 32;
const shortRowWork = 1 / 2;
const maxScannedShortRows = 96;
const costlyPageBytes = 64 * 1024;

export class VersionsTable {
  readonly #backend: ReadableTables;

  constructor(backend: ReadableTables) {
    this.#backend = backend;
  }

  /** Returns the newest version of `key` in this table at or before revision `main`. */
  at(key: string, main: number): KeyVersion | undefined {
    const name = rowNameOf(key);
    const start = versionsKey(name, 0, 0);
    const end = versionsKey(name, main + 1, 0);
    let found: KeyVersion | undefined;
    // The rows of an unfolded key cover successive revisions, so the last row in the range holds
    // the answer.
    const newestFirst = { start, end, reverse: true, ...(!isFolded(name) && { limit: 1 }) };
    const wanted = key.slice(name.length);
    this.#backend.scan("versions", newestFirst, (_, row) => {
      visitLatest(row, 0, row.length, main, (suffix, version) => {
        if (suffix === wanted) found = laterOf(found, version);
      });
    });
    return found;
  }

  /**
   * Returns the newest version at or before `main` for the first keys of `span`, reading about
   * `limit` rows. The cost of an unfolded key does not depend on its number of versions.
   */
  page({ start, end }: KeySpan, main: number, limit: number): VersionPage {
    const found = new Map<string, KeyVersion>();
    let [rows, rowsOfName, bytes] = [0, 0, 0];
    let lastName = "";
    let isComplete = true;
    const add = (suffix: string, version: KeyVersion): void => {
      const key = lastName + suffix;
      if (key >= start && isBelow(key, end)) found.set(key, laterOf(found.get(key), version));
    };
    const visit: RowVisitor = (row) => {
      const name = nameOfRow(row.key, row.keyLength);
      if (name !== lastName) {
        // A page includes either all versions with the same row name or none of them.
        isComplete = rows < limit && bytes < maxPageBytes;
        if (!isComplete) return false;
        lastName = name;
        rowsOfName = 0;
      }
      const isShort = rowsOfName > 0 && row.valueEnd - row.valueStart <= maxShortRowBytes;
      rows += isShort ? shortRowWork : 1;
      if (!isFolded(name)) rowsOfName += isShort ? maxScannedRows / maxScannedShortRows : 1;
      if (rowsOfName > maxScannedRows) return false;
      if (Number.isFinite(limit)) bytes += row.valueEnd - row.valueStart;
      if (!row.isTombstone && mainOfKey(row.key, row.keyLength - revisionKeyBytes) <= main)
        visitLatest(row.source, row.valueStart, row.valueEnd, main, add);
      return true;
    };
    scanRows(this.#backend, "versions", rowsOf({ start, end }), visit);
    while (rowsOfName > maxScannedRows) {
      rowsOfName = 0;
      const version = this.at(lastName, main);
      if (version) add("", version);
      scanRows(this.#backend, "versions", rowsOf({ start: successor(lastName), end }), visit);
    }
    const keys = [...found.keys()];
    // Several rows with the same folded name can yield their keys out of order.
    if (keys.some((key, i) => i > 0 && (keys[i - 1] as string) > key)) keys.sort(ascending);
    const next = isComplete ? undefined : afterRow(lastName);
    return { keys, versions: found, next, isCostly: rows > limit || bytes > costlyPageBytes };
  }

  /**
   * Returns the name of the first of the last `limit` rows in `span`, or undefined if the whole
   * span fits in one page. A key with many rows ends the search early.
   */
  startOfLast(span: KeySpan, limit: number): string | undefined {
    let [rows, rowsOfName, bytes] = [0, 0, 0];
    let lastName = "";
    let start: string | undefined;
    scanRows(this.#backend, "versions", { ...rowsOf(span), reverse: true }, (row) => {
      const name = nameOfRow(row.key, row.keyLength);
      rowsOfName = name === lastName ? rowsOfName + 1 : 1;
      lastName = name;
      bytes += row.valueEnd - row.valueStart;
      if (++rows >= limit || rowsOfName > maxScannedRows || bytes >= maxPageBytes) start = name;
      return start === undefined;
    });
    return start;
  }

  /** Adds the rows for the given sections to `batch`. */
  add(batch: WriteBatch, arena: RowArena, name: string, sections: readonly VersionSection[]): void {
    const { key, versions } = sections[0] as VersionSection;
    if (isFolded(name) || versions.length <= maxRowVersions) {
      batch.put("versions", firstKey(name, sections), encodeSections(arena, name, sections));
      return;
    }
    for (let at = 0; at < versions.length; at += maxRowVersions)
      this.add(batch, arena, name, [{ key, versions: versions.slice(at, at + maxRowVersions) }]);
  }

  /**
   * Returns up to about `limit` rows from `start` onward that have entries at or before revision
   * `main`. Skipped and long rows count against the limit too.
   */
  rowsUpTo(main: number, start: Buffer, limit: number): VersionRows {
    const rows: VersionRow[] = [];
    let next: Buffer | undefined;
    let work = 0;
    scanRows(this.#backend, "versions", { start }, (row) => {
      const { keyLength, source, valueStart, valueEnd } = row;
      const isSkipped = row.isTombstone || mainOfKey(row.key, keyLength - revisionKeyBytes) > main;
      work += skippedRowWork;
      if (isSkipped && work < limit) return true;
      const key = Buffer.allocUnsafe(keyLength);
      copyRange(row.key, 0, keyLength, key, 0);
      if (work >= limit) {
        next = key;
        return false;
      }
      const name = nameOfRow(key, keyLength);
      const bytes = valueEnd - valueStart;
      rows.push({ key, name, bytes, sections: readSections(name, source, valueStart, valueEnd) });
      work += 1 + bytes / bytesPerRowWork;
      return true;
    });
    return { rows, next };
  }
}

/** Visits the newest version at or before `main` of each section in source[start, end). */
function visitLatest(
  source: Buffer,
  start: number,
  end: number,
  main: number,
  visit: (suffix: string, version: KeyVersion) => void,
): void {
  const reader = new RowReader(source, start, end);
  while (reader.at < end) {
    const suffixBytes = reader.number();
    const suffix = suffixBytes === 0 ? "" : reader.text(suffixBytes);
    let latestAt = -1;
    for (let left = reader.number(); left > 0; left--) {
      const { at } = reader;
      if (reader.number() <= main) latestAt = at;
      for (let field = 1; field < 4; field++) reader.number();
    }
    if (latestAt < 0) continue;
    const sectionEnd = reader.at;
    reader.at = latestAt;
    visit(suffix, readVersion(reader));
    reader.at = sectionEnd;
  }
}

function readVersion(reader: RowReader): KeyVersion {
  const main = reader.number();
  const packed = reader.number();
  const sub = Math.floor(packed / 2);
  const chunkMain = main - reader.number();
  const chunkSub = reader.number();
  return { main, sub, chunkMain, chunkSub, isTombstone: packed % 2 === 1 };
}

function laterOf(a: KeyVersion | undefined, b: KeyVersion): KeyVersion {
  return a && compareRevisions(a.main, a.sub, b.main, b.sub) > 0 ? a : b;
}

function rowsOf({ start, end }: KeySpan): ScanRange {
  return {
    start: versionsKey(rowNameOf(start), 0, 0),
    ...(end !== undefined && { end: latin1Bytes(escaped(rowBound(end))) }),
  };
}

function firstKey(name: string, sections: readonly VersionSection[]): Buffer {
  let first: KeyVersion | undefined;
  for (const { versions } of sections) {
    const candidate = versions[0] as KeyVersion;
    if (!first || compareRevisions(candidate.main, candidate.sub, first.main, first.sub) < 0) {
      first = candidate;
    }
  }
  return versionsKey(name, (first as KeyVersion).main, (first as KeyVersion).sub);
}

export function versionsKey(name: string, main: number, sub: number): Buffer {
  const text = escaped(name);
  const key = Buffer.allocUnsafe(text.length + 2 + revisionKeyBytes);
  writeLatin1(key, 0, text);
  key[text.length] = 0;
  key[text.length + 1] = 0;
  writeRevisionKey(key, text.length + 2, main, sub);
  return key;
}

function escaped(name: string): string {
  return name.includes("\0") ? name.replaceAll("\0", "\0\xff") : name;
}

function nameOfRow(rowKey: Buffer, keyLength: number): string {
  const escaped = rowKey.latin1Slice(0, keyLength - 2 - revisionKeyBytes);
  return escaped.includes("\0") ? escaped.replaceAll("\0\xff", "\0") : escaped;
}

/** Decodes a row that Portal may not have written. Returns undefined if it is malformed. */
export function readCheckedSections(rowKey: Buffer, row: Buffer): VersionSection[] | undefined {
  const reader = new RowReader(row);
  while (reader.at < row.length) {
    reader.at = reader.number() + reader.at;
    const count = reader.at < row.length ? reader.number() : 0;
    if (!(count > 0 && count < row.length)) return undefined;
    for (let i = 0; i < count; i++) readVersion(reader);
  }
  if (reader.at !== row.length || row.length === 0) return undefined;
  if (rowKey.length <= 2 + revisionKeyBytes) return undefined;
  const name = nameOfRow(rowKey, rowKey.length);
  const sections = readSections(name, row);
  const isValid = ({ key, versions }: VersionSection) =>
    rowNameOf(key) === name &&
    versions.every((one, i) => i === 0 || laterOf(one, versions[i - 1] as KeyVersion) === one) &&
    versions.every(({ main }) => Number.isSafeInteger(main));
  return sections.every(isValid) && firstKey(name, sections).equals(rowKey) ? sections : undefined;
}

function readSections(name: string, row: Buffer, start = 0, end = row.length): VersionSection[] {
  const reader = new RowReader(row, start, end);
  // Allocate the array with its first element. Most rows have one section, and pushing to an empty
  // array reserves space for many.
  let sections: VersionSection[] | undefined;
  while (reader.at < reader.end) {
    const key = name + reader.text(reader.number());
    const count = reader.number();
    const versions = new Array<KeyVersion>(count);
    for (let i = 0; i < count; i++) versions[i] = readVersion(reader);
    if (sections) sections.push({ key, versions });
    else sections = [{ key, versions }];
  }
  return sections ?? [];
}

const maxVersionBytes = 8 + 8 + 8 + 5;

function encodeSections(
  arena: RowArena,
  name: string,
  sections: readonly VersionSection[],
): Buffer {
  let bytes = 0;
  for (const { key, versions } of sections) {
    bytes += key.length - name.length + 16 + versions.length * maxVersionBytes;
  }
  const block = arena.reserve(bytes);
  let at = arena.offset;
  for (const { key, versions } of sections) {
    const suffix = key.slice(name.length);
    at = writeVarint(block, at, suffix.length);
    at = writeLatin1(block, at, suffix);
    at = writeVarint(block, at, versions.length);
    for (const version of versions) {
      at = writeVarint(block, at, version.main);
      at = writeVarint(block, at, version.sub * 2 + (version.isTombstone ? 1 : 0));
      at = writeVarint(block, at, version.main - version.chunkMain);
      at = writeVarint(block, at, version.chunkSub);
    }
  }
  return arena.take(at);
}
