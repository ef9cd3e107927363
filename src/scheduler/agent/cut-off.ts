// Watches how long the agent's lease is sure to last. When renewals stay away, the work has to end before the lease
// can: others may have it then. First there is time to end in order, then what is left is killed.
//
// A store that refuses is not a store that is gone. When users are turned on, or an agent's user is deleted, the lease
// ends as well, but ending the work would stop services that nobody else can start. So a refusal counts as a renewal,
// where others leave the work alone: for one TTL more it may go on, also when the lease is over. Two sides keep that
// promise, each by what it knows:
//
// - The planner leaves the claims of an agent that may be refused (see planner/lost-agents.ts). Of those that came as nobody
//   it can tell: the store lets nobody in, or has not done so for a TTL yet. For others it can not tell a refused agent from
//   a dead one, and gives the work away as soon as somebody else is there to take it.
// - So an agent that came as a user looks who else is there (see access.ts). Where all came as the same user, all are
//   refused, and nobody takes anything. Where one came as somebody else its work ends in time, as if the store were gone.
//
// Two of what must be one can run only where an agent that was alone with its user is refused, and another machine is
// added before it is let in again; the fencing token is for that.

import type { Clock, Timer } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import type { StoreLease } from "../store/store.ts";

/** On the agent's clock. */
export interface WorkDeadline {
  readonly stopAtMs: number;
  readonly killAtMs: number;
}

/** Ends the work of this agent when the agent itself can not: see guard-keeper.ts. */
export interface Guard {
  /** Resolves when the new deadline holds even if this process is killed. */
  watch(deadline: WorkDeadline): Promise<void>;
  /** There is nothing to end any more. */
  release(): Promise<void>;
}

export interface CutOffDependencies {
  readonly clock: Clock;
  readonly guard: Guard;
  /** Nothing was heard for too long: work must be over at `killAtMs`. */
  readonly onCutOff: (killAtMs: number) => void;
  readonly onKill: () => void;
  /** Asked when a renewal is overdue: whether the store refuses it, and others leave the work alone. */
  readonly isLeftAlone: () => Promise<boolean>;
  /** The work may go on after all. */
  readonly onBack: () => void;
  /** Told once until the guard knows again; it is tried again every second. */
  readonly onGuardFailure: (error: unknown) => void;
}

const guardAgainMs = 1_000;
/** Renewals are sent when two thirds of the TTL are left. One without an answer is asked after at this part of it. */
const OVERDUE = 0.55;

type State = "heard" | "stopping" | "killed";

/** The end of the work, as seen from the end of the lease. Of 20 s: 6 s to end in order, 1 s for the kill. */
export function workDeadline({
  safeUntilMs,
  ttlMs,
}: Pick<StoreLease, "safeUntilMs" | "ttlMs">): WorkDeadline {
  const killAtMs = safeUntilMs - Math.min(2_000, Math.max(200, ttlMs / 20));
  return { killAtMs, stopAtMs: killAtMs - Math.min(30_000, ttlMs * 0.3) };
}

export class CutOffWatch {
  readonly #lease: StoreLease;
  readonly #dependencies: CutOffDependencies;
  #state: State = "heard";
  /** As a lease would last that was renewed with the last refusal. */
  #leftAloneUntilMs = 0;
  #guardedUntilMs = 0;
  #isGuardFailing = false;
  #isAsking = false;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(lease: StoreLease, dependencies: CutOffDependencies) {
    this.#lease = lease;
    this.#dependencies = dependencies;
  }

  /** Resolves when the guard knows the first deadline: nothing may be started before. Or when the signal aborts. */
  async begin(signal: AbortSignal): Promise<void> {
    while (!(await this.#tellGuard()) && !signal.aborted) {
      await delay(this.#dependencies.clock, guardAgainMs);
    }
    this.#tick();
  }

  get deadline(): WorkDeadline {
    return workDeadline({ safeUntilMs: this.#safeUntilMs, ttlMs: this.#lease.ttlMs });
  }

  /** The work may go on though the lease is over, or will be. */
  get isLeftAlone(): boolean {
    const isLonger = this.#leftAloneUntilMs > this.#lease.safeUntilMs;
    return isLonger && this.#dependencies.clock.now() < this.deadline.stopAtMs;
  }

  /**
   * The store has refused this agent, and others leave its work alone. `askedAtMs`: when it was asked. What has run out
   * before is not renewed: others may have it.
   */
  noteLeftAlone(askedAtMs: number): void {
    if (this.#dependencies.clock.now() >= this.#safeUntilMs) return;
    this.#leftAloneUntilMs = askedAtMs + this.#lease.ttlMs;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #tick(): void {
    if (this.#isClosed) return;
    const { clock, onCutOff, onKill, onBack } = this.#dependencies;
    const { stopAtMs, killAtMs } = this.deadline;
    const now = clock.now();
    if (now >= this.#safeUntilMs - this.#lease.ttlMs * OVERDUE) void this.#askWhy();
    if (now >= killAtMs) {
      if (this.#state !== "killed") onKill();
      this.#state = "killed";
    } else if (now >= stopAtMs) {
      if (this.#state === "heard") onCutOff(killAtMs);
      this.#state = "stopping";
    } else if (this.#state !== "heard") {
      this.#state = "heard";
      onBack();
    }
    if (this.#safeUntilMs !== this.#guardedUntilMs) void this.#tellGuard();
    const next = [stopAtMs, killAtMs].find((atMs) => atMs > now) ?? now + 1_000;
    // Renewals are not told: they are looked for.
    const delayMs = Math.min(next - now, 1_000, this.#lease.ttlMs / 12);
    this.#timer = clock.setTimer(Math.max(1, delayMs), () => this.#tick());
  }

  async #askWhy(): Promise<void> {
    if (this.#isAsking) return;
    this.#isAsking = true;
    const askedAtMs = this.#dependencies.clock.now();
    if (await this.#dependencies.isLeftAlone()) this.noteLeftAlone(askedAtMs);
    this.#isAsking = false;
  }

  get #safeUntilMs(): number {
    return Math.max(this.#lease.safeUntilMs, this.#leftAloneUntilMs);
  }

  /** False when the guard still has the last deadline, by which it would end what is well. */
  async #tellGuard(): Promise<boolean> {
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
