// Checks the MVCC tables of a database that comes from outside, such as a backup. The store's
// readers do no validation, so this check must reject every row that they could not decode, and
// every location that does not lead to a version of the same key.
//
// Following each location would cost a random read per key. The check collects a fingerprint of
// every change in `history` and of every location instead, and compares the two sorted lists. It
// reads each table once and needs about 20 bytes of memory per change.

import { emptyBytes, latin1Bytes } from "../../../base/bytes.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import type { Tables } from "../../storage/backend.ts";
import { maxMetaBytes, readMeta } from "./current-table.ts";
import { FingerprintSet, hashBytes } from "./fingerprint-set.ts";
import { foldedKeyBytes } from "./folded-keys.ts";
import { ChunkReader, maxChunkBytes } from "./history-chunk.ts";
import { metaKeys, readMetadata } from "./meta-table.ts";
import { isUnpackable, unpackChunk } from "./packed-chunk.ts";
import {
  compareRevisions,
  type Location,
  mainOfKey,
  RowReader,
  revisionKeyBytes,
  subOfKey,
} from "./row-codec.ts";
import { readCheckedSections } from "./versions-table.ts";

/** Throws a StatusError with DATA_LOSS that describes the first inconsistency. */
export function checkTables(tables: Tables): void {
  for (const key of Object.values(metaKeys))
    check((tables.get("meta", key)?.length ?? 8) === 8, `the row "${key}" is malformed`);
  new TablesCheck(tables).run();
}

class TablesCheck {
  readonly #tables: Tables;
  readonly #revision: number;
  readonly #compactRevision: number;
  readonly #isCompacted: boolean;
  /** The changes in `history`, and the changes that other rows refer to. */
  readonly #stored = new FingerprintSet();
  readonly #wanted = new FingerprintSet();
  readonly #reader = new RowReader(emptyBytes);
  readonly #keyValue = new KeyValueView();
  /** The revision of the last change in the chunks so far. */
  #main = 0;
  #sub = 0;

  constructor(tables: Tables) {
    const { revision, scheduledCompaction, finishedCompaction } = readMetadata(tables);
    check(
      revision >= 1 && finishedCompaction <= scheduledCompaction && scheduledCompaction <= revision,
      "the revisions of the store and of its compactions contradict each other",
    );
    this.#tables = tables;
    this.#revision = revision;
    this.#compactRevision = scheduledCompaction;
    this.#isCompacted = finishedCompaction === scheduledCompaction;
  }

