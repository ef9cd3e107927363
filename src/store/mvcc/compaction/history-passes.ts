// The mark-and-sweep passes of an MVCC compaction over the `history` table. Every change records
// the version that it replaced, so the changes in the compacted revisions identify all garbage
// without an index or a lookup per live key. The garbage is marked first and then swept in revision
// order.
//
// Invariant: a change is never removed before the version that it replaced. A pass that starts
// again after a restart therefore finds all remaining garbage.

import { copyRange } from "../../../base/bytes.ts";
import type { Backend } from "../../storage/backend.ts";
import { HistoryHasher } from "../hash/history-hasher.ts";
import { prefetchedValues } from "../state/prefetcher.ts";
import type { StoreState } from "../state/store-state.ts";
import { concatDigests, type Digest, type DigestPage } from "../tables/chunk-digests.ts";
import { byRevision, GarbageList } from "../tables/garbage-list.ts";
import { ChunkReader, maxChunkBytes } from "../tables/history-chunk.ts";
import { chunkKeyOf, walkChunks } from "../tables/history-table.ts";
import { isWorthPacking, packChunk, unpackChunk } from "../tables/packed-chunk.ts";
import { type Location, revisionKey } from "../tables/row-codec.ts";
import { versionAt } from "../tables/versions-table.ts";
import type { DigestWriter } from "./digest-writer.ts";
import type { RemovalBatcher, Work } from "./removal-batcher.ts";

export interface CompactedSpan {
  readonly revision: number;
  /** Revision of the previous compaction, or -1 if there was none. */
  readonly previous: number;
}

/** The fixed cost of a change, in the unit of `weightOf`. */
const changeCostBytes = 128;
/**
 * Multiplied by `stepKeys`, the number of versions marked before a sweep. With the default step,
 * that is two million versions in about 16 MB.
 */
const marksPerStepKey = 4096;

export class HistoryPasses {
  /**
   * Whether an earlier compaction has left a tombstone, which only imported data can contain. HashKV
   * omits it, so the digests would give a wrong result.
   */
  hasStrayTombstone = false;
  readonly #state: StoreState;
  readonly #backend: Backend;
  readonly #span: CompactedSpan;
  readonly #removal: RemovalBatcher;
  readonly #digests: DigestWriter | undefined;
  readonly #chunk = new ChunkReader();
  readonly #plain = Buffer.allocUnsafe(maxChunkBytes);
  readonly #chunkHasher = new HistoryHasher();
  readonly #spanHasher = new HistoryHasher();
  #garbage = new GarbageList();
  /** How many of the last group of chunks the sweep had to read, which predicts the next group. */
  #reads = 0;

  /** Without `digests`, the passes hash nothing. */
  constructor(
    state: StoreState,
    span: CompactedSpan,
    removal: RemovalBatcher,
    digests: DigestWriter | undefined,
  ) {
    this.#state = state;
    this.#backend = state.backend;
    this.#span = span;
    this.#removal = removal;
    this.#digests = digests;
  }

