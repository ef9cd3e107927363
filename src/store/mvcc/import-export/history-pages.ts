// Reads a database's history in pages that do not depend on which member reads them, so that members
// whose databases are damaged in different places can complete each other's.
//
// Members store the same changes, but they split them into different chunks and files, and each is at
// its own stage of MVCC compaction. One may still have a put whose tombstone the other has removed, and
// mixing their rows would resurrect that key.
//
// Invariant: a page holds exactly those changes of its range that a finished compaction at the span's
// `compactRevision` keeps. A database that has not finished that compaction therefore looks up each
// earlier put in `current` and `versions`. One that has begun a later compaction has no such page.

import { assert } from "../../../base/assert.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import {
  isDataLoss,
  type ReadableTables,
  type RowVisitor,
  scanRows,
} from "../../storage/backend.ts";
import { CurrentTable } from "../tables/current-table.ts";
import { ChunkReader, maxChangeHeaderBytes, writeChangeHeader } from "../tables/history-chunk.ts";
import { walkChunks } from "../tables/history-table.ts";
import type { StoreMetadata } from "../tables/meta-table.ts";
import { compareRevisions, type Revision, revisionKey } from "../tables/row-codec.ts";
import { VersionsTable } from "../tables/versions-table.ts";

/** The changes from a position through the end of `revision`. */
export interface HistorySpan extends Revision {
  readonly revision: number;
  readonly compactRevision: number;
}

export interface HistoryPage {
  /** The changes in the format of a chunk that starts at revision 0. See `changesOf`. */
  readonly changes: Buffer;
  /** The position at which the next page starts. It is beyond this page's start. */
  readonly next: Revision;
}

/** Limits on one page, which keep reading it to about a millisecond. */
const maxPageChanges = 256;
const maxPageBytes = 64 * 1024;

export class HistoryPager {
  readonly #tables: ReadableTables;
  readonly #metadata: StoreMetadata;
  readonly #current: CurrentTable;
  readonly #versions: VersionsTable;
  readonly #view = new KeyValueView();
  /**
   * The number of revisions that the next scan covers. A scan reads a block of every run that overlaps
   * it, so a wide one can fail on damage that is far ahead.
   */
  #width = 1;

  /** `tables` must not change, and `metadata` must describe them. */
  constructor(tables: ReadableTables, metadata: StoreMetadata) {
    this.#tables = tables;
    this.#metadata = metadata;
    this.#current = new CurrentTable(tables);
    this.#versions = new VersionsTable(tables);
  }

  /**
   * Reads the first page of `span`, which ends before any damage. Throws the damage if the span begins
   * with it. If the database ends before `compactRevision`, the page still needs `filter`.
   */
  read(span: HistorySpan): HistoryPage {
    const last = Math.min(span.revision, this.#metadata.revision);
    assert(span.main <= last, "a page must start within the history");
    const start = this.#chunkAt(span);
    const parts: Buffer[] = [];
    let next: Revision = span;
    let [changes, bytes] = [0, 0];
    const isFull = () => changes >= maxPageChanges || bytes >= maxPageBytes;
    const needsFilter = this.#metadata.finishedCompaction < span.compactRevision;
    for (; ; this.#width = 1) {
      const lastMain = Math.min(last, span.main + this.#width - 1);
      try {
        walkChunks(this.#tables, start, lastMain, (chunk) => {
          while (!isFull() && chunk.next() && chunk.main <= lastMain) {
            if (compareRevisions(chunk.main, chunk.sub, span.main, span.sub) < 0) continue;
            if (!needsFilter || this.#survives(chunk, span)) parts.push(copyOf(chunk));
            next = { main: chunk.main, sub: chunk.sub + 1 };
            changes++;
            bytes += chunk.keyValueEnd - chunk.keyValueStart;
          }
          return !isFull() && chunk.main <= lastMain;
        });
        if (!isFull()) next = { main: lastMain + 1, sub: 0 };
        this.#width = Math.min(4 * this.#width, last);
      } catch (error) {
        if (!isDataLoss(error) || (changes === 0 && this.#width === 1)) throw error;
        if (changes === 0) continue;
      }
      return { changes: Buffer.concat(parts), next };
    }
  }

  /** Removes the changes that the compaction does not keep from another database's page. */
  filter(page: HistoryPage, span: HistorySpan): HistoryPage {
    const parts: Buffer[] = [];
    for (const chunk = changesOf(page); chunk.next(); )
      if (this.#survives(chunk, span)) parts.push(copyOf(chunk));
    return { ...page, changes: Buffer.concat(parts) };
  }

  /**
   * Returns the key of the last chunk that starts at or before a position, if there is one. That may be
   * a deleted chunk. Chunks never overlap or grow, so the earlier ones end before its key, and damage
   * to them must not fail the read.
   */
  #chunkAt({ main, sub }: Revision): Buffer | undefined {
    let found: Buffer | undefined;
    const visit: RowVisitor = ({ key, keyLength }) => {
      found = Buffer.from(key.subarray(0, keyLength));
      return false;
    };
    // Without a lower bound, the scan would read the last block of every older run.
    for (let [top, width, end] = [main, 1, revisionKey(main, sub + 1)]; !found && top >= 0; ) {
      const start = revisionKey(Math.max(0, top - width + 1), 0);
      try {
        scanRows(this.#tables, "history", { start, end, reverse: true, limit: 1 }, visit);
        [top, width, end] = [top - width, 4 * width, start];
      } catch (error) {
        if (!isDataLoss(error) || width === 1) throw error;
        width = 1;
      }
    }
    return found;
  }

  #survives(change: ChunkReader, { compactRevision }: HistorySpan): boolean {
    const { main, sub, source, keyValueStart, keyValueEnd } = change;
    if (main > compactRevision) return true;
    if (change.isTombstone) return main === compactRevision;
    const { keyStart, keyEnd } = this.#view.read(source, keyValueStart, keyValueEnd);
    // The row that raises the revision of restored data belongs to no key.
    if (keyStart === keyEnd) return true;
    const key = (source as Buffer).latin1Slice(keyStart, keyEnd);
    const newest = this.#current.get(key);
    const live =
      newest && newest.main <= compactRevision ? newest : this.#versions.at(key, compactRevision);
    return live?.main === main && live.sub === sub;
  }
}

/** Returns a cursor over the changes of a page. */
export function changesOf({ changes }: Pick<HistoryPage, "changes">): ChunkReader {
  return new ChunkReader().reset(changes, 0, changes.length, 0, 0);
}

function copyOf(change: ChunkReader): Buffer {
  const { main, sub, isTombstone, source, keyValueStart, keyValueEnd } = change;
  const size = keyValueEnd - keyValueStart;
  const copy = Buffer.allocUnsafe(maxChangeHeaderBytes + size);
  const at = writeChangeHeader(copy, 0, 0, main, sub, isTombstone, undefined, size);
  copy.set(source.subarray(keyValueStart, keyValueEnd), at);
  return copy.subarray(0, at + size);
}
