// A compaction's passes over history. Every change says which version it replaced, so the changes of the revisions
// compacted name the garbage: no index and no look-up per live key. It is marked first, then swept from front to back.
// Invariant: a change goes no sooner than the version that it names, so after a restart all that is left is found again.

import type { Steps } from "../../../base/async/steps.ts";
import { copyRange } from "../../../base/bytes.ts";
import type { Backend } from "../../storage/backend.ts";
import { chunkKeyOf, walkChunks } from "../history.ts";
import { HistoryHasher } from "../history-hash.ts";
import { ChunkReader, maxChunkBytes } from "../tables/history-chunk.ts";
import { isWorthPacking, packChunk, unpackChunk } from "../tables/packed-chunk.ts";
import { type Location, revisionKey } from "../tables/row-codec.ts";
import { byRevision, Garbage } from "./garbage-list.ts";
import { bytesPerStep, type Removal, type Work } from "./removal-batcher.ts";

export interface CompactedSpan {
  readonly revision: number;
  /** That of the compaction before; -1 when there was none. */
  readonly previous: number;
}

/** old: versions from before the last compaction; young: the rest, and tombstones. */
type Age = "old" | "young" | "all";

export class HistoryPasses {
  readonly #backend: Backend;
  readonly #span: CompactedSpan;
  readonly #removal: Removal;
  readonly #maxMarks: number;
  readonly #chunk = new ChunkReader();
  readonly #plain = Buffer.allocUnsafe(maxChunkBytes);

  /** When `maxMarks` versions are marked, they are swept before more are looked for. */
  constructor(backend: Backend, span: CompactedSpan, removal: Removal, maxMarks: number) {
    this.#backend = backend;
    this.#span = span;
    this.#removal = removal;
    this.#maxMarks = maxMarks;
  }

  /**
   * The last of it stays in the batch, which must be committed before history is read again. `onHash` gets the hash of
   * all history as it was before: one walk does for both, since only what the walk has passed is swept.
   */
  *drop(age: Age, onHash?: (hash: number) => void): Work {
    const { revision, previous } = this.#span;
    if (age === "old" && previous < 0) return;
    let garbage = new Garbage();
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
      garbage = new Garbage();
    }
    if (hasher) onHash(hasher.finish());
    yield* this.#sweep(garbage);
  }

  /** The changes from the chunk `start` up to the compaction's revision. */
  *#walk(start: Buffer | undefined, visit: (change: ChunkReader) => void): Steps {
    const { revision } = this.#span;
    for (;;) {
      let bytes = 0;
      const visitChunk = (chunk: ChunkReader) => {
        while (chunk.next() && chunk.main <= revision) visit(chunk);
        bytes += weightOf(chunk.source.length);
        if (bytes < bytesPerStep) return true;
        start = revisionKey(chunk.chunkMain, chunk.chunkSub + 1);
        return false;
      };
      walkChunks(this.#backend, start, revision, visitChunk, this.#plain);
      if (bytes < bytesPerStep) return;
      yield;
    }
  }

  *#sweep(garbage: Garbage): Work {
    const removal = this.#removal;
    for (const dead of garbage.byChunk()) {
      if (removal.spend(dead.length, weightOf(this.#rewrite(dead)))) yield;
      if (removal.isFull) yield removal.take();
    }
  }

  /** Takes versions out of their chunk, as far as they are still there. Returns the bytes that it has read. */
  #rewrite(dead: readonly Location[]): number {
    const { chunkMain, chunkSub } = dead[0] as Location;
    const key = revisionKey(chunkMain, chunkSub);
    const stored = this.#backend.view("history", key);
    if (!stored) return 0;
    const bytes = unpackChunk(stored, chunkMain, this.#plain);
    const chunk = this.#chunk.reset(bytes, 0, bytes.length, chunkMain, chunkSub);
    let [next, kept, keptBytes] = [0, 0, 0];
    while (chunk.next()) {
      while (next < dead.length - 1 && byRevision(dead[next] as Location, chunk) < 0) next++;
      if (byRevision(dead[next] as Location, chunk) === 0) {
        this.#removal.dropped++;
        continue;
      }
      // It fits: a longer chunk has one change, the dead one. And it only ever moves down, so this may be in place.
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
    return bytes.length;
  }
}

/** The bytes of one large value cost far less than as many of small changes. */
function weightOf(chunkBytes: number): number {
  return chunkBytes <= maxChunkBytes ? chunkBytes : chunkBytes / 8;
}
