// The calls that a server's handler works on: how many there are, their signals and their time. A call counts until its
// handler has returned, also when nobody waits for the answer any more: who calls and gives up at once, again and
// again, gets no further than who waits.

import { AsyncResource } from "node:async_hooks";
import { Wakeup } from "../../../base/async/wakeup.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { type DeadlineEntry, DeadlineWheel } from "../../../rpc/grpc/deadline-wheel.ts";
import type { CallContext } from "../transport.ts";
import { deadlineError } from "./call-error.ts";

/** Handlers at work for one listener or connection; more calls are refused. */
export const maxRunning = 10_000;

/** One call that a handler works on. */
export class RunningCall {
  readonly context: CallContext;
  readonly #onFinish: (call: RunningCall) => void;
  #controller: AbortController | undefined;
  /** That of who asked for the signal: who listens to it is called there. */
  #context: AsyncResource | undefined;
  #reason: Error | undefined;
  deadline: DeadlineEntry | undefined = undefined;

  constructor(peer: string, onFinish: (call: RunningCall) => void) {
    this.#onFinish = onFinish;
    this.context = new LazyContext(peer, this);
  }

  /** Tells the handler that nobody waits any more. */
  abort(reason: Error): void {
    this.#reason ??= reason;
    const controller = this.#controller;
    // A timer or socket that tells it may be that of another call.
    if (controller) this.#context?.runInAsyncScope(controller.abort, controller, reason);
  }

  /** The handler has returned. */
  finish(): void {
    this.#onFinish(this);
  }

  /** Made when somebody asks: it costs as much as all else that a short call needs. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    this.#context ??= new AsyncResource("PortalCall", { requireManualDestroy: true });
    if (this.#reason !== undefined) this.#controller.abort(this.#reason);
    return this.#controller.signal;
  }
}

/** `signal` is a property of its own, so that copies have it too. All share its getter: a new one for each is costly. */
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

  /** `onDeadline` is called when the time is over before the handler has returned; then the signal aborts. */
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

  /** Resolves when no handler is at work, or `graceMs` are over. */
  async idle(graceMs: number): Promise<void> {
    if (this.#count > 0 && graceMs > 0) await this.#idle.waitAtMost(this.#clock, graceMs);
  }
}
