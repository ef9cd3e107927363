// Runs the planner. Agents and Transfers campaign for leadership. The leader maintains the cluster
// state, plans whenever something changes or is due, and commits the plan. Every transaction of a
// plan is conditional on its leadership, so a deposed leader cannot change anything.

import { Backoff } from "../../base/async/backoff.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import { type Logger, silentLogger } from "../../base/log/logger.ts";
import { LiveView } from "../../client/watch/live-view.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { EventKeeper } from "../events/event-pruner.ts";
import { EventWriter } from "../events/event-writer.ts";
import { plannerElection } from "../model/keys.ts";
import { adviceFor, isRefusal, Reminder } from "../store/auth-errors.ts";
import type { Mandate, Store } from "../store/store.ts";
import { OpenStore } from "./anonymous-access-monitor.ts";
import { Picture, picturePrefixes } from "./cluster-state.ts";
import { carryOut } from "./commit-actions.ts";
import { type Plan, plan } from "./plan.ts";

export interface PlannerDutyOptions {
  /** The candidate's name in its election key, such as "agent one". */
  readonly name: string;
  /** Time to wait for further changes before planning, in milliseconds. Default 20. */
  readonly gatherMs?: number;
}

export interface PlannerDutyDependencies {
  readonly store: Store;
  readonly clock?: Clock;
  readonly log?: Logger;
}

const again = { initialMs: 200, maxMs: 5_000 } as const;
/** A leader resigns if its watch has been failing for this long. */
const blindMaxMs = 10_000;
/** Largest fraction of the time that is spent on planning, regardless of the rate of changes. */
const share = 0.25;
const idleMaxMs = 30_000;

/** Campaigns for leadership and plans while it leads, from `start` until `stop`. */
export class PlannerDuty {
  readonly #options: PlannerDutyOptions;
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #abort = new AbortController();
  #running: Promise<void> | undefined;
  #isLeading = false;
  readonly #wakeup = new Wakeup();
  #isRung = false;
  readonly #refusals: Reminder;
  readonly #openStore: OpenStore;

  constructor(options: PlannerDutyOptions, dependencies: PlannerDutyDependencies) {
    this.#options = options;
    this.#store = dependencies.store;
    this.#clock = dependencies.clock ?? systemClock;
    this.#refusals = new Reminder(this.#clock);
    this.#openStore = new OpenStore(this.#store, this.#clock);
    this.#log = (dependencies.log ?? silentLogger).named("scheduler/planner");
  }

  /** Whether this process believes that it is the leader. The value can be stale. */
  get isLeading(): boolean {
    return this.#isLeading;
  }

  start(): void {
    if (this.#running) return;
    this.#openStore.start();
    this.#running = this.#run();
  }

  /**
   * Resigns if this process is the leader, and resolves when the loop has exited. Never rejects.
   */
  async stop(): Promise<void> {
    this.#abort.abort();
    this.#ring();
    await this.#running;
    this.#openStore.stop();
  }

  async #run(): Promise<void> {
    const { signal } = this.#abort;
    const pauses = new Backoff(again);
    while (!signal.aborted) {
      try {
        const mandate = await this.#store.campaign(plannerElection, this.#options.name, signal);
        pauses.reset();
        await this.#lead(mandate);
      } catch (error) {
        if (signal.aborted) return;
        this.#tellFailure(error);
      }
      await this.#rest(pauses.nextDelayMs());
    }
  }

