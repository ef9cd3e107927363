// Notices disk operations that do not return. A dying device, a lost network volume and a frozen
// file system report no error, so the only symptom is the age of the operations in flight.
//
// An operation's stall is the time for which it has been in flight, minus an allowance for the
// amount of work that it has to do. The disk is "slow" from a stall of `slowMs` until it has been
// prompt for `memoryMs`, and "hung" while an operation is stalled for twice `slowMs`.
//
// Only the time in which this process runs counts. An operation that completed while the process
// was paused, or while its event loop was blocked, would otherwise look stalled.

import type { BlockingCalls, Logger } from "../../base/log/logger.ts";
import { formatDuration } from "../../base/text/durations.ts";
import type { Clock } from "../time/clock.ts";

export type DiskState = "well" | "slow" | "hung";

export interface DiskMonitorOptions {
  /** The stall from which the disk counts as slow. It is raised to at least one second. */
  readonly slowMs: number;
}

export interface DiskMonitorDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Operation {
  readonly name: string;
  readonly path: string;
  /** Negative until the allowance is used up. */
  stallMs: number;
  /** The time up to which `stallMs` has been counted. */
  countedMs: number;
  /** Marks a blocking operation that is only kept in flight so that the member can react. */
  readonly hasReturned?: true;
}

interface PastStall {
  readonly operation: Readonly<Operation>;
  readonly seenMs: number;
}

const minSlowMs = 1000;
const checkMs = 250;
/** A slow disk is prompt between two operations, so a stall is remembered for this long. */
const memoryMs = 10_000;
const reminderMs = 60_000;
const hint = "check the device or volume; the member resumes automatically when the disk responds";

export class DiskMonitor {
  readonly slowMs: number;
  /** The time at which the disk last proved that it works, by making a write durable. */
  syncedMs = Number.NEGATIVE_INFINITY;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #watchdog: BlockingCalls | undefined;
  readonly #inFlight = new Set<Operation>();
  /** The stalls of the last `memoryMs` that no later one has exceeded, longest first. */
  #past: PastStall[] = [];
  #responsive: Promise<void> | undefined;
  #isScheduled = false;
  #loggedState: DiskState = "well";
  #loggedMs = 0;

  constructor(options: DiskMonitorOptions, { clock, logger }: DiskMonitorDependencies) {
    this.slowMs = Math.max(minSlowMs, options.slowMs);
    this.#clock = clock;
    this.#logger = logger.named("node/disk");
    this.#watchdog = logger.outputs?.watchdog;
  }

  /** The longest stall among the operations in flight, or 0. */
  get stallMs(): number {
    return this.#longest()?.stallMs ?? 0;
  }

  /** The longest stall of the last ten seconds, or 0. Very short stalls are not recorded. */
  get recentStallMs(): number {
    return this.#past[0]?.operation.stallMs ?? 0;
  }

