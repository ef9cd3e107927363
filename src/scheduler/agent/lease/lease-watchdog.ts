// Stops the agent's workers before its lease can expire. This is the agent's part in ensuring that
// an instance never runs twice.
//
// Invariant: for a worker with the policy `stop` (model/cut-off-policy.ts), each slot has at most
// one live run in the whole cluster at any time.
//
// The invariant holds because of this chain:
//
// 1. An agent starts a process only for an order. The planner creates the order together with the
//    slot's claim, in a transaction that requires that no claim exists
//    (plan/pending-placements.ts). A stale plan or a deposed planner therefore cannot assign a
//    slot twice.
// 2. A claim is deleted in two ways. Its agent deletes it after all processes have exited
//    (finish-order.ts). Or the planner deletes it, in a transaction that requires the agent's key
//    to be missing (`releaseLost` in plan/replica-set.ts).
// 3. The agent's key is attached to its lease. The store expires a lease no earlier than one TTL
//    after it received the last renewal. The agent counts the same TTL from when it sent that
//    renewal (`safeUntilMs`), so its own deadline always comes first. Only durations are compared,
//    never the times of two machines. An agent stops its workers before it revokes the lease or
//    replaces its key (agent.ts, registration.ts).
// 4. The processes are dead by that deadline. This watchdog asks them to stop at `stopAtMs` and
//    kills them at `killAtMs`. If the agent hangs or was killed, a separate process does so
//    (guard.ts). Nothing starts before the guard has the first deadline, and
//    `InstanceHost.mayBegin` checks the deadline again just before a program runs.
// 5. Every process can be found. A program is held back until run.json names it
//    (instance/launch.ts), and its descendants are tracked by session, mark and control group
//    (instance/process-tree.ts). On one machine, a slot's next run waits until all processes of the
//    previous run have exited (assignment.ts, instance/instance.ts).
//
// Authentication needs an exception. When it is enabled, or an agent's user is deleted, the store
// rejects renewals and the lease expires. Stopping the workers would then take down services that
// no other agent can start. A rejection therefore extends the deadline by one TTL, but only where
// the planner keeps the agent's claims:
//
// - The planner keeps the claims of an anonymous agent until the store has allowed anonymous access
//   for a full TTL (plan/lost-agents.ts).
// - The planner cannot distinguish a rejected agent that logs in as a user from a dead agent. Such
//   an agent therefore keeps its workers only if all agents share its user (access-view.ts). The
//   store then rejects all of them. The first one to register again records the user in
//   `refusedAs`, which makes the planner keep the claims of the others.
//
// In every other case, a rejected agent stops its workers in time.
//
// A cluster on one machine needs a second exception, so that its sites survive maintenance of the
// member. No slot can be reassigned while the only member is not running. The only agent therefore
// extends the deadline by one TTL whenever it finds that member's addresses closed
// (local-member.ts), and the guard does so while the agent restarts. A restarted member does not
// renew leases, so the lease can expire before that deadline. The planner covers the difference:
//
// - The agent's access record holds a Raft term in which the lease was renewed. That renewal
//   outlasts all earlier extensions. While the term lasts, the member has not been down since.
// - In any later term, the planner keeps the claims until it has seen that term last for one TTL
//   (plan/lost-agents.ts). The deadline has then passed, and a past deadline is never extended.
//
// A learner cannot commit anything either. The same therefore holds for the agent beside the only
// voter of a cluster with learners, whatever other agents there are.
//
// Keeping a lost agent's claims indefinitely would also be safe, but would end failover.
//
// The invariant does not hold in these cases:
//
// - An operator deletes the agent's key or claim, revokes its lease, or drains it while it is
//   rejected.
// - An agent with another user joins while all existing agents are rejected.
// - The only member moves to other addresses, or a firewall rejects both its client and its peer
//   address on its own machine, and then another agent joins.
// - The only voter stops within 10 s after others were promoted, before its agent has noticed them,
//   and that agent cannot reach them.
// - The agent and its guard both stall past the deadline, for example on a suspended machine, or a
//   process survives SIGKILL or escapes tracking.
// - The store's clock runs so much faster than the agent's that it uses up the margin after
//   `killAtMs`.
//
// Workers that must be safe even then use the fencing token, which is the claim's create revision.
//
// The invariant excludes concurrent runs, not repeated ones: a job whose agent is lost before it
// stores the result runs again, unless it is a scheduled run (first-start.ts). The other policies
// opt out, and a `start-first` update runs the old and new instance in different slots. A service
// with kept data needs no deadline, because the planner never places it on another machine.

