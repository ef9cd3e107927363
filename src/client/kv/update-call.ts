// One call of `update`: its time limit, its signal and the runs of its function.
//
// Later writes of the keys wait while the function does. One of them may be the function's own, which
// would deadlock. Only AsyncLocalStorage could tell, and it slows every promise of the process before
// Node.js 24. A function that waits too long therefore loses its place, and the call takes a new one
// when the function returns. The compare-and-swap still protects the update.

import { listenForAbort } from "../../base/async/abort.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import type { Turn } from "../connection/call-order.ts";
import type { Caller } from "../connection/caller.ts";
import { cancelled } from "../errors.ts";
import { isInterim } from "./interim-revisions.ts";
import { KeyValue } from "./key-value.ts";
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
}

const assignedFields = new Set<unknown>(["createRevision", "modRevision", "version", "lease"]);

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
    this.#stopWatching = () => {
      timer.cancel();
      signal?.removeEventListener("abort", cancel);
    };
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

  /** Starts the function. A synchronous one has its outcome at once. */
  run(input: Pairs, turn: Turn): Attempt {
    const { order } = this.#caller;
    const attempt: Attempt = { input };
    this.attempt = attempt;
    const [calls, { lastWrite }] = [turn.calls, order];
    // The function's own reads must pass from its first line on.
    const resume = order.delay(turn, "function");
    const outcome = outcomeOf(() => this.request.run(input.map((kv) => kv && copyOf(kv, attempt))));
    if (!(outcome instanceof Promise)) {
      resume();
      return Object.assign(attempt, { outcome });
    }
    const endStall = this.#caller.stallIfSlow(turn);
    attempt.ended = new Promise((resolve) => {
      this.#endHold = () => {
        this.#endHold = undefined;
        resume();
        endStall();
        resolve();
      };
    });
    void outcome.then((result) => {
      attempt.outcome = result;
      this.#endHold?.();
      if (!this.place && this.#stopWatching) this.#enqueue();
    });
    // A write that was called before the first `await` is certainly the function's own.
    const waitsForItself =
      order.lastWrite > lastWrite && (turn.hasLaterWrite || turn.calls > calls);
    if (waitsForItself || !this.place) this.leave();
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

/** A function may change its value in place, which must not affect the result of another. */
function copyOf(pair: KeyValue, attempt: Attempt): KeyValue {
  const { createRevision, modRevision, version, lease } = pair;
  const [key, value] = [Buffer.from(pair.key), Buffer.from(pair.value)];
  const kv = new KeyValue({ key, createRevision, modRevision, version, value, lease });
  if (!isInterim(modRevision)) return kv;
  return new Proxy(kv, {
    get(target, name) {
      attempt.needsStored ||= assignedFields.has(name);
      return Reflect.get(target, name);
    },
  });
}
