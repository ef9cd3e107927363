// Compares a downloaded database with the readable part of the damaged one that it would replace.
// Without this check, a donor whose data has silently diverged would pass its values on, and they
// would then have a majority.
//
// Members are at different stages of MVCC compaction, so only changes that both still have count.

import { asBuffer } from "../../../../base/bytes.ts";
import type { TimeSlicer } from "../../../../io/time/time-slicer.ts";
import { changesOf, HistoryPager } from "../../../mvcc/import-export/history-pages.ts";
import type { ChunkReader } from "../../../mvcc/tables/history-chunk.ts";
import { readMetadata } from "../../../mvcc/tables/meta-table.ts";
import { compareRevisions } from "../../../mvcc/tables/row-codec.ts";
import type { ReadableTables } from "../../../storage/backend.ts";
import { tryToRead } from "../../state-transfer/history-exchange.ts";

/** Resolves to the first revision at which the databases hold different changes, if there is one. */
export async function findContradiction(
  own: ReadableTables,
  other: ReadableTables,
  slicer: TimeSlicer,
): Promise<number | undefined> {
  const { revision } = readMetadata(other);
  const [ours, theirs] = [readableChanges(own, revision), readableChanges(other, revision)];
  for (let [a, b] = [ours.next().value, theirs.next().value]; a && b; ) {
    const order = compareRevisions(a.main, a.sub, b.main, b.sub);
    if (order === 0 && !isSame(a, b)) return a.main;
    if (order <= 0) a = ours.next().value;
    if (order >= 0) b = theirs.next().value;
    if (slicer.isSliceOver) await slicer.rest();
  }
  return undefined;
}

/** Yields a cursor at each change up to `revision`, and steps over damage in growing strides. */
function* readableChanges(tables: ReadableTables, revision: number): Generator<ChunkReader, void> {
  const metadata = tryToRead(() => readMetadata(tables));
  if (!metadata) return;
  const pager = new HistoryPager(tables, metadata);
  let next = { main: 1, sub: 0 };
  for (let stride = 1; next.main <= Math.min(revision, metadata.revision); ) {
    const page = tryToRead(() => pager.read({ ...next, revision, compactRevision: -1 }));
    [next, stride] = page ? [page.next, 1] : [{ main: next.main + stride, sub: 0 }, 2 * stride];
    if (page) for (const change = changesOf(page); change.next(); ) yield change;
  }
}

function isSame(a: ChunkReader, b: ChunkReader): boolean {
  const ours = [a.keyValueStart, a.keyValueEnd] as const;
  return asBuffer(a.source).compare(b.source, b.keyValueStart, b.keyValueEnd, ...ours) === 0;
}
