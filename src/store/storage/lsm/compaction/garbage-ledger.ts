// Keeps the totals from which compaction-picker.ts decides whether removing garbage is worth the
// copying. They are not stored, so a restart treats all existing garbage as new.

import type { TableName } from "../../backend.ts";
import { filesOf, garbageOf, type SortedRun, type Version } from "../format/version.ts";
import type { Tuning } from "../tuning.ts";
import { creditRatio, l0GarbageOf, type TableCompaction } from "./compaction-picker.ts";
import { baseOf } from "./headroom.ts";
import type { MergeOutput } from "./merge-runs.ts";

export class GarbageLedger {
  /** `PickerState` describes these four fields. */
  readonly wasted = new Map<TableName, number>();
  readonly due = new Set<TableName>();
  creditBytes: number;
  cleanRun: SortedRun | undefined;
  /** Garbage that has left L0 since the last series of deletes ended. */
  newBytes = 0;

  constructor(version: Version) {
    this.creditBytes = creditRatio * garbageOf(version.history);
  }

  onStarted({ table, isOldest, sparing }: TableCompaction): void {
    if (isOldest) this.wasted.delete(table);
    // A cleaning does only a part of the full compaction that is due.
    if (isOldest && !sparing) this.due.delete(table);
  }

  /** `version` must already contain the output. */
  onFinished(input: TableCompaction, output: MergeOutput, version: Version, tuning: Tuning): void {
    const { table, runs, sparing } = input;
    this.newBytes += l0GarbageOf(runs);
    if (table === "history") this.creditBytes += creditRatio * l0GarbageOf(runs);
    if (!sparing?.maxChosenBytes) return;
    const [before, after] = [filesOf(runs), filesOf(output.map((segments) => ({ segments })))];
    const isClean = baseOf(runs, tuning).every(({ file }) => after.has(file));
    const at = version.history.findIndex((run) => run.segments[0]?.file === output[0]?.[0]?.file);
    this.cleanRun = isClean ? version.history[at] : undefined;
    // Credit that found no use expires, or it would pay for a long burst of copying later. The
    // credit for newer runs, which this cleaning has not seen, remains.
    const unseen = version.history.slice(0, Math.max(0, at)).filter((run) => !run.isFresh);
    if (isClean) this.creditBytes = creditRatio * garbageOf(unseen);
    // Only a cleaning that a threshold has forced can begin in debt, and debts do not add up.
    else this.creditBytes = Math.max(0, this.creditBytes);
    for (const [file, bytes] of after) if (!before.has(file)) this.creditBytes -= bytes;
  }
}
