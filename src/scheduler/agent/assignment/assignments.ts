// Keeps one Assignment for each of this agent's orders, in sync with the store.

import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import type { Logger } from "../../../base/log/logger.ts";
import { appUserName } from "../../../io/process/app-users.ts";
import { DependencyGraph } from "../../shared/model/dependency-graph.ts";
import { keys } from "../../shared/model/keys.ts";
import { appOf } from "../../shared/model/names.ts";
import {
  type OrderRecord,
  orderRecordSchema,
  type StateRecord,
} from "../../shared/model/records.ts";
import { parseKnownPart, recordOf } from "../../shared/store/record.ts";
import type { Entry, KeyChange } from "../../shared/store/store.ts";
import { Assignment, type AssignmentDependencies, type AssignmentOptions } from "./assignment.ts";

export interface AssignmentsOptions extends Pick<AssignmentOptions, "agent" | "endpoints"> {
  /** OS user that all workers run as, regardless of their specification. */
  readonly workersAs?: string | undefined;
  readonly isolatesApps?: boolean | undefined;
}

/** Interval between warnings that list the instances that have not stopped yet. */
const warnIntervalMs = 30_000;

type Selector = (assignment: Assignment) => boolean;

/** Selects the assignments that are held, and the deadline by which they must be dead. */
interface Hold {
  readonly killAtMs: number;
  readonly selects: Selector;
}

export interface AssignmentsDependencies extends AssignmentDependencies {
  /** Called when an assignment has finished. */
  readonly onFinished: (assignment: Assignment) => void;
}

export class Assignments {
  readonly #options: AssignmentsOptions;
  readonly #dependencies: AssignmentsDependencies;
  readonly #log: Logger;
  readonly #byKey = new Map<string, Assignment>();
  /** Create revisions of finished orders whose deletion the watch has not delivered yet, by key. */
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

  find(worker: string, slot: string): Assignment | undefined {
    return this.#byKey.get(keys.order(this.#options.agent, worker, slot));
  }

  /** Samples resource usage, and returns the states of the instances that have a process. */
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

  /** Drops the assignments that are not in `orders`, and starts or resumes the others. */
  reconcile(orders: ReadonlyMap<string, Entry>): void {
    for (const [key, assignment] of this.#byKey) if (!orders.has(key)) assignment.drop();
    for (const key of this.#finished.keys()) if (!orders.has(key)) this.#finished.delete(key);
    for (const entry of orders.values()) this.#put(entry);
  }

  /**
   * Stops the selected assignments by `killAtMs`. Matching orders that arrive later are held too,
   * until `release` is called.
   */
  hold(killAtMs: number, selects: Selector = () => true): void {
    this.#hold = { killAtMs, selects };
    for (const assignment of this.all) if (selects(assignment)) assignment.hold(killAtMs);
  }

  /**
   * Holds all assignments, each after the local workers that depend on it have stopped. Resolves
   * when none has a live process.
   */
  async stopInOrder(): Promise<void> {
    const graph = new DependencyGraph(this.all.map(({ order }) => order.spec));
    const waiting = new Set(this.all.filter(({ order }) => order.spec.kind === "service"));
    const release = () => {
      const living = new Set(this.all.flatMap((it) => (it.isStopped ? [] : it.order.worker)));
      const isLiving = (worker: string) => living.has(worker);
      return [...waiting].filter(
        (it) => !graph.findDependent(it.order.worker, isLiving) && waiting.delete(it),
      );
    };
    release();
    this.hold(Number.POSITIVE_INFINITY, (assignment) => !waiting.has(assignment));
    await this.untilStopped(
      () => true,
      () => {
        for (const assignment of release()) {
          // If the agent is cut off meanwhile, that hold's deadline applies.
          const hold = this.#hold?.selects(assignment) ? this.#hold : undefined;
          assignment.hold(hold?.killAtMs ?? Number.POSITIVE_INFINITY);
        }
      },
    );
  }

  /** Ends the hold. New orders run immediately, and held orders resume at the next `reconcile`. */
  release(): void {
    this.#hold = undefined;
  }

  /** Resolves when none of the selected assignments has a live process. */
  async untilStopped(selects: Selector, onWakeup?: () => void): Promise<void> {
    const { clock } = this.#dependencies;
    let warnAtMs = clock.now() + warnIntervalMs;
    for (;;) {
      onWakeup?.();
      const running = this.all.filter((assignment) => selects(assignment) && !assignment.isStopped);
      if (running.length === 0) return;
      if (clock.now() >= warnAtMs) {
        const some = running.slice(0, 5).map(({ id }) => id);
        this.#log.warn(
          `still waiting for ${running.length} of the instances to stop: ${some.join(", ")}`,
        );
        warnAtMs = clock.now() + warnIntervalMs;
      }
      await this.#wakeup.wait(1_000);
    }
  }

  #put(entry: Entry): void {
    // A lagging view can still contain an order that has finished. Following it would run the
    // instance again.
    if (this.#finished.get(entry.key) === entry.createRevision) return;
    const { agent, endpoints } = this.#options;
    // Ignore the unknown fields of a newer planner's order. Rejecting the order would leave the
    // slot claimed but empty.
    const found = recordOf(orderRecordSchema, entry) ?? parseKnownPart(orderRecordSchema, entry);
    const order = found && withUser(found, this.#options);
    // An order that names a different slot than its key would take over that slot's directory and
    // kill its process.
    if (order === undefined || keys.order(agent, order.worker, order.slot) !== entry.key) {
      this.#log.error(
        `cannot read the order ${entry.key}: it is invalid, or a newer version of Portal wrote it`,
      );
      return;
    }
    const before = this.#byKey.get(entry.key);
    if (before?.createRevision === entry.createRevision) {
      before.follow(order);
      return this.#applyHold(before);
    }
    before?.drop();
    const { createRevision } = entry;
    const assignment = new Assignment(
      {
        agent,
        endpoints,
        order,
        createRevision,
        after: before?.finished,
        withUser: (it) => withUser(it, this.#options),
      },
      this.#dependencies,
    );
    this.#byKey.set(entry.key, assignment);
    this.#applyHold(assignment);
    void assignment.finished.then(() => {
      if (this.#byKey.get(entry.key) === assignment) {
        this.#byKey.delete(entry.key);
        if (assignment.isFinished) this.#finished.set(entry.key, createRevision);
      }
      this.#dependencies.onFinished(assignment);
      this.#wakeup.set();
    });
  }

  #applyHold(assignment: Assignment): void {
    if (this.#hold?.selects(assignment)) assignment.hold(this.#hold.killAtMs);
  }
}

/** Applies the agent's choice of user. Workers that share kept data must also share a user. */
export function withUser(order: OrderRecord, options: AssignmentsOptions): OrderRecord {
  const { worker, spec } = order;
  // An order can outlive --isolate-apps, and must then still not run as the agent's user.
  const isIsolated = options.isolatesApps || spec.isolated;
  const user = isIsolated ? appUserName(appOf(spec.dataOf ?? worker)) : options.workersAs;
  return user ? { ...order, spec: { ...spec, user } } : order;
}