import type { NetworkAddress } from "../../../io/net/network.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { delay, settlesWithin } from "../../../io/time/delay.ts";
import type { StoreLease } from "../../shared/store/store.ts";
import { type MemberWatch, workDeadline } from "./deadline.ts";

/** When to ask the workers to stop and when to kill them, on the agent's clock. */
export interface WorkDeadline {
  readonly stopAtMs: number;
  readonly killAtMs: number;
  readonly member?: MemberWatch | undefined;
}

/** Stops this agent's workers if the agent itself cannot. See guard-supervisor.ts. */
export interface Guard {
  /** Sets the deadline. Resolves once it will be enforced even if this process is killed. */
  watch(deadline: WorkDeadline): Promise<void>;
  /** Clears the deadline, after all workers have stopped. */
  release(): Promise<void>;
  /** Whether an outage of the member may still allow the workers to outlive their lease. */
  coversOutage?(): Promise<boolean>;
}

export interface LeaseWatchdogDependencies {
  readonly clock: Clock;
  readonly guard: Guard;
  /** Called when renewals have failed for too long. The workers must be dead by `killAtMs`. */
  readonly onCutOff: (killAtMs: number) => void;
  readonly onKill: () => void;
  /**
   * Called when a renewal is overdue. Resolves to true if the store rejects the agent but the agent
   * keeps its claims.
   */
  readonly probeRejection: () => Promise<boolean>;
  readonly member?: {
    /** Returns the only member's addresses if the workers may keep running while it is down. */
    readonly addresses: () => readonly NetworkAddress[] | undefined;
    readonly isDown: () => Promise<boolean>;
  };
  /**
   * Called when the deadline has been extended after `onCutOff` or `onKill`, so that workers may
   * run again.
   */
  readonly onRecovered: () => void;
  /**
   * Called once for each series of failures to update the guard. The update is retried at least
   * every second.
   */
  readonly onGuardFailure: (error: unknown) => void;
}

const guardRetryMs = 1_000;
const maxLastRenewalMs = 3_000;
/**
 * A renewal is overdue when only this fraction of the TTL remains. Renewals are sent when two
 * thirds remain.
 */
const overdueFraction = 0.55;

type State = "running" | "stopping" | "killed";

