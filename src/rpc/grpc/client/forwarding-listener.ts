// Listeners that forward every event to another listener. Subclasses override the events that
// they need to observe.

import { invokeCallback } from "../../../base/async/invoke-callback.ts";
import type { StatusCode } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { CallReport, ClientCallListener } from "../client-types.ts";
import type { Metadata } from "../metadata.ts";
import type { MethodInfo } from "../types.ts";

export class ForwardingListener implements ClientCallListener {
  readonly #listener: ClientCallListener;

  constructor(listener: ClientCallListener) {
    this.#listener = listener;
  }

  onHeaders(headers: Metadata): void {
    this.#listener.onHeaders(headers);
  }

  onMessage(message: Buffer, start: number, end: number, compressed: boolean): void {
    this.#listener.onMessage(message, start, end, compressed);
  }

  onDrain(): void {
    this.#listener.onDrain();
  }

  onEnd(code: StatusCode, message: string, trailers: Metadata): void {
    this.#listener.onEnd(code, message, trailers);
  }
}

/**
 * Forwards a call's events to its listener, and then reports the result to the call's `onFinish`
 * callback.
 */
export class FinishListener extends ForwardingListener {
  /** The call, set as soon as it has started. */
  call: { readonly attempts: number } = { attempts: 0 };
  readonly #method: MethodInfo;
  readonly #onFinish: (report: CallReport) => void;
  readonly #clock: Clock;
  readonly #startedMs: number;
  readonly #startedWallMs: number;

  constructor(
    method: MethodInfo,
    listener: ClientCallListener,
    onFinish: (report: CallReport) => void,
    clock: Clock,
  ) {
    super(listener);
    this.#method = method;
    this.#onFinish = onFinish;
    this.#clock = clock;
    this.#startedMs = clock.now();
    this.#startedWallMs = clock.wallNow();
  }

  override onEnd(code: StatusCode, message: string, trailers: Metadata): void {
    super.onEnd(code, message, trailers);
    invokeCallback(this.#onFinish, {
      method: this.#method,
      code,
      message,
      trailers,
      startedMs: this.#startedWallMs,
      durationMs: this.#clock.now() - this.#startedMs,
      attempts: this.call.attempts,
    });
  }
}
