// Tells the store how the instances fare: what has changed within a quarter of a second goes into one transaction, on
// the agent's lease. Each state is bound to its order, so that none is left behind by one that is over.

import { AutoResetEvent } from "../../base/async/auto-reset-event.ts";
import type { Logger } from "../../base/log/logger.ts";
import type { Clock } from "../../io/time/clock.ts";
import { keys } from "../model/keys.ts";
import type { Change, Condition, Store } from "../store/store.ts";
import type { Assignment } from "./assignment.ts";

export interface StateReporterOptions {
  readonly agent: string;
  readonly lease: bigint;
}

export interface StateReporterDependencies {
  readonly store: Pick<Store, "commit">;
  readonly clock: Clock;
  readonly log: Logger;
}

const gatherMs = 250;
const retryMs = 1_000;
/** Each takes a condition and a change, of a hundred. */
const STATES_PER_COMMIT = 50;

export class StateReporter {
  readonly #options: StateReporterOptions;
  readonly #dependencies: StateReporterDependencies;
  /** By slot, since a transaction takes one state of each. */
  readonly #changed = new Map<string, Assignment>();
  readonly #reported = new WeakMap<Assignment, string>();
  readonly #wakeup: AutoResetEvent;
  #isClosed = false;

  constructor(options: StateReporterOptions, dependencies: StateReporterDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#wakeup = new AutoResetEvent(dependencies.clock);
    void this.#run();
  }

  /** The assignment's state is to be told. */
  note(assignment: Assignment): void {
    this.#add(assignment);
    this.#wakeup.set();
  }

  /** It is over: there is nothing to tell any more. */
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
      // The first change goes out at once; those that follow gather meanwhile.
      const batch = [...this.#changed.values()].slice(0, STATES_PER_COMMIT);
      for (const { id } of batch) this.#changed.delete(id);
      try {
        await this.#report(batch);
        isFailing = false;
        await pause.wait(gatherMs);
      } catch (error) {
        // Once: it may go on for as long as the cluster is away.
        if (!isFailing) log.warn("cannot tell how workers fare, trying again", { error });
        isFailing = true;
        for (const assignment of batch) this.#add(assignment);
        await pause.wait(retryMs);
      }
    }
  }

  /** The slot may have been given away and come back while news were on their way: the later order counts. */
  #add(assignment: Assignment): void {
    const { id, createRevision } = assignment;
    const other = this.#changed.get(id);
    if (other === undefined || other.createRevision <= createRevision) {
      this.#changed.set(id, assignment);
    }
  }

  async #report(batch: readonly Assignment[]): Promise<void> {
    const news = batch
      .map((assignment) => ({ assignment, value: JSON.stringify(assignment.state) }))
      .filter(({ assignment, value }) => this.#reported.get(assignment) !== value);
    if (news.length === 0 || this.#isClosed) return;
    const { agent, lease } = this.#options;
    const conditions: Condition[] = [];
    const changes: Change[] = [];
    for (const { assignment, value } of news) {
      const { worker, slot } = assignment.order;
      const { createRevision } = assignment;
      conditions.push({ key: keys.order(agent, worker, slot), createRevision });
      changes.push({ put: keys.state(agent, worker, slot), value, lease });
    }
    const { committed } = await this.#dependencies.store.commit(conditions, changes);
    if (committed) for (const { assignment, value } of news) this.#reported.set(assignment, value);
    else if (news.length > 1) {
      // One of the orders is over: the others are told one by one.
      for (const { assignment } of news) await this.#report([assignment]);
    }
  }
}
