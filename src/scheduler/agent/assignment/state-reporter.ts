// Writes the states of instances to the store, on the agent's lease. Changes within 250 ms are
// batched into one transaction. Each write is conditional on its order, so a finished order leaves
// no state behind.

import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import { keys } from "../../shared/model/keys.ts";
import { CommitFence, maxFencedSteps } from "../../shared/store/commit-fence.ts";
import type { Change, Condition, StoreDependencies } from "../../shared/store/store.ts";
import type { Assignment } from "./assignment.ts";

export interface StateReporterOptions {
  readonly agent: string;
  readonly lease: bigint;
}

const batchDelayMs = 250;
const retryMs = 1_000;
/** Each state needs one condition and one change. */
const statesPerCommit = Math.floor(maxFencedSteps / 2);

export class StateReporter {
  readonly #options: StateReporterOptions;
  readonly #fence: CommitFence;
  readonly #dependencies: StoreDependencies<"commit" | "readKeys">;
  /**
   * Assignments with unreported changes, by instance id. A transaction can write each key only
   * once.
   */
  readonly #changed = new Map<string, Assignment>();
  readonly #reported = new WeakMap<Assignment, string>();
  readonly #wakeup: AutoResetEvent;
  #isClosed = false;

  constructor(
    options: StateReporterOptions,
    dependencies: StoreDependencies<"commit" | "readKeys">,
  ) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#fence = new CommitFence(dependencies.store);
    this.#wakeup = new AutoResetEvent(dependencies.clock);
    void this.#run();
  }

  /** Queues the assignment's state to be reported. */
  enqueue(assignment: Assignment): void {
    this.#add(assignment);
    this.#wakeup.set();
  }

  /** Discards any pending report of a finished assignment. */
  forget(assignment: Assignment): void {
    if (this.#changed.get(assignment.id) === assignment) this.#changed.delete(assignment.id);
  }

  close(): void {
    this.#isClosed = true;
    this.#wakeup.set();
  }

  async #run(): Promise<void> {
    const { clock, log } = this.#dependencies;
    const pause = new AutoResetEvent(clock);
    let isFailing = false;
    while (!this.#isClosed) {
      if (this.#changed.size === 0) await this.#wakeup.wait();
      // The first change is sent immediately. Later changes accumulate during the pause.
      const batch = [...this.#changed.values()].slice(0, statesPerCommit);
      for (const { id } of batch) this.#changed.delete(id);
      try {
        await this.#report(batch);
        isFailing = false;
        await pause.wait(batchDelayMs);
      } catch (error) {
        // Log only once, because the failures continue as long as the cluster is unreachable.
        if (!isFailing) log.warn("cannot report instance states, retrying", { error });
        isFailing = true;
        for (const assignment of batch) this.#add(assignment);
        await pause.wait(retryMs);
      }
    }
  }

  /**
   * Queues an assignment. If the slot got a new order while a report was in flight, the newer order
   * wins.
   */
  #add(assignment: Assignment): void {
    const { id, createRevision } = assignment;
    const other = this.#changed.get(id);
    if (other === undefined || other.createRevision <= createRevision) {
      this.#changed.set(id, assignment);
    }
  }

  async #report(batch: readonly Assignment[]): Promise<void> {
    const updates = batch
      .map((assignment) => ({ assignment, value: JSON.stringify(assignment.state) }))
      .filter(({ assignment, value }) => this.#reported.get(assignment) !== value);
    if (updates.length === 0 || this.#isClosed) return;
    const { agent, lease } = this.#options;
    const conditions: Condition[] = [];
    const changes: Change[] = [];
    for (const { assignment, value } of updates) {
      const { worker, slot } = assignment.order;
      const { createRevision } = assignment;
      conditions.push({ key: keys.order(agent, worker, slot), createRevision });
      changes.push({ put: keys.state(agent, worker, slot), value, lease });
      // If the commit fails, the stored state is unknown.
      this.#reported.delete(assignment);
    }
    const { committed } = await this.#fence.commit(conditions, changes);
    if (committed)
      for (const { assignment, value } of updates) this.#reported.set(assignment, value);
    else if (updates.length > 1) {
      // One of the orders no longer exists. Report each state in its own transaction.
      for (const { assignment } of updates) await this.#report([assignment]);
    }
  }
}