  /** True if a thread may be stuck in a system call, so that a normal exit would wait for it. */
  get hasStuckThread(): boolean {
    return [...this.#inFlight].some((one) => one.stallMs >= this.slowMs && !one.hasReturned);
  }

  get state(): DiskState {
    if (this.recentStallMs < this.slowMs) return "well";
    return this.stallMs >= 2 * this.slowMs ? "hung" : "slow";
  }

  /**
   * Describes a slow or hung disk for clients, and therefore contains no paths. The text starts
   * with "the disk is slow" or "the disk is hung". It is undefined while the disk is well.
   */
  get problem(): string | undefined {
    const { state } = this;
    const operation = this.#culprit(state);
    if (operation === undefined) return undefined;
    const time = formatDuration(Math.round(operation.stallMs / 100) * 100);
    return `the disk is ${state}: ${operation.name} ${state === "hung" ? "has been waiting" : "waited"} for ${time}`;
  }

  /**
   * Watches an operation until `result` settles, and returns `result`. `name` is a noun phrase, such
   * as "a write". A healthy disk may need `allowanceMs` for the operation.
   */
  track<Result>(
    name: string,
    path: string,
    result: Promise<Result>,
    allowanceMs = 0,
    onSuccess?: () => void,
  ): Promise<Result> {
    const operation = { name, path, stallMs: -allowanceMs, countedMs: this.#clock.now() };
    const end = () => this.#inFlight.delete(operation);
    this.#inFlight.add(operation);
    const succeed = () => {
      end();
      onSuccess?.();
    };
    result.then(succeed, end);
    this.#schedule();
    return result;
  }

  /**
   * Returns a promise while an operation is stalled, which resolves when none is. Background work
   * awaits it before a synchronous read, which could block the event loop too.
   */
  whenResponsive(): Promise<void> | undefined {
    if (this.#past.length === 0 || this.stallMs < this.slowMs) return undefined;
    this.#responsive ??= new Promise((resolve) => {
      const check = (): void => {
        if (this.stallMs >= this.slowMs) return void this.#clock.setTimer(checkMs, check);
        this.#responsive = undefined;
        resolve();
      };
      this.#clock.setTimer(checkMs, check);
    });
    return this.#responsive;
  }

  /** Records that a write has become durable. */
  readonly onSynced = (): void => {
    this.syncedMs = this.#clock.now();
  };

  /** Runs a synchronous operation, and records how long it blocked the event loop. */
  trackBlocking<Result>(
    name: "a read" | "a write",
    path: string,
    run: () => Result,
    allowanceMs = 0,
  ): Result {
    const startedMs = this.#clock.now();
    try {
      return this.#watchdog ? this.#watchdog.run(name, path, run) : run();
    } finally {
      const stallMs = this.#clock.now() - startedMs - allowanceMs;
      if (stallMs >= this.slowMs) this.#onBlocked(name.replace("a ", "a blocking "), path, stallMs);
    }
  }

  /** No code ran during the operation, so it stays in flight for a while to let the member react. */
  #onBlocked(name: string, path: string, stallMs: number): void {
    const countedMs = this.#clock.now() + this.slowMs;
    const operation = {
      name,
      path,
      stallMs,
      countedMs,
      hasReturned: true as const,
    };
    this.#inFlight.add(operation);
    this.#clock.setTimer(this.slowMs, () => this.#inFlight.delete(operation), { unref: true });
    this.#check();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const onTimer = () => {
      this.#isScheduled = false;
      this.#check();
    };
    this.#clock.setTimer(checkMs, onTimer, { unref: true });
  }

  #check(): void {
    const nowMs = this.#clock.now();
    for (const operation of this.#inFlight) {
      if (nowMs <= operation.countedMs) continue;
      operation.stallMs += Math.min(nowMs - operation.countedMs, 2 * checkMs);
      operation.countedMs = nowMs;
    }
    const longest = this.#longest();
    const stallMs = longest?.stallMs ?? 0;
    this.#past = this.#past.filter(
      (past) => nowMs - past.seenMs < memoryMs && past.operation.stallMs > stallMs,
    );
    if (longest && stallMs > 2 * checkMs)
      this.#past.push({ operation: { ...longest }, seenMs: nowMs });
    this.#log(nowMs);
    if (this.#inFlight.size > 0 || this.#past.length > 0) this.#schedule();
  }

  /** Logs a problem when it starts, when it gets worse, once a minute, and when it ends. */
  #log(nowMs: number): void {
    const { state } = this;
    const isNews =
      state === "hung"
        ? this.#loggedState !== "hung"
        : (state === "well") !== (this.#loggedState === "well");
    if (!isNews && (state === "well" || nowMs - this.#loggedMs < reminderMs)) return;
    this.#loggedState = state;
    this.#loggedMs = nowMs;
    const fields = { path: this.#culprit(state)?.path, hint };
    // The recovery is a warning, so that it is visible when info messages are filtered out.
    if (state === "well") this.#logger.warn("the disk responds promptly again");
    else this.#logger[state === "hung" ? "error" : "warn"](this.problem as string, fields);
  }

  #culprit(state: DiskState): Readonly<Operation> | undefined {
    if (state === "well") return undefined;
    return state === "hung" ? this.#longest() : this.#past[0]?.operation;
  }

  #longest(): Operation | undefined {
    let longest: Operation | undefined;
    for (const operation of this.#inFlight) {
      if (operation.stallMs > (longest?.stallMs ?? 0)) longest = operation;
    }
    return longest;
  }
}
