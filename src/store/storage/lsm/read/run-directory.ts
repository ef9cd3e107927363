// Finds the SSTables of a table whose key ranges contain a key. All of their bounds are copied into
// one buffer, because following the objects of a version costs several CPU cache misses for each
// comparison.

import { compareRanges } from "../../../../base/bytes.ts";
import type { SortedRun } from "../format/version.ts";
import type { OpenFiles } from "./open-files.ts";
import type { SSTableFilter } from "./sstable-filter.ts";

export class RunDirectory {
  /** The filters of all SSTables, run after run. */
  readonly #filters: SSTableFilter[];
  /** For each run, the index in `#filters` after its last SSTable. */
  readonly #runEnds: number[] = [];
  /** The first key of SSTable i starts at `#offsets[2 * i]`, and its last key follows. */
  readonly #bounds: Buffer;
  readonly #offsets = [0];

  constructor(runs: readonly SortedRun[], files: OpenFiles) {
    const sstables = runs.flatMap(({ segments }) => segments);
    const keys = sstables.flatMap(({ firstKey, lastKey }) => [firstKey, lastKey]);
    this.#filters = sstables.map((sstable) => files.filterOf(sstable));
    this.#bounds = Buffer.concat(keys);
    for (const key of keys) this.#offsets.push((this.#offsets.at(-1) as number) + key.length);
    for (const run of runs) this.#runEnds.push((this.#runEnds.at(-1) ?? 0) + run.segments.length);
  }

  /** Fills `found` with the filters of these SSTables, newest first, and returns their number. */
  find(key: Uint8Array, found: SSTableFilter[]): number {
    const runEnds = this.#runEnds;
    let count = 0;
    for (let run = 0, low = 0; run < runEnds.length; run++) {
      const end = runEnds[run] as number;
      for (let high = end; low < high; ) {
        const middle = (low + high) >>> 1;
        if (this.#compare(2 * middle + 1, key) < 0) low = middle + 1;
        else high = middle;
      }
      if (low < end && this.#compare(2 * low, key) <= 0)
        found[count++] = this.#filters[low] as SSTableFilter;
      low = end;
    }
    return count;
  }

  #compare(bound: number, key: Uint8Array): number {
    const start = this.#offsets[bound] as number;
    const end = this.#offsets[bound + 1] as number;
    return compareRanges(this.#bounds, start, end, key, 0, key.length);
  }
}
