// Invokes a call's listener in the caller's async context. The events come from a connection,
// resolver or timer that another call may have created. An exception from the listener fails only
// its own call.

import { AsyncResource } from "node:async_hooks";
import { emitAsWarning, invokeCallback } from "../../../base/async/invoke-callback.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { CallCredentials, ClientCallHandle, ClientCallListener } from "../client-types.ts";
import { Metadata } from "../metadata.ts";
import { textOf } from "../rpc-error.ts";

/** A listener that this library implements. */
export interface InternalListener extends ClientCallListener {
  /**
   * True if the listener runs no user code, so that the caller's async context need not be
   * restored.
   */
  readonly skipsContext: boolean;
}

const contextOptions = { requireManualDestroy: true };

export class CallerContextListener implements ClientCallListener {
  /** The call, set as soon as it has started. */
  call: ClientCallHandle | undefined;
  readonly #context = new AsyncResource("PortalCall", contextOptions);
  readonly #listener: ClientCallListener;
  readonly #outermost: ClientCallListener | undefined;
  #failure: string | undefined;

  /**
   * `outermost` is the caller's own listener when `listener` may belong to an interceptor. If
   * `listener` fails, `outermost` is notified of the end directly.
   */
  constructor(listener: ClientCallListener, outermost: ClientCallListener | undefined) {
    this.#listener = listener;
    this.#outermost = outermost;
  }

  onHeaders(headers: Metadata): void {
    this.#invoke(this.#listener.onHeaders, headers);
  }

  onMessage(message: Buffer, start: number, end: number, compressed: boolean): void {
    this.#invoke(this.#listener.onMessage, message, start, end, compressed);
  }

  onDrain(): void {
    this.#invoke(this.#listener.onDrain);
  }

  onEnd(code: StatusCode, message: string, trailers: Metadata): void {
    if (this.#failure === undefined) this.#invoke(this.#listener.onEnd, code, message, trailers);
    else this.#invoke(this.#listener.onEnd, Status.INTERNAL, this.#failure, trailers);
    if (this.#failure !== undefined) this.#notifyOutermost(this.#failure, trailers);
  }

  #invoke<Args extends unknown[]>(method: (...args: Args) => void, ...args: Args): void {
    try {
      const result: unknown = this.#context.runInAsyncScope(method, this.#listener, ...args);
      if (result instanceof Promise) result.catch((error) => this.#failAsync(error));
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): string {
    emitAsWarning(error);
    this.#failure ??= `the call's listener threw an error: ${textOf(error)}`;
    this.call?.cancel(this.#failure);
    return this.#failure;
  }

  /**
   * Handles the rejection of an async listener. The call may already have ended without the caller
   * being notified.
   */
  #failAsync(error: unknown): void {
    const failure = this.#fail(error);
    this.#notifyOutermost(failure, new Metadata());
  }

  #notifyOutermost(failure: string, trailers: Metadata): void {
    const end = () => this.#outermost?.onEnd(Status.INTERNAL, failure, trailers);
    this.#context.runInAsyncScope(() => invokeCallback(end));
  }
}

export function skipsContext(listener: ClientCallListener): boolean {
  return (listener as Partial<InternalListener>).skipsContext === true;
}

/**
 * Binds call credentials to the current async context, because they may be invoked later from
 * another one.
 */
export function bindToCallerContext(credentials: CallCredentials): CallCredentials {
  const context = new AsyncResource("PortalCall", contextOptions);
  return (method) => context.runInAsyncScope(credentials, undefined, method);
}
