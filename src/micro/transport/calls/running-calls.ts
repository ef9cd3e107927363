// Tracks a server's in-flight calls, with their signals and deadlines. A call counts until its
// handler returns, even if it was cancelled. A client therefore cannot bypass the concurrency limit
// by starting and cancelling calls repeatedly.

import { AsyncResource } from "node:async_hooks";
import { Wakeup } from "../../../base/async/wakeup.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { type DeadlineEntry, DeadlineWheel } from "../../../rpc/grpc/deadline-wheel.ts";
import type { CallContext } from "../transport.ts";
import { deadlineError } from "./call-error.ts";

/** Maximum number of running handlers per listener or connection. Further calls are refused. */
export const maxRunning = 10_000;

/** A call whose handler is running. */
export class RunningCall {
  readonly context: CallContext;
  readonly #onFinish: (call: RunningCall) => void;
  #controller: AbortController | undefined;
  /** The async context that first read the signal. Abort listeners run in it. */
  #context: AsyncResource | undefined;
  #reason: Error | undefined;
  deadline: DeadlineEntry | undefined = undefined;

  constructor(peer: string, onFinish: (call: RunningCall) => void) {
    this.#onFinish = onFinish;
    this.context = new LazyContext(peer, this);
  }

  /** Aborts the handler's signal. */
  abort(reason: Error): void {
    this.#reason ??= reason;
    const controller = this.#controller;
    // The timer or socket that triggers the abort may belong to another call's context.
    if (controller) this.#context?.runInAsyncScope(controller.abort, controller, reason);
  }

  /** Records that the handler has returned. */
  finish(): void {
    this.#onFinish(this);
  }

  /**
   * The call's signal. It is created lazily, because it costs as much as the rest of a short call.
   */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    this.#context ??= new AsyncResource("PortalCall", { requireManualDestroy: true });
    if (this.#reason !== undefined) this.#controller.abort(this.#reason);
    return this.#controller.signal;
  }
}

/**
 * A CallContext with a lazy `signal`. It is an own property, so that spreading the context copies
 * it. All instances share one getter, because a closure per call is expensive.
 */
class LazyContext implements CallContext {
  static readonly #signal = {
    enumerable: true,
    get(this: LazyContext): AbortSignal {
      return this.#call.signal;
    },
  };
  declare readonly signal: AbortSignal;
  readonly peer: string;
  readonly #call: RunningCall;

  constructor(peer: string, call: RunningCall) {
    this.peer = peer;
    this.#call = call;
    Object.defineProperty(this, "signal", LazyContext.#signal);
  }
}

export class RunningCalls {
  readonly #clock: Clock;
  readonly #deadlines: DeadlineWheel;
  #count = 0;
  readonly #idle = new Wakeup();
  readonly #onFinish = ({ deadline }: RunningCall): void => {
    if (deadline !== undefined) this.#deadlines.remove(deadline);
    this.#count--;
    if (this.#count === 0) this.#idle.wake();
  };

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#deadlines = new DeadlineWheel(clock);
  }

  get count(): number {
    return this.#count;
  }

  /**
   * Starts tracking a call. If the deadline passes before the handler returns, calls `onDeadline`
   * and then aborts the signal.
   */
  begin(peer: string, timeoutMs: number, onDeadline: () => void): RunningCall {
    this.#count++;
    const call = new RunningCall(peer, this.#onFinish);
    if (timeoutMs !== Number.POSITIVE_INFINITY) {
      call.deadline = this.#deadlines.add(this.#clock.now() + timeoutMs, () => {
        onDeadline();
        call.abort(deadlineError());
      });
    }
    return call;
  }

  /** Resolves when no handler is running, or after `graceMs`. */
  async idle(graceMs: number): Promise<void> {
    if (this.#count > 0 && graceMs > 0) await this.#idle.waitAtMost(this.#clock, graceMs);
  }
}
