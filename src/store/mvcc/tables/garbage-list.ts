// Collects the locations of the versions that an MVCC compaction will remove. They are discovered
// in the order in which they were replaced, but are needed in revision order, so that each chunk is
// rewritten only once.
//
// They are stored as sorted runs of varints, about 6 bytes each. With an object per version,
// garbage collection would cause the longest pauses of a compaction.

import { mergeSorted } from "../../../base/collections/merge-sorted.ts";
import { writeVarint } from "../../../base/encoding/varint.ts";
import {
  compareRevisions,
  type Location,
  type Revision,
  RowArena,
  RowReader,
} from "./row-codec.ts";

/** Locations per run. This many can be sorted in a fraction of a millisecond. */
const runLength = 1024;
const maxLocationBytes = 8 + 5 + 8 + 5;

export class GarbageList {
  count = 0;
  readonly #arena = new RowArena();
  readonly #runs: Buffer[] = [];
  #unsorted: Location[] = [];

  add(location: Location): void {
    this.count++;
    if (this.#unsorted.push(location) === runLength) this.#endRun();
  }

  /** Yields all locations in revision order. Nothing may be added afterwards. */
  inOrder(): Generator<Location, undefined> {
    this.#endRun();
    return mergeSorted(this.#runs.map(readRun), byRevision);
  }

  /** Yields the locations grouped by chunk, in revision order. */
  *byChunk(): Generator<readonly Location[], undefined> {
    let dead: Location[] = [];
    for (const location of this.inOrder()) {
      const first = dead[0] ?? location;
      if (first.chunkMain !== location.chunkMain || first.chunkSub !== location.chunkSub) {
        yield dead;
        dead = [];
      }
      dead.push(location);
    }
    if (dead.length > 0) yield dead;
  }

  #endRun(): void {
    const block = this.#arena.reserve(this.#unsorted.length * maxLocationBytes);
    let at = this.#arena.offset;
    let mainBefore = 0;
    for (const { main, sub, chunkMain, chunkSub } of this.#unsorted.sort(byRevision)) {
      at = writeVarint(block, at, main - mainBefore);
      at = writeVarint(block, at, sub);
      at = writeVarint(block, at, main - chunkMain);
      at = writeVarint(block, at, chunkSub);
      mainBefore = main;
    }
    this.#runs.push(this.#arena.take(at));
    this.#unsorted = [];
  }
}

function* readRun(run: Buffer): Generator<Location> {
  const reader = new RowReader(run);
  for (let main = 0; reader.at < reader.end; ) {
    main += reader.number();
    const sub = reader.number();
    yield { main, sub, chunkMain: main - reader.number(), chunkSub: reader.number() };
  }
}

export function byRevision(a: Revision, b: Revision): number {
  return compareRevisions(a.main, a.sub, b.main, b.sub);
}