export class LeaseWatchdog {
  readonly #lease: StoreLease;
  readonly #dependencies: LeaseWatchdogDependencies;
  #state: State = "running";
  /** When the lease would expire if the last rejected request or refused connection had renewed it. */
  #extendedUntilMs = 0;
  #guardedUntilMs = 0;
  #isGuardFailing = false;
  #isProbing = false;
  #isProbingMember = false;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(lease: StoreLease, dependencies: LeaseWatchdogDependencies) {
    this.#lease = lease;
    this.#dependencies = dependencies;
  }

  /**
   * Starts the watchdog. Resolves when the guard has the first deadline, or when `signal` aborts.
   * No worker may start before that.
   */
  async start(signal: AbortSignal): Promise<void> {
    while (!(await this.#updateGuard()) && !signal.aborted) {
      await delay(this.#dependencies.clock, guardRetryMs);
    }
    this.#tick();
  }

  get deadline(): WorkDeadline {
    const { ttlMs } = this.#lease;
    const addresses = this.#dependencies.member?.addresses();
    return { ...workDeadline(this.#safeUntilMs, ttlMs), member: addresses && { addresses, ttlMs } };
  }

  /** Whether a rejection or an outage currently allows the workers to outlive the lease. */
  get isExtended(): boolean {
    const isLonger = this.#extendedUntilMs > this.#lease.safeUntilMs;
    return isLonger && this.#dependencies.clock.now() < this.deadline.stopAtMs;
  }

  /**
   * Extends the deadline after a rejection or outage that leaves the agent its claims. `sentAtMs` is
   * when the request was sent. Does nothing once the lease, including earlier extensions, may have
   * expired, because the slots may have been reassigned by then.
   */
  extend(sentAtMs: number): void {
    if (this.#dependencies.clock.now() >= this.#safeUntilMs) return;
    this.#extendedUntilMs = Math.max(this.#extendedUntilMs, sentAtMs + this.#lease.ttlMs);
  }

  /**
   * Tries to give the next agent a whole TTL. Otherwise it would have only the remainder, which a
   * restart of the member just before can reduce to a second.
   */
  async renewForSuccessor(): Promise<void> {
    const limitMs = Math.min(maxLastRenewalMs, this.#lease.ttlMs / 20);
    const { clock } = this.#dependencies;
    const sentAtMs = clock.now();
    // Only automatic renewals advance the lease's `safeUntilMs`.
    const renewal = this.#lease.renew().then(() => this.extend(sentAtMs));
    await settlesWithin(clock, limitMs, renewal);
    await this.#updateGuard();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #tick(): void {
    if (this.#isClosed) return;
    const { clock, onCutOff, onKill, onRecovered } = this.#dependencies;
    const { stopAtMs, killAtMs } = this.deadline;
    const now = clock.now();
    const overdueMs = this.#lease.ttlMs * overdueFraction;
    if (now >= this.#safeUntilMs - overdueMs) void this.#probe();
    // Probe at every tick of an outage, so that the member has as long as possible to start.
    if (now >= this.#lease.safeUntilMs - overdueMs && now < stopAtMs) void this.#probeMember();
    if (now >= killAtMs) {
      if (this.#state !== "killed") onKill();
      this.#state = "killed";
    } else if (now >= stopAtMs) {
      if (this.#state === "running") onCutOff(killAtMs);
      this.#state = "stopping";
    } else if (this.#state !== "running") {
      this.#state = "running";
      onRecovered();
    }
    if (this.#safeUntilMs !== this.#guardedUntilMs) void this.#updateGuard();
    const next = [stopAtMs, killAtMs].find((atMs) => atMs > now) ?? now + 1_000;
    // The lease does not announce renewals, so poll for them.
    const delayMs = Math.min(next - now, 1_000, this.#lease.ttlMs / 12);
    this.#timer = clock.setTimer(Math.max(1, delayMs), () => this.#tick());
  }

  async #probe(): Promise<void> {
    if (this.#isProbing) return;
    this.#isProbing = true;
    const sentAtMs = this.#dependencies.clock.now();
    if (await this.#dependencies.probeRejection()) this.extend(sentAtMs);
    this.#isProbing = false;
  }

  async #probeMember(): Promise<void> {
    const { member, clock } = this.#dependencies;
    if (this.#isProbingMember || !member) return;
    this.#isProbingMember = true;
    const sentAtMs = clock.now();
    if (await member.isDown()) this.extend(sentAtMs);
    this.#isProbingMember = false;
  }

  get #safeUntilMs(): number {
    return Math.max(this.#lease.safeUntilMs, this.#extendedUntilMs);
  }

  /**
   * Sends the current deadline to the guard. Returns false on failure. The guard then keeps the old
   * deadline, at which it would kill healthy workers.
   */
  async #updateGuard(): Promise<boolean> {
    const { guard, onGuardFailure } = this.#dependencies;
    this.#guardedUntilMs = this.#safeUntilMs;
    try {
      await guard.watch(this.deadline);
      this.#isGuardFailing = false;
      return true;
    } catch (error) {
      this.#guardedUntilMs = 0;
      if (!this.#isGuardFailing) onGuardFailure(error);
      this.#isGuardFailing = true;
      return false;
    }
  }
}
