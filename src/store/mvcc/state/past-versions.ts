// Finds the flushed versions that were live at a past revision R and have been replaced or deleted
// since. Results may also include other versions at or before R, which the reader overrides with
// the `current` table. There are three cases:
//
// - Nothing after R has been flushed. The `current` table then describes R, and nothing is read.
// - The `versions` table answers for any R. A range costs as much as it has keys with retained
//   history, including those that were deleted long before R.
// - If that is more than a page and little has been flushed since R, the changes after R are read
//   from `history` instead. Each records the version that it replaced, so together they list the
//   wanted versions of all keys. The list is kept until the next flush or a read at another
//   revision, and the cost of a range then depends only on its live keys.

import { ascending, lowerBound } from "../../../base/collections/sorted-keys.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import type { Backend } from "../../storage/backend.ts";
import { foldedKeyBytes } from "../tables/folded-keys.ts";
import { chunkKeyOf, walkChunks } from "../tables/history-table.ts";
import type { KeySpan } from "../tables/key-span.ts";
import type { Location } from "../tables/row-codec.ts";
import {
  type KeyVersion,
  type VersionPage,
  type VersionsTable,
  versionAt,
} from "../tables/versions-table.ts";

/** The versions that were live at one revision and have been replaced by flushed changes. */
type Replaced = Pick<VersionPage, "keys" | "versions">;

/** Limits on the history that is read to build a list, which take about a millisecond. */
const maxRecentChanges = 2048;
const maxRecentBytes = 2 * 1024 * 1024;

export class PastVersions {
  readonly #backend: Backend;
  readonly #table: VersionsTable;
  #flushedRevision: number;
  /** The last attempt to build a list. `replaced` is undefined if too much had changed. */
  #recent: { readonly main: number; readonly replaced: Replaced | undefined } | undefined;

  constructor(backend: Backend, table: VersionsTable, flushedRevision: number) {
    this.#backend = backend;
    this.#table = table;
    this.#flushedRevision = flushedRevision;
  }

  noteFlush(revision: number): void {
    if (revision !== this.#flushedRevision) this.#recent = undefined;
    this.#flushedRevision = revision;
  }

  at(key: string, main: number): KeyVersion | undefined {
    if (main >= this.#flushedRevision) return undefined;
    // The table has to read all rows of a folded key.
    const replaced = key.length < foldedKeyBytes ? this.#cached(main) : this.#list(main);
    return replaced ? replaced.versions.get(key) : this.#table.at(key, main);
  }

  /** Like `VersionsTable.page`. Returns undefined if no version at `main` has been replaced. */
  page(span: KeySpan, main: number, limit: number): VersionPage | undefined {
    if (main >= this.#flushedRevision) return undefined;
    let replaced = this.#cached(main);
    if (!replaced) {
      const page = this.#table.page(span, main, limit);
      replaced = page.next !== undefined || page.isCostly ? this.#list(main) : undefined;
      if (!replaced) return page;
    }
    const { keys, versions } = replaced;
    const [from, to] = indexesOf(keys, span);
    const next = to - from > limit ? keys[from + limit] : undefined;
    return { keys: keys.slice(from, Math.min(to, from + limit)), versions, next };
  }

  /** Like `VersionsTable.startOfLast`. */
  startOfLast(span: KeySpan, main: number, limit: number): string | undefined {
    if (main >= this.#flushedRevision) return undefined;
    let replaced = this.#cached(main);
    if (!replaced) {
      const start = this.#table.startOfLast(span, limit);
      replaced = start === undefined ? undefined : this.#list(main);
      if (!replaced) return start;
    }
    const [from, to] = indexesOf(replaced.keys, span);
    return to - from > limit ? replaced.keys[to - limit] : undefined;
  }

  #cached(main: number): Replaced | undefined {
    return this.#recent?.main === main ? this.#recent.replaced : undefined;
  }

  /** Returns the list for `main`, building it if necessary, or undefined if too much has changed. */
  #list(main: number): Replaced | undefined {
    if (this.#flushedRevision - main > maxRecentChanges) return undefined;
    if (this.#recent?.main !== main) this.#recent = { main, replaced: this.#readReplaced(main) };
    return this.#recent.replaced;
  }

  #readReplaced(main: number): Replaced | undefined {
    const versions = new Map<string, KeyVersion>();
    const view = new KeyValueView();
    let [changes, bytes] = [0, 0];
    const isWithinLimits = () => changes <= maxRecentChanges && bytes <= maxRecentBytes;
    const first = chunkKeyOf(this.#backend, main + 1);
    walkChunks(this.#backend, first, this.#flushedRevision, (chunk) => {
      const source = chunk.source as Buffer;
      while (chunk.next()) {
        if (chunk.main <= main) continue;
        changes++;
        bytes += chunk.keyValueEnd - chunk.keyValueStart;
        if (!chunk.replaces || chunk.replacedMain > main) continue;
        const { keyStart, keyEnd } = view.read(source, chunk.keyValueStart, chunk.keyValueEnd);
        const version = versionAt(chunk.replaced() as Location, false);
        versions.set(source.latin1Slice(keyStart, keyEnd), version);
      }
      return isWithinLimits();
    });
    return isWithinLimits() ? { keys: [...versions.keys()].sort(ascending), versions } : undefined;
  }
}

function indexesOf(keys: readonly string[], { start, end }: KeySpan): [number, number] {
  return [lowerBound(keys, start), end === undefined ? keys.length : lowerBound(keys, end)];
}
