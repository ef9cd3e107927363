// All orders of this agent, each as an Assignment: kept in step with what the store says.

import { AutoResetEvent } from "../../base/async/auto-reset-event.ts";
import type { Logger } from "../../base/log/logger.ts";
import { keys } from "../model/keys.ts";
import { type OrderRecord, orderRecordSchema, type StateRecord } from "../model/records.ts";
import { parseKnownPart, recordOf } from "../store/record.ts";
import type { Entry, KeyChange } from "../store/store.ts";
import { Assignment, type AssignmentDependencies, type AssignmentOptions } from "./assignment.ts";

export interface AssignmentsOptions extends Pick<AssignmentOptions, "agent" | "endpoints"> {
  /** Who all workers run as, whatever their specification says. */
  readonly workersAs?: string | undefined;
}

/** Who waits for workers to end wants to know for whom. */
const tellAfterMs = 30_000;

type Which = (assignment: Assignment) => boolean;

/** Which are held, and by when they are dead. */
interface Hold {
  readonly killAtMs: number;
  readonly which: Which;
}

export interface AssignmentsDependencies extends AssignmentDependencies {
  /** Nothing of it is left here, and the store knows. */
  readonly onOver: (assignment: Assignment) => void;
}

export class Assignments {
  readonly #options: AssignmentsOptions;
  readonly #dependencies: AssignmentsDependencies;
  readonly #log: Logger;
  readonly #byKey = new Map<string, Assignment>();
  /** Create revisions of orders that are finished and whose deletion has not been seen yet, by key. */
  readonly #finished = new Map<string, number>();
  readonly #wakeup: AutoResetEvent;
  #hold: Hold | undefined;

  constructor(options: AssignmentsOptions, dependencies: AssignmentsDependencies) {
    this.#options = options;
    this.#log = dependencies.log;
    this.#wakeup = new AutoResetEvent(dependencies.clock);
    this.#dependencies = {
      ...dependencies,
      onChange: (assignment, before) => {
        dependencies.onChange(assignment, before);
        this.#wakeup.set();
      },
    };
  }

  get all(): Assignment[] {
    return [...this.#byKey.values()];
  }

  /** Reads what they use; the states of those that have a process. */
  async sample(): Promise<StateRecord[]> {
    await Promise.all(this.all.map((assignment) => assignment.sample()));
    return this.all.map(({ state }) => state).filter(({ pid }) => pid !== undefined);
  }

  apply(changes: readonly KeyChange[]): void {
    for (const { type, entry } of changes) {
      if (type === "put") {
        this.#put(entry);
      } else {
        this.#finished.delete(entry.key);
        this.#byKey.get(entry.key)?.drop();
      }
    }
  }

  /** What is not among `orders` is dropped; the others go on, or begin. */
  reconcile(orders: ReadonlyMap<string, Entry>): void {
    for (const [key, assignment] of this.#byKey) if (!orders.has(key)) assignment.drop();
    for (const key of this.#finished.keys()) if (!orders.has(key)) this.#finished.delete(key);
    for (const entry of orders.values()) this.#put(entry);
  }

  /** No processes of those, nor of orders to come, until `release`: all are dead by `killAtMs`. */
  hold(killAtMs: number, which: Which = () => true): void {
    this.#hold = { killAtMs, which };
    for (const assignment of this.all) if (which(assignment)) assignment.hold(killAtMs);
  }

  /** Orders are followed again from now on: those that stood meanwhile when they are reconciled. */
  release(): void {
    this.#hold = undefined;
  }

  /** Resolves when no process is left of those. */
  async untilQuiet(which: Which = () => true): Promise<void> {
    const { clock } = this.#dependencies;
    let tellAtMs = clock.now() + tellAfterMs;
    for (;;) {
      const left = this.all.filter((assignment) => which(assignment) && !assignment.isQuiet);
      if (left.length === 0) return;
      if (clock.now() >= tellAtMs) {
        const some = left.slice(0, 5).map(({ id }) => id);
        this.#log.warn(`${left.length} have not ended yet: ${some.join(", ")}`);
        tellAtMs = clock.now() + tellAfterMs;
      }
      await this.#wakeup.wait(1_000);
    }
  }

  #put(entry: Entry): void {
    // What is read again while news are slow may be over already: it would run a second time.
    if (this.#finished.get(entry.key) === entry.createRevision) return;
    const { agent, endpoints, workersAs } = this.#options;
    // An agent that is not as new as the planner follows what it knows: the slot would be taken, and nothing run there.
    const found = recordOf(orderRecordSchema, entry) ?? parseKnownPart(orderRecordSchema, entry);
    const order = found && workersAs ? runAs(workersAs, found) : found;
    // Of another slot it would have that one's folder, and end what runs there.
    if (order === undefined || keys.order(agent, order.worker, order.slot) !== entry.key) {
      this.#log.error(
        `cannot read the order ${entry.key}: is it of a newer version than this agent?`,
      );
      return;
    }
    const before = this.#byKey.get(entry.key);
    if (before?.createRevision === entry.createRevision) {
      before.follow(order);
      return this.#holdBack(before);
    }
    before?.drop();
    const { createRevision } = entry;
    const assignment = new Assignment(
      { agent, endpoints, order, createRevision, after: before?.over },
      this.#dependencies,
    );
    this.#byKey.set(entry.key, assignment);
    this.#holdBack(assignment);
    void assignment.over.then(() => {
      if (this.#byKey.get(entry.key) === assignment) {
        this.#byKey.delete(entry.key);
        if (assignment.isFinished) this.#finished.set(entry.key, createRevision);
      }
      this.#dependencies.onOver(assignment);
      this.#wakeup.set();
    });
  }

  #holdBack(assignment: Assignment): void {
    if (this.#hold?.which(assignment)) assignment.hold(this.#hold.killAtMs);
  }
}

function runAs(user: string, order: OrderRecord): OrderRecord {
  return { ...order, spec: { ...order.spec, user } };
}
