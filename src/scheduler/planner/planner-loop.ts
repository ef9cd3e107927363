// Runs the planner. Agents and Transfers campaign for leadership. The leader maintains the cluster
// state, plans whenever something changes or is due, and commits the plan. Every transaction of a
// plan is conditional on its leadership, so a deposed leader cannot change anything.

import { Backoff } from "../../base/async/backoff.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import { type Logger, silentLogger } from "../../base/log/logger.ts";
import { LiveView } from "../../client/watch/live-view.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { ArtifactPruner } from "../shared/artifacts/artifact-pruner.ts";
import { plannerElection } from "../shared/model/keys.ts";
import { isAuthError, Reminder, remedyFor } from "../shared/store/auth-errors.ts";
import { CommitFence } from "../shared/store/commit-fence.ts";
import { EventWriter } from "../shared/store/event-writer.ts";
import type { Leadership, Store } from "../shared/store/store.ts";
import { type PostAlert, postAlert } from "./alerts/post-alert.ts";
import { alertPrefixes, WebhookSender } from "./alerts/webhook-sender.ts";
import { AnonymousAccessMonitor } from "./anonymous-access-monitor.ts";
import { commitActions } from "./commit-actions.ts";
import { startEventPruner } from "./event-pruner.ts";
import { observeMember } from "./plan/lost-agents.ts";
import { type Plan, plan } from "./plan/plan.ts";
import type { Now } from "./plan/plan-builder.ts";
import { ClusterState, plannerPrefixes } from "./state/cluster-state.ts";

export interface PlannerLoopOptions {
  /** The candidate's name in its election key, such as "agent one". */
  readonly name: string;
}

export interface PlannerLoopDependencies {
  readonly store: Store;
  readonly clock?: Clock;
  readonly log?: Logger;
  /** Sends an alert to the webhook. The default makes an HTTP request. */
  readonly post?: PostAlert;
}

const retryBackoff = { initialMs: 200, maxMs: 5_000 } as const;
/** A leader resigns if its watch has been failing for this long. */
const maxWatchFailureMs = 10_000;
/** Largest fraction of the time that is spent on planning, regardless of the rate of changes. */
const maxDutyCycle = 0.25;
/** Time to wait for further changes before planning. */
const debounceMs = 20;
const maxIdleMs = 30_000;

/** Campaigns for leadership and plans while it leads, from `start` until `stop`. */
export class PlannerLoop {
  readonly #options: PlannerLoopOptions;
  readonly #fence: CommitFence;
  readonly #dependencies: Required<PlannerLoopDependencies>;
  readonly #abort = new AbortController();
  #running: Promise<void> | undefined;
  #isLeading = false;
  readonly #wakeup = new Wakeup();
  #needsPlan = false;
  readonly #refusals: Reminder;
  readonly #anonymousAccess: AnonymousAccessMonitor;

  constructor(options: PlannerLoopOptions, dependencies: PlannerLoopDependencies) {
    this.#options = options;
    this.#fence = new CommitFence(dependencies.store);
    const { store, clock = systemClock, log = silentLogger, post = postAlert } = dependencies;
    this.#dependencies = { store, clock, post, log: log.named("scheduler/planner") };
    this.#refusals = new Reminder(clock);
    this.#anonymousAccess = new AnonymousAccessMonitor(store, clock);
  }

  /** Whether this process believes that it is the leader. The value can be stale. */
  get isLeading(): boolean {
    return this.#isLeading;
  }

  start(): void {
    if (this.#running) return;
    this.#anonymousAccess.start();
    this.#running = this.#run();
  }

  /**
   * Resigns if this process is the leader, and resolves when the loop has exited. Never rejects.
   */
  async stop(): Promise<void> {
    this.#abort.abort();
    this.#requestPlan();
    await this.#running;
    this.#anonymousAccess.stop();
  }

  async #run(): Promise<void> {
    const { store } = this.#dependencies;
    const { signal } = this.#abort;
    const backoff = new Backoff(retryBackoff);
    while (!signal.aborted) {
      try {
        const leadership = await store.campaign(plannerElection, this.#options.name, signal);
        backoff.reset();
        await this.#lead(leadership);
      } catch (error) {
        if (signal.aborted) return;
        this.#logFailure(error);
      }
      await this.#sleep(backoff.nextDelayMs());
    }
  }

  #logFailure(error: unknown): void {
    if (!isAuthError(error)) {
      this.#dependencies.log.warn("cannot campaign for the planner role, retrying", { error });
      return;
    }
    if (!this.#refusals.isDue(error.message)) return;
    const advice = remedyFor(error, "portal agent` or `portal transfer");
    this.#dependencies.log.warn(
      `the store rejects this process (${error.message}): it cannot plan, and keeps retrying. To fix this, ${advice}`,
    );
  }

