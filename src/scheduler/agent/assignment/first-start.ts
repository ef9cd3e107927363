// Keeps a scheduled run from starting twice, which could send its mails or charge its customers twice.
//
// The agent marks the run's claim before it starts the first process. A run whose claim has the mark
// fails if a reboot or a partition has interrupted it. If its agent is lost, the planner stores that
// failure (`releaseLost` in plan/replica-set.ts). A run without the mark has certainly not begun,
// so it moves to another agent like any job.

import { keys } from "../../shared/model/keys.ts";
import { claimRecordSchema, type OrderRecord } from "../../shared/model/records.ts";
import { recordOf } from "../../shared/store/record.ts";
import { putJson, type Store } from "../../shared/store/store.ts";

export class FirstStart {
  /** True while a mark of this assignment may have been committed without a response. */
  #isInDoubt = false;

  /** Resolves to the reason for which the order must not start, or to undefined if it may start once. */
  async admit({ worker, slot, spec }: OrderRecord, createRevision: number, store: Store) {
    if (!spec.schedule || spec.whenCutOff === "run-on") return undefined;
    const key = keys.claim(worker, slot);
    const [entry] = (await store.readKeys([key])).entries;
    const claim = entry && recordOf(claimRecordSchema, entry);
    if (claim?.isStarted && !this.#isInDoubt) return "was interrupted, and is not started again";
    this.#isInDoubt = true;
    await store.commit([{ key, createRevision }], [putJson(key, { ...claim, isStarted: true })]);
    this.#isInDoubt = false;
    return undefined;
  }
}