  #tellFailure(error: unknown): void {
    if (!isRefusal(error)) {
      this.#log.warn("cannot campaign for the planner role, retrying", { error });
      return;
    }
    if (!this.#refusals.isDue(error.message)) return;
    const advice = adviceFor(error, "portal agent` or `portal transfer");
    this.#log.warn(
      `the store rejects this process (${error.message}): it cannot plan, and keeps retrying. To fix this, ${advice}`,
    );
  }

  async #lead(mandate: Mandate): Promise<void> {
    this.#log.info("this process is now the planner");
    const { lost } = mandate;
    const ring = () => this.#ring();
    lost.addEventListener("abort", ring, { once: true });
    const cluster = new Picture();
    const clock = this.#clock;
    const view = new LiveView(
      {
        prefixes: picturePrefixes,
        onChange: (changes) => {
          if (cluster.apply(changes, clock.now())) this.#ring();
        },
      },
      { store: this.#store, clock, log: this.#log },
    );
    const events = new EventKeeper({}, { store: this.#store, clock, log: this.#log });
    this.#isLeading = true;
    try {
      await this.#readyOrLost(view, lost);
      await this.#planUntilOver({ mandate, cluster, view });
    } finally {
      this.#isLeading = false;
      events.close();
      lost.removeEventListener("abort", ring);
      this.#log.info("this process is no longer the planner");
      await Promise.all([view.close(), this.#resign(mandate)]);
    }
  }

  async #planUntilOver(reign: Reign): Promise<void> {
    const { mandate, cluster, view } = reign;
    const isOver = () => this.#abort.signal.aborted || mandate.lost.aborted;
    const events = new EventWriter(eventName(mandate), {
      store: this.#store,
      clock: this.#clock,
      log: this.#log,
    });
    let blindSinceMs: number | undefined;
    let needsAuthStatus = false;
    while (!isOver()) {
      // Poll just before planning, because authentication may have been enabled since the last
      // plan.
      if (needsAuthStatus) await this.#openStore.look();
      const startedMs = this.#clock.now();
      this.#isRung = false;
      const wallMs = this.#clock.wallNow();
      const anonymousSinceMs = needsAuthStatus ? this.#openStore.sinceMs : undefined;
      const next = plan(cluster, { ms: startedMs, wallMs, anonymousSinceMs });
      const tookMs = this.#clock.now() - startedMs;
      if (next.needsAuthStatus && !needsAuthStatus) this.#isRung = true;
      needsAuthStatus = next.needsAuthStatus;
      try {
        if (!(await this.#carryOut(next, reign, events))) return;
      } catch (error) {
        if (isOver()) return;
        this.#log.warn("cannot commit the plan, planning again", { error });
        await this.#rest(again.initialMs);
      }
      blindSinceMs = view.failure === undefined ? undefined : (blindSinceMs ?? startedMs);
      if (blindSinceMs !== undefined && startedMs - blindSinceMs > blindMaxMs) {
        this.#log.warn("cannot watch the store, resigning as the planner");
        return;
      }
      await this.#untilWorthIt(next.replanAtMs, tookMs);
    }
  }

  /**
   * Reads the keys that the plan needs and commits its actions. Returns false if leadership was
   * lost.
   */
  async #carryOut(next: Plan, reign: Reign, events: EventWriter): Promise<boolean> {
    const { mandate, cluster, view } = reign;
    const { needs, actions } = next;
    if (needs.length > 0) {
      cluster.learn(needs, (await this.#store.read(needs)).entries);
      this.#isRung = true;
    }
    if (actions.length === 0) return true;
    const { done, revision, refused } = await carryOut(this.#store, mandate.isOurs, actions);
    for (const { event } of done) if (event) this.#log.info(event.message);
    await Promise.all([
      events.write(done.flatMap(({ event }) => (event ? [event] : []))),
      // The cluster state must include these writes before the next plan.
      revision > 0 && view.reaches(revision),
    ]);
    if (refused === 0) return true;
    this.#isRung = true;
    if (!(await this.#isStillOurs(mandate))) return false;
    // A conflicting change has not arrived through the watch yet. Wait for it.
    await this.#rest(again.initialMs);
    return true;
  }

  async #isStillOurs({ isOurs }: Mandate): Promise<boolean> {
    if (!("createRevision" in isOurs)) return true;
    const { entries } = await this.#store.read([isOurs.key]);
    return entries.some(
      ({ key, createRevision }) => key === isOurs.key && createRevision === isOurs.createRevision,
    );
  }

  async #untilWorthIt(replanAtMs: number, tookMs: number): Promise<void> {
    const { gatherMs = 20 } = this.#options;
    if (!this.#isRung) {
      await this.#rest(Math.min(idleMaxMs, Math.max(0, replanAtMs - this.#clock.now())));
    }
    if (this.#abort.signal.aborted) return;
    const pauseMs = Math.max(gatherMs, tookMs / share - tookMs);
    await delay(this.#clock, pauseMs);
  }

  async #readyOrLost(view: LiveView, lost: AbortSignal): Promise<void> {
    let isReady = false;
    void view.ready.then(() => {
      isReady = true;
      this.#ring();
    });
    while (!isReady && !lost.aborted && !this.#abort.signal.aborted) await this.#rest(idleMaxMs);
  }

  async #resign(mandate: Mandate): Promise<void> {
    try {
      await mandate.resign();
    } catch (error) {
      this.#log.warn(
        "cannot resign as the planner; another process takes over when the lease expires",
        { error },
      );
    }
  }

  #ring(): void {
    this.#isRung = true;
    this.#wakeup.wake();
  }

  /** Waits until the cluster state changes, the loop is stopped or `ms` have passed. */
  #rest(ms: number): Promise<void> {
    return this.#wakeup.waitAtMost(this.#clock, ms, { signal: this.#abort.signal });
  }
}

interface Reign {
  readonly mandate: Mandate;
  readonly cluster: Picture;
  readonly view: LiveView;
}

function eventName({ isOurs }: Mandate): string {
  return "createRevision" in isOurs ? isOurs.createRevision.toString(36) : "planner";
}