  async #lead(leadership: Leadership): Promise<void> {
    const { log, clock } = this.#dependencies;
    log.info("this process is now the planner");
    const { lost } = leadership;
    const requestPlan = () => this.#requestPlan();
    lost.addEventListener("abort", requestPlan, { once: true });
    const cluster = new ClusterState();
    const view = new LiveView(
      {
        prefixes: [...plannerPrefixes, ...alertPrefixes],
        onChange: (changes) => {
          if (cluster.apply(changes, clock.now())) this.#requestPlan();
          if (changes.some(({ entry }) => alertPrefixes.some((it) => entry.key.startsWith(it)))) {
            alerts.wake();
          }
        },
      },
      this.#dependencies,
    );
    const events = startEventPruner(this.#dependencies);
    const artifacts = new ArtifactPruner(this.#dependencies);
    const { isOurs } = leadership;
    const alerts = new WebhookSender({ ...this.#dependencies, view, isOurs });
    this.#isLeading = true;
    try {
      await this.#readyOrLost(view, lost);
      await this.#planWhileLeading({ leadership, cluster, view, alerts });
    } finally {
      this.#isLeading = false;
      events.cancel();
      artifacts.close();
      lost.removeEventListener("abort", requestPlan);
      log.info("this process is no longer the planner");
      await Promise.all([alerts.close(), view.close(), this.#resign(leadership)]);
    }
  }

  async #planWhileLeading(session: LeaderSession): Promise<void> {
    const { clock, log } = this.#dependencies;
    const { leadership, cluster, view } = session;
    const isOver = () => this.#abort.signal.aborted || leadership.lost.aborted;
    const events = new EventWriter(eventName(leadership), this.#dependencies);
    let failingSinceMs: number | undefined;
    let needsAuthStatus = false;
    let member: Now["member"];
    while (!isOver()) {
      // Poll just before planning, because authentication may have been enabled since the last
      // plan.
      if (needsAuthStatus) await this.#anonymousAccess.poll();
      member = needsAuthStatus
        ? await observeMember(member, cluster, this.#dependencies)
        : undefined;
      const startedMs = clock.now();
      this.#needsPlan = false;
      const wallMs = clock.wallNow();
      const anonymousSinceMs = needsAuthStatus ? this.#anonymousAccess.sinceMs : undefined;
      const { sinceRevision: alertsSince, sendsResolved } = session.alerts;
      const webhook = { alertsSince, sendsResolved };
      const next = plan(cluster, { ms: startedMs, wallMs, anonymousSinceMs, member, ...webhook });
      const tookMs = clock.now() - startedMs;
      if (next.needsAuthStatus && !needsAuthStatus) this.#needsPlan = true;
      needsAuthStatus = next.needsAuthStatus;
      try {
        if (!(await this.#execute(next, session, events))) return;
      } catch (error) {
        if (isOver()) return;
        log.warn("cannot commit the plan, planning again", { error });
        await this.#sleep(retryBackoff.initialMs);
      }
      failingSinceMs = view.failure === undefined ? undefined : (failingSinceMs ?? startedMs);
      if (failingSinceMs !== undefined && startedMs - failingSinceMs > maxWatchFailureMs) {
        log.warn("cannot watch the store, resigning as the planner");
        return;
      }
      await this.#untilNextPlan(next.replanAtMs, tookMs);
    }
  }

  /**
   * Reads the keys that the plan needs and commits its actions. Returns false if leadership was
   * lost.
   */
  async #execute(next: Plan, session: LeaderSession, events: EventWriter): Promise<boolean> {
    const { store, log } = this.#dependencies;
    const { leadership, cluster, view } = session;
    const { needs, actions } = next;
    if (needs.length > 0) {
      cluster.cacheRevisions(needs, (await store.read(needs)).entries);
      this.#needsPlan = true;
    }
    if (actions.length === 0) return true;
    const {
      done,
      revision,
      conflicts: refused,
    } = await commitActions(this.#fence, leadership.isOurs, actions);
    for (const { event } of done) if (event) log.info(event.message);
    await Promise.all([
      events.write(done.flatMap(({ event }) => (event ? [event] : []))),
      // The cluster state must include these writes before the next plan.
      revision > 0 && view.reaches(revision),
    ]);
    if (refused === 0) return true;
    this.#needsPlan = true;
    if (!(await this.#isStillLeader(leadership))) return false;
    // A conflicting change has not arrived through the watch yet. Wait for it.
    await this.#sleep(retryBackoff.initialMs);
    return true;
  }

  async #isStillLeader({ isOurs }: Leadership): Promise<boolean> {
    if (!("createRevision" in isOurs)) return true;
    const { entries } = await this.#dependencies.store.read([isOurs.key]);
    return entries.some(
      ({ key, createRevision }) => key === isOurs.key && createRevision === isOurs.createRevision,
    );
  }

  async #untilNextPlan(replanAtMs: number, tookMs: number): Promise<void> {
    const { clock } = this.#dependencies;
    if (!this.#needsPlan) {
      await this.#sleep(Math.min(maxIdleMs, Math.max(0, replanAtMs - clock.now())));
    }
    if (this.#abort.signal.aborted) return;
    const pauseMs = Math.max(debounceMs, tookMs / maxDutyCycle - tookMs);
    await delay(clock, pauseMs);
  }

  async #readyOrLost(view: LiveView, lost: AbortSignal): Promise<void> {
    let isReady = false;
    void view.ready.then(() => {
      isReady = true;
      this.#requestPlan();
    });
    while (!isReady && !lost.aborted && !this.#abort.signal.aborted) await this.#sleep(maxIdleMs);
  }

  async #resign(leadership: Leadership): Promise<void> {
    try {
      await leadership.resign();
    } catch (error) {
      this.#dependencies.log.warn(
        "cannot resign as the planner; another process takes over when the lease expires",
        { error },
      );
    }
  }

  #requestPlan(): void {
    this.#needsPlan = true;
    this.#wakeup.wake();
  }

  /** Waits until the cluster state changes, the loop is stopped or `ms` have passed. */
  #sleep(ms: number): Promise<void> {
    return this.#wakeup.waitAtMost(this.#dependencies.clock, ms, { signal: this.#abort.signal });
  }
}

interface LeaderSession {
  readonly leadership: Leadership;
  readonly cluster: ClusterState;
  readonly view: LiveView;
  readonly alerts: WebhookSender;
}

function eventName({ isOurs }: Leadership): string {
  return "createRevision" in isOurs ? isOurs.createRevision.toString(36) : "planner";
}
