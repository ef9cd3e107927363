// The mark-and-sweep passes of an MVCC compaction over the `history` table. Every change records
// the version that it replaced, so the changes in the compacted revisions identify all garbage
// without an index or a lookup per live key. The garbage is marked first and then swept in revision
// order.
//
// Invariant: a change is never removed before the version that it replaced. A pass that starts
// again after a restart therefore finds all remaining garbage.

import type { Steps } from "../../../base/async/steps.ts";
import { copyRange } from "../../../base/bytes.ts";
import type { Backend } from "../../storage/backend.ts";
import { HistoryHasher } from "../history-hash.ts";
import { ChunkReader, maxChunkBytes } from "../tables/history-chunk.ts";
import { chunkKeyOf, walkChunks } from "../tables/history-table.ts";
import { isWorthPacking, packChunk, unpackChunk } from "../tables/packed-chunk.ts";
import { type Location, revisionKey } from "../tables/row-codec.ts";
import { byRevision, GarbageList } from "./garbage-list.ts";
import { bytesPerStep, type RemovalBatcher, type Work } from "./removal-batcher.ts";

export interface CompactedSpan {
  readonly revision: number;
  /** Revision of the previous compaction, or -1 if there was none. */
  readonly previous: number;
}

/**
 * Selects the garbage to drop. "old" is the versions up to the previous compaction's revision.
 * "young" is the later versions and the tombstones.
 */
type Age = "old" | "young" | "all";

/** The fixed cost of a change, in the unit of `weightOf`. */
const changeCostBytes = 128;

export class HistoryPasses {
  readonly #backend: Backend;
  readonly #span: CompactedSpan;
  readonly #removal: RemovalBatcher;
  readonly #maxMarks: number;
  readonly #chunk = new ChunkReader();
  readonly #plain = Buffer.allocUnsafe(maxChunkBytes);

  /**
   * `maxMarks` bounds memory: once that many versions are marked, they are swept before marking
   * continues.
   */
  constructor(backend: Backend, span: CompactedSpan, removal: RemovalBatcher, maxMarks: number) {
    this.#backend = backend;
    this.#span = span;
    this.#removal = removal;
    this.#maxMarks = maxMarks;
  }

  /**
   * Removes the garbage of the given age. The last removals stay in the batcher, and the caller
   * must commit them before history is read again.
   *
   * `onHash` receives the hash of the history as it was before this pass. One walk serves both
   * purposes, because the sweep removes only changes that the walk has already passed.
   */
  *drop(age: Age, onHash?: (hash: number) => void): Work {
    const { revision, previous } = this.#span;
    if (age === "old" && previous < 0) return;
    let garbage = new GarbageList();
    const hasher = onHash && new HistoryHasher();
    const mark = (change: ChunkReader) => {
      const { main, sub, chunkMain, chunkSub, isTombstone } = change;
      if (hasher && !(isTombstone && main === previous)) {
        const { source, keyValueStart, keyValueEnd } = change;
        hasher.add(main, sub, isTombstone, source as Buffer, keyValueStart, keyValueEnd);
      }
      const replaced = main > previous ? change.replaced() : undefined;
      if (replaced && age !== (replaced.main <= previous ? "young" : "old")) garbage.add(replaced);
      const isDead = isTombstone && main >= previous && main < revision;
      if (isDead && age !== "old") garbage.add({ main, sub, chunkMain, chunkSub });
    };
    for (const _ of this.#walk(hasher ? undefined : chunkKeyOf(this.#backend, previous), mark)) {
      yield;
      if (garbage.count < this.#maxMarks) continue;
      yield* this.#sweep(garbage);
      yield this.#removal.take();
      garbage = new GarbageList();
    }
    if (hasher) onHash(hasher.finish());
    yield* this.#sweep(garbage);
  }

  /** Visits the changes from the chunk with key `start` up to the compaction's revision. */
  *#walk(start: Buffer | undefined, visit: (change: ChunkReader) => void): Steps {
    const { revision } = this.#span;
    for (;;) {
      let bytes = 0;
      const visitChunk = (chunk: ChunkReader) => {
        let changes = 0;
        for (; chunk.next() && chunk.main <= revision; changes++) visit(chunk);
        bytes += weightOf(chunk.source.length, changes);
        if (bytes < bytesPerStep) return true;
        start = revisionKey(chunk.chunkMain, chunk.chunkSub + 1);
        return false;
      };
      walkChunks(this.#backend, start, revision, visitChunk, this.#plain);
      if (bytes < bytesPerStep) return;
      yield;
    }
  }

  *#sweep(garbage: GarbageList): Work {
    const removal = this.#removal;
    for (const dead of garbage.byChunk()) {
      if (removal.charge(dead.length, this.#rewrite(dead))) yield;
      if (removal.isFull) yield removal.take();
    }
  }

  /**
   * Rewrites a chunk without the given versions, ignoring any that are already gone. Returns the
   * cost of doing so.
   */
  #rewrite(dead: readonly Location[]): number {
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
      // The kept changes fit in `#plain`, because an oversized chunk has only one change, the dead
      // one. Bytes only move toward the front, so copying in place is safe.
      keptBytes = copyRange(bytes, chunk.entryStart, chunk.keyValueEnd, this.#plain, keptBytes);
      kept++;
    }
    const { batch } = this.#removal;
    if (kept === 0) batch.delete("history", key, stored.length);
    else if (keptBytes < bytes.length) {
      const left = this.#plain.subarray(0, keptBytes);
      const packs = bytes !== stored && isWorthPacking(keptBytes, kept);
      const row = packs ? packChunk(left, chunkMain) : left;
      batch.put("history", key, row === left ? Buffer.from(left) : row, stored.length);
    }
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
