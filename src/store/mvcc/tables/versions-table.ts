// The `versions` table, which holds the locations of the earlier versions of keys that were
// overwritten or deleted. Reads at past revisions use it. A flush adds one row per such key and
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
import { writeVarint } from "../../../base/encoding/varint.ts";
import { type Backend, type ScanRange, scanRows, type WriteBatch } from "../../storage/backend.ts";
import type { KeySpan } from "../key-span.ts";
import { afterRow, isFolded, maxPageBytes, rowBound, rowNameOf } from "./folded-keys.ts";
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

export class VersionsTable {
  readonly #backend: Backend;

  constructor(backend: Backend) {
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
    this.#backend.scan("versions", newestFirst, (_, row) => {
      for (const section of readSections(name, row)) {
        if (section.key === key) found = latestAt(section.versions, main, found);
      }
    });
    return found;
  }

  /**
   * Returns the newest version at or before `main` for the first keys in [start, end), reading
   * about `limit` rows.
   */
  page(start: string, end: string | undefined, main: number, limit: number): VersionPage {
    const found = new Map<string, KeyVersion>();
    let rows = 0;
    let lastName = "";
    let isComplete = true;
    let bytes = 0;
    this.#backend.scan("versions", rowsOf({ start, end }), (rowKey, row) => {
      const name = nameOfRow(rowKey);
      // A page includes either all rows with the same name or none of them.
      if ((rows++ >= limit || bytes >= maxPageBytes) && name !== lastName) {
        isComplete = false;
        return false;
      }
      lastName = name;
      if (Number.isFinite(limit)) bytes += row.length;
      if (mainOfKey(rowKey, rowKey.length - revisionKeyBytes) > main) return undefined;
      for (const { key, versions } of readSections(name, row)) {
        if (key < start || (end !== undefined && key >= end)) continue;
        const version = latestAt(versions, main, found.get(key));
        if (version) found.set(key, version);
      }
      return undefined;
    });
    const keys = [...found.keys()];
    // Several rows with the same folded name can yield their keys out of order.
    for (let i = 1; i < keys.length; i++) {
      if ((keys[i - 1] as string) > (keys[i] as string)) {
        keys.sort((a, b) => (a < b ? -1 : 1));
        break;
      }
    }
    return { keys, versions: found, next: isComplete ? undefined : afterRow(lastName) };
  }

  /**
   * Returns the name of the first of the last `limit` rows in `span`, or undefined if the whole
   * span fits in one page.
   */
  startOfLast(span: KeySpan, limit: number): string | undefined {
    let rows = 0;
    let bytes = 0;
    let start: string | undefined;
    this.#backend.scan("versions", { ...rowsOf(span), limit, reverse: true }, (rowKey, row) => {
      bytes += row.length;
      if (++rows === limit || bytes >= maxPageBytes) start = nameOfRow(rowKey);
      return start === undefined;
    });
    return start;
  }

  /** Adds a row with the given sections to `batch`. */
  add(batch: WriteBatch, arena: RowArena, name: string, sections: readonly VersionSection[]): void {
    batch.put("versions", firstKey(name, sections), encodeSections(arena, name, sections));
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
      const name = nameOfRow(key);
      const bytes = valueEnd - valueStart;
      rows.push({ key, name, bytes, sections: readSections(name, source, valueStart, valueEnd) });
      work += 1 + bytes / bytesPerRowWork;
      return true;
    });
    return { rows, next };
  }
}

function latestAt(
  versions: readonly KeyVersion[],
  main: number,
  found: KeyVersion | undefined,
): KeyVersion | undefined {
  let latest = found;
  for (const version of versions) {
    if (version.main > main) break;
    if (!latest || compareRevisions(version.main, version.sub, latest.main, latest.sub) > 0) {
      latest = version;
    }
  }
  return latest;
}

function rowsOf({ start, end }: KeySpan): ScanRange {
  return {
    start: versionsKey(rowNameOf(start), 0, 0),
    ...(end !== undefined && { end: escapedName(rowBound(end)) }),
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

function versionsKey(name: string, main: number, sub: number): Buffer {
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

function escapedName(name: string): Buffer {
  return latin1Bytes(escaped(name));
}

function nameOfRow(rowKey: Buffer): string {
  const escaped = rowKey.latin1Slice(0, rowKey.length - 2 - revisionKeyBytes);
  return escaped.includes("\0") ? escaped.replaceAll("\0\xff", "\0") : escaped;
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
    for (let i = 0; i < count; i++) {
      const main = reader.number();
      const packed = reader.number();
      const sub = Math.floor(packed / 2);
      const chunkMain = main - reader.number();
      const chunkSub = reader.number();
      versions[i] = { main, sub, chunkMain, chunkSub, isTombstone: packed % 2 === 1 };
    }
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
