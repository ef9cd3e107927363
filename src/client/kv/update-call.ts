// One call of `update`: its time limit, its signal and the runs of its function.
//
// Later writes of the keys wait while the function does. One of them may be the function's own, which
// would deadlock. Only AsyncLocalStorage could tell, and it slows every promise of the process before
// Node.js 24. A function that waits too long therefore loses its place, and the call takes a new one
// when the function returns. The compare-and-swap still protects the update.

import { listenForAbort, stopListening } from "../../base/async/abort.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import type { Caller } from "../connection/caller.ts";
import type { Turn } from "../connection/turn.ts";
import { cancelled } from "../errors.ts";
import { copyForFunction, hasInterim } from "./interim-pair.ts";
import type { Pairs } from "./swap.ts";
import type { Expiry } from "./ttl-leases.ts";

/** For each key, its new value, null to delete it, or undefined to leave it as it is. */
export type Changes = readonly (Uint8Array | null | undefined)[];
export type Outcome = { readonly changes: Changes } | { readonly error: unknown };
/** A key's new lease. Without one, an existing key keeps its lease. */
export type Attachment = Expiry | bigint | undefined;
type Result = { readonly changed: boolean; readonly current: Pairs; readonly revision: number };

export interface UpdateRequest {
  readonly run: (pairs: Pairs) => Changes | Promise<Changes>;
  /** Adds the call to a batch behind all earlier calls on its keys. */
  readonly enqueue: (call: UpdateCall) => void;
  readonly maxAttempts: number;
  readonly mayApplyTwice: boolean;
  readonly signal: AbortSignal | undefined;
  /** The expiry of every written key, and that of a key that the update creates. */
  readonly expiry: Expiry | undefined;
  readonly initialExpiry: Expiry | undefined;
  readonly keepsLease: ((before: Uint8Array, after: Uint8Array) => boolean) | undefined;
}

/** The batch that a call is in. */
export interface Place {
  readonly turn: Turn;
  remove(call: UpdateCall): void;
  giveUp(call: UpdateCall, error: Error): void;
}

/** One run of the function. */
interface Attempt {
  input: Pairs;
  outcome?: Outcome;
  /** Resolves when the function has returned or has lost its place. */
  ended?: Promise<void>;
  /** True if the function has read a field that its interim input does not have yet. */
  needsStored?: boolean;
  /** True if the function started before its turn, so that a stale input is not a conflict. */
  isEarly?: boolean;
  /** True if the function has let the event loop run. */
  hasWaited?: boolean;
}

/** Bounds the work that is wasted if the keys keep changing before the call's turn. */
const maxEarlyRuns = 4;

export class UpdateCall {
  readonly request: UpdateRequest;
  readonly timeoutMs: number;
  readonly deadlineMs: number;
  readonly result = withResolvers<Result>();
  place: Place | undefined;
  attempt: Attempt | undefined;
  conflicts = 0;
  /** The leases that the keys had in an earlier attempt. */
  formerLeases: readonly Attachment[] = [];
  /** The error with which the caller stopped waiting during a write. */
  failure: Error | undefined;
  readonly #caller: Caller;
  #earlyRuns = 0;
  #stopWatching: (() => void) | undefined;
  /** Ends the hold of a function that is waiting. */
  #endHold: (() => void) | undefined;

  constructor(request: UpdateRequest, timeoutMs: number, caller: Caller) {
    const { signal } = request;
    this.timeoutMs = timeoutMs;
    this.request = request;
    this.#caller = caller;
    this.deadlineMs = caller.clock.now() + timeoutMs;
    const giveUp = (error: Error) =>
      this.place ? this.place.giveUp(this, error) : this.settle({ error });
    const timer = caller.clock.setTimer(timeoutMs, () => giveUp(caller.timedOut("the update")));
    const cancel = () => giveUp(cancelled(signal as AbortSignal));
    if (signal) listenForAbort(signal, cancel);
    // A function literal that is assigned to a property would outlive the call (see STYLE.md).
    const stopWatching = () => {
      timer.cancel();
      stopListening(signal, cancel);
    };
    this.#stopWatching = stopWatching;
    this.#enqueue();
  }

  /** Ends the call. Further results are ignored. */
  settle(result: Result | { readonly error: unknown }): void {
    this.#stopWatching?.();
    this.#stopWatching = undefined;
    this.leave();
    if ("error" in result) this.result.reject(result.error);
    else this.result.resolve(result);
  }

  /** Gives up the call's place. If its function is running, it takes a new one afterwards. */
  leave(): void {
    const { place } = this;
    this.place = undefined;
    this.#endHold?.();
    place?.remove(this);
  }

  /** Runs of one function never overlap, and its last permitted attempt is kept for its turn. */
  get mayRunEarly(): boolean {
    const isRunning = this.attempt && !this.attempt.outcome;
    const spareRuns = Math.min(maxEarlyRuns, this.request.maxAttempts - this.conflicts - 1);
    return !isRunning && this.#earlyRuns < spareRuns;
  }

  /** Starts the function before its turn, unless it has already run on these stored pairs. */
  runEarly(input: Pairs, turn: Turn): void {
    if (!this.mayRunEarly || this.hasRunOn(input)) return;
    this.#earlyRuns++;
    this.run(input, turn).isEarly = true;
  }

  /** Reports whether the latest run has received the same stored pairs. */
  hasRunOn(pairs: Pairs): boolean {
    const { attempt } = this;
    if (!attempt || attempt.needsStored || hasInterim(attempt.input) || hasInterim(pairs))
      return false;
    return attempt.input.every((kv, at) => kv?.modRevision === pairs[at]?.modRevision);
  }

  /** Starts the function. A synchronous one has its outcome at once. */
  run(input: Pairs, turn: Turn): Attempt {
    const { order } = this.#caller;
    const attempt: Attempt = { input };
    this.attempt = attempt;
    // The function's own reads must pass from its first line on.
    const resume = order.delay(turn, "function");
    const copies = input.map((kv) => kv && copyForFunction(kv, attempt));
    const [outcome, ownWrites] = order.collectWrites(() =>
      outcomeOf(() => this.request.run(copies)),
    );
    if (!(outcome instanceof Promise)) {
      resume();
      return Object.assign(attempt, { outcome });
    }
    const endStall = order.stall(turn, "function");
    const endWait = this.#caller.stallWhileWaiting(turn, "line");
    attempt.ended = new Promise((resolve) => {
      const endHold = () => {
        this.#endHold = undefined;
        resume();
        attempt.hasWaited = endWait();
        // The next function may start first, which saves two passes over the waiting turns.
        process.nextTick(endStall);
        resolve();
      };
      this.#endHold = endHold;
    });
    void outcome.then((result) => {
      attempt.outcome = result;
      this.#endHold?.();
      if (!this.place && this.#stopWatching) this.#enqueue();
    });
    // A write that was called before the first `await` is certainly the function's own. If it waits for
    // another function, that one may in turn wait for a later write of these keys.
    const mayWaitForItself = ownWrites.some(
      (write) => write === turn || (turn.hasLaterWrite && order.waitsForFunction(write)),
    );
    if (mayWaitForItself || !this.place) this.leave();
    return attempt;
  }

  #enqueue(): void {
    try {
      this.request.enqueue(this);
    } catch (error) {
      this.settle({ error });
    }
  }
}

function outcomeOf(run: () => Changes | Promise<Changes>): Outcome | Promise<Outcome> {
  try {
    const changes = run();
    if (!(changes instanceof Promise)) return { changes };
    return changes.then((changes) => ({ changes })).catch((error: unknown) => ({ error }));
  } catch (error) {
    return { error };
  }
}
