// Tells a call's listener what comes for it, in the asynchronous context of who made the call: it comes from a connection, a
// resolver or a timer that others may have begun. What the listener throws ends its own call, and nothing else.

import { AsyncResource } from "node:async_hooks";
import { emitAsWarning, invokeCallback } from "../../../base/async/invoke-callback.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import { Metadata } from "../metadata.ts";
import { textOf } from "../rpc-error.ts";
import type { CallCredentials, ClientCallHandle, ClientCallListener } from "../types.ts";

/** One of the library's own. */
export interface OwnListener extends ClientCallListener {
  /** It calls nothing that a user gave: it needs no context. */
  readonly isQuiet: boolean;
}

const contextOptions = { requireManualDestroy: true };

export class CallerListener implements ClientCallListener {
  /** Set as soon as it has begun. */
  call: ClientCallHandle | undefined;
  readonly #context = new AsyncResource("PortalCall", contextOptions);
  readonly #listener: ClientCallListener;
  readonly #outermost: ClientCallListener | undefined;
  #failure: string | undefined;

  /** `outermost`: who waits for the end, where the listener is an interceptor's. It hears of the end once more. */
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
    this.#failure ??= `a listener of the call failed: ${textOf(error)}`;
    this.call?.cancel(this.#failure);
    return this.#failure;
  }

  /** The call may have ended meanwhile, without anybody's hearing of it. */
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

/** They may be asked later, by whatever begins the call then. */
export function inCallersContext(credentials: CallCredentials): CallCredentials {
  const context = new AsyncResource("PortalCall", contextOptions);
  return (method) => context.runInAsyncScope(credentials, undefined, method);
}