  run(): void {
    const [chunk, plain] = [new ChunkReader(), Buffer.allocUnsafe(2 * maxChunkBytes)];
    this.#tables.scan("history", {}, (key, stored) => {
      check(
        key.length === revisionKeyBytes && isUnpackable(stored),
        "a history chunk is malformed",
      );
      const bytes = unpackChunk(stored, mainOfKey(key), plain);
      this.#checkChunk(chunk.reset(bytes, 0, bytes.length, mainOfKey(key), subOfKey(key)));
      return undefined;
    });
    this.#tables.scan("current", {}, (name, row) => void this.#checkCurrent(name, row));
    this.#tables.scan("versions", {}, (key, row) => void this.#checkVersions(key, row));
    let isFirst = true;
    this.#tables.scan("counts", {}, (key, row) => {
      const isBound =
        key[0] === 1 && key.length <= foldedKeyBytes && isFirst === (key.length === 1);
      check(isBound && row.length === 4, "a row of key counts is malformed");
      isFirst = false;
      return undefined;
    });
    check(this.#stored.includesAll(this.#wanted), "a version of a key is missing from the history");
  }

  #checkChunk(chunk: ChunkReader): void {
    const { source, chunkMain, chunkSub } = chunk;
    const isNext = compareRevisions(chunkMain, chunkSub, this.#main, this.#sub) > 0;
    check(isNext && source.length > 0, "the history chunks overlap or are empty");
    [this.#main, this.#sub] = [chunkMain, chunkSub - 1];
    while (chunk.next()) {
      const { main, sub, keyValueEnd } = chunk;
      const isAlone = chunk.entryStart === 0 && keyValueEnd === source.length;
      const fits = keyValueEnd <= source.length && (isAlone || source.length <= maxChunkBytes);
      const isLater = compareRevisions(main, sub, this.#main, this.#sub) > 0;
      check(fits && isLater && this.#isLocation(chunk), "a history chunk is malformed");
      this.#main = main;
      this.#sub = sub;
      this.#checkChange(chunk);
    }
  }

  #checkChange(change: ChunkReader): void {
    const { source, main, isTombstone, keyValueStart, keyValueEnd } = change;
    // The change that records a bumped revision has no KeyValue.
    if (keyValueStart === keyValueEnd && !change.replaces) return;
    const kv = this.#keyValue.read(source, keyValueStart, keyValueEnd);
    const isPut = kv.modRevision === main && isVersion(main, kv.createRevision, kv.version);
    check(
      kv.keyEnd > kv.keyStart && (isTombstone || isPut),
      "a change does not match its revision",
    );
    const keyHash = hashBytes(source, kv.keyStart, kv.keyEnd);
    this.#stored.add(keyHash, change, isTombstone);
    const replaced = change.replaced();
    if (replaced === undefined) return;
    const isEarlier = compareRevisions(replaced.main, replaced.sub, main, change.sub) < 0;
    check(
      isEarlier && this.#isLocation(replaced),
      "a change replaces a version that is not earlier",
    );
    if (main > this.#compactRevision) this.#wanted.add(keyHash, replaced, false);
  }

  #checkCurrent(name: Buffer, row: Buffer): void {
    if (name.length !== foldedKeyBytes) {
      check(name.length < foldedKeyBytes, "the name of a key's row is too long");
      return this.#checkMeta(name, row, 0, row.length);
    }
    const reader = new RowReader(row);
    let previous: Buffer | undefined;
    do {
      const suffixEnd = reader.number() + reader.at;
      check(suffixEnd < row.length, "a row of long keys is malformed");
      const key = Buffer.concat([name, row.subarray(reader.at, suffixEnd)]);
      check(previous === undefined || previous.compare(key) < 0, "a long key is out of order");
      previous = key;
      reader.at = suffixEnd;
      const end = reader.number() + reader.at;
      this.#checkMeta(key, row, reader.at, end);
      reader.at = end;
    } while (reader.at < row.length);
  }

  #checkMeta(key: Buffer, row: Buffer, start: number, end: number): void {
    check(end <= row.length && end - start <= maxMetaBytes, "the row of a key is malformed");
    const reader = this.#reader;
    reader.source = row;
    reader.at = start;
    const meta = readMeta(reader);
    const isValid = this.#isLocation(meta) && isVersion(meta.main, meta.create, meta.version);
    check(isValid && reader.at === end, "the row of a key is malformed");
    this.#wanted.add(hashBytes(key, 0, key.length), meta, false);
  }

  #checkVersions(rowKey: Buffer, row: Buffer): void {
    const sections = readCheckedSections(rowKey, row);
    check(sections !== undefined, "a row of earlier versions is malformed");
    for (const { key, versions } of sections) {
      const keyHash = hashBytes(latin1Bytes(key), 0, key.length);
      for (const version of versions) {
        check(this.#isLocation(version), "a row of earlier versions is malformed");
        // A compaction that is in progress may have removed older versions from `history` already.
        if (version.main > this.#compactRevision || (this.#isCompacted && !version.isTombstone))
          this.#wanted.add(keyHash, version, version.isTombstone);
      }
    }
  }

  #isLocation({ main, sub, chunkMain, chunkSub }: Location): boolean {
    const isInRange = chunkMain > 0 && main <= this.#revision && Math.max(sub, chunkSub) < 2 ** 32;
    return isInRange && compareRevisions(chunkMain, chunkSub, main, sub) <= 0;
  }
}

function isVersion(main: number, createRevision: number, version: number): boolean {
  return createRevision > 0 && createRevision <= main && version > 0 && version < 2 ** 53;
}

function check(condition: boolean, problem: string): asserts condition {
  if (!condition) throw new StatusError(Status.DATA_LOSS, problem);
}