  /**
   * Removes the garbage and commits. Returns the digest of the changes since the previous compaction,
   * before any were removed. With `isRebuilding`, it also digests all earlier chunks.
   */
  *drop(isRebuilding: boolean): Work<Digest> {
    const { revision, previous } = this.#span;
    const removal = this.#removal;
    let start = isRebuilding ? undefined : chunkKeyOf(this.#backend, previous);
    do {
      const first = start;
      start = undefined;
      const visit = (chunk: ChunkReader, _: Buffer, storedBytes: number) => {
        if (removal.charge(0, this.#mark(chunk, storedBytes, isRebuilding)))
          start = revisionKey(chunk.chunkMain, chunk.chunkSub + 1);
        return start === undefined;
      };
      walkChunks(this.#backend, first, revision, visit, this.#plain);
      yield removal.isFull ? removal.take() : undefined;
      // The sweep removes only changes that the walk has already passed.
      if (!start || this.#garbage.count >= this.#state.stepKeys * marksPerStepKey)
        yield* this.#sweep();
    } while (start);
    return this.#spanHasher.take();
  }

  /** Marks the garbage that a chunk's changes identify, and hashes them. Returns the cost of doing so. */
  #mark(chunk: ChunkReader, storedBytes: number, isRebuilding: boolean): number {
    const { revision, previous } = this.#span;
    const hasher = this.#digests && this.#chunkHasher;
    let earlier: Digest | undefined;
    let changes = 0;
    for (; chunk.next() && chunk.main <= revision; changes++) {
      if (chunk.main > previous) {
        earlier ??= hasher?.take();
        if (chunk.replaces) this.#garbage.add(chunk.replaced() as Location);
      }
      if (chunk.isTombstone && chunk.main < previous) this.hasStrayTombstone = true;
      else if (chunk.isTombstone && chunk.main < revision)
        this.#garbage.add(versionAt(chunk, true));
      hasher?.addCurrent(chunk);
    }
    let digest = this.#chunkHasher.take();
    if (earlier) {
      this.#spanHasher.addDigest(digest);
      digest = concatDigests(earlier, digest);
    }
    if (chunk.main <= revision && (isRebuilding || chunk.main > previous))
      this.#digests?.add(chunk, digest, { storedBytes, changes });
    return weightOf(chunk.source.length, changes);
  }

  *#sweep(): Work {
    const removal = this.#removal;
    const garbage = this.#garbage;
    this.#garbage = new GarbageList();
    if (this.#digests) yield* this.#digests.commit();
    let chunks: (readonly Location[])[] = [];
    for (const dead of garbage.byChunk()) {
      if (chunks.push(dead) < prefetchedValues) continue;
      yield* this.#rewriteAll(chunks);
      chunks = [];
    }
    yield* this.#rewriteAll(chunks);
    if (this.#digests) yield* this.#digests.commit();
    else yield removal.take();
  }

  *#rewriteAll(chunks: readonly (readonly Location[])[]): Work {
    const { prefetcher } = this.#state;
    const removal = this.#removal;
    if (prefetcher.isCold && this.#reads > prefetchedValues / 4) {
      // The walk has just read the later chunks, but the earlier ones lie all over the database.
      const earlier = chunks
        .map((dead) => dead[0] as Location)
        .filter(({ main }) => main <= this.#span.previous);
      yield* prefetcher.wait(prefetcher.loadValues(earlier));
    }
    this.#reads = 0;
    for (const dead of chunks) {
      const page = this.#digests?.pageOf(dead[0] as Location);
      const cost = page && this.#deleteUnread(dead, page) ? 0 : this.#rewrite(dead, page);
      if (removal.charge(dead.length, cost)) yield;
      if (removal.isFull) yield removal.take();
    }
  }

  /**
   * Deletes a chunk if all of its changes are dead, and returns whether it did. Counting them suffices,
   * because only a resumed compaction finds versions already gone, and it has no digests.
   */
  #deleteUnread(dead: readonly Location[], page: DigestPage): boolean {
    const first = dead[0] as Location;
    const size = page.sizeOf(first);
    if (size?.changes !== dead.length) return false;
    this.#removal.batch.delete(
      "history",
      revisionKey(first.chunkMain, first.chunkSub),
      size.storedBytes,
    );
    this.#removal.dropped += dead.length;
    page.replace(first, { crc: 0, bytes: 0 });
    return true;
  }

  /**
   * Rewrites a chunk without the given versions, ignoring any that are already gone. Returns the
   * cost of doing so.
   */
  #rewrite(dead: readonly Location[], page: DigestPage | undefined): number {
    this.#reads++;
    const { chunkMain, chunkSub } = dead[0] as Location;
    const key = revisionKey(chunkMain, chunkSub);
    const stored = this.#backend.view("history", key);
    if (!stored) return 0;
    const bytes = unpackChunk(stored, chunkMain, this.#plain);
    const chunk = this.#chunk.reset(bytes, 0, bytes.length, chunkMain, chunkSub);
    let [next, changes, kept, keptBytes] = [0, 0, 0, 0];
    for (; chunk.next(); changes++) {
      while (next < dead.length - 1 && byRevision(dead[next] as Location, chunk) < 0) next++;
      if (byRevision(dead[next] as Location, chunk) === 0) {
        this.#removal.dropped++;
        continue;
      }
      if (page) this.#chunkHasher.addCurrent(chunk);
      // The kept changes fit in `#plain`, because an oversized chunk has only one change, the dead
      // one. Bytes only move toward the front, so copying in place is safe.
      keptBytes = copyRange(bytes, chunk.entryStart, chunk.keyValueEnd, this.#plain, keptBytes);
      kept++;
    }
    const { batch } = this.#removal;
    let storedBytes = stored.length;
    if (kept === 0) batch.delete("history", key, stored.length);
    else if (keptBytes < bytes.length) {
      const left = this.#plain.subarray(0, keptBytes);
      const packs = bytes !== stored && isWorthPacking(keptBytes, kept);
      const row = packs ? packChunk(left, chunkMain) : left;
      batch.put("history", key, row === left ? Buffer.from(left) : row, stored.length);
      storedBytes = row.length;
    }
    page?.replace(dead[0] as Location, this.#chunkHasher.take(), { storedBytes, changes: kept });
    return weightOf(bytes.length, changes);
  }
}

/**
 * Returns the cost of processing a chunk, in bytes of small changes. A value of a few kilobytes
 * costs far less than the same number of bytes in small changes.
 */
function weightOf(chunkBytes: number, changes: number): number {
  return Math.min(chunkBytes, changes * changeCostBytes + chunkBytes / 8);
}
