// Invokes a call's listener in the caller's async context. The events come from a connection,
// resolver or timer that another call may have created. An exception from the listener fails only
// its own call.

import { AsyncResource } from "node:async_hooks";
import { emitAsWarning, invokeCallback } from "../../../base/async/invoke-callback.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import { Metadata } from "../metadata.ts";
import { textOf } from "../rpc-error.ts";
import type { CallCredentials, ClientCallHandle, ClientCallListener } from "../types.ts";

/** A listener that this library implements. */
export interface OwnListener extends ClientCallListener {
  /**
   * True if the listener runs no user code, so that the caller's async context need not be
   * restored.
   */
  readonly isQuiet: boolean;
}

const contextOptions = { requireManualDestroy: true };

export class CallerListener implements ClientCallListener {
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
    this.#tell(this.#listener.onHeaders, headers);
  }

  onMessage(message: Buffer, start: number, end: number, compressed: boolean): void {
    this.#tell(this.#listener.onMessage, message, start, end, compressed);
  }

  onDrain(): void {
    this.#tell(this.#listener.onDrain);
  }

  onEnd(code: StatusCode, message: string, trailers: Metadata): void {
    if (this.#failure === undefined) this.#tell(this.#listener.onEnd, code, message, trailers);
    else this.#tell(this.#listener.onEnd, Status.INTERNAL, this.#failure, trailers);
    if (this.#failure !== undefined) this.#tellOutermost(this.#failure, trailers);
  }

  #tell<Args extends unknown[]>(method: (...args: Args) => void, ...args: Args): void {
    try {
      const told: unknown = this.#context.runInAsyncScope(method, this.#listener, ...args);
      if (told instanceof Promise) told.catch((error) => this.#failLate(error));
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
  #failLate(error: unknown): void {
    const failure = this.#fail(error);
    this.#tellOutermost(failure, new Metadata());
  }

  #tellOutermost(failure: string, trailers: Metadata): void {
    const end = () => this.#outermost?.onEnd(Status.INTERNAL, failure, trailers);
    this.#context.runInAsyncScope(() => invokeCallback(end));
  }
}

export function isQuiet(listener: ClientCallListener): boolean {
  return (listener as Partial<OwnListener>).isQuiet === true;
}

/**
 * Binds call credentials to the current async context, because they may be invoked later from
 * another one.
 */
export function inCallersContext(credentials: CallCredentials): CallCredentials {
  const context = new AsyncResource("PortalCall", contextOptions);
  return (method) => context.runInAsyncScope(credentials, undefined, method);
}
