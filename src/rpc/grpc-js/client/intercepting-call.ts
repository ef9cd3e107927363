// Client interceptors (gRFC L5). An `InterceptingCall` wraps the next call. Its requester
// intercepts outbound operations, and its listener intercepts inbound events.

import type { AuthContext } from "../auth-context.ts";
import type { Status } from "../constants.ts";
import type { Hook, Untyped, WriteCallback } from "../definitions.ts";
import { HookSequencer } from "../hook-sequencer.ts";
import type { Metadata } from "../metadata.ts";
import type { StatusObject } from "../statuses.ts";

/** The completion callback and the flags of one outgoing message. */
export interface MessageContext {
  /** Called when the next message may be sent. */
  callback?: WriteCallback;
  /** The write flags. The bit with the value 2 sends the message uncompressed. */
  flags?: number;
  /** @internal Called instead of `callback` if the call has ended and accepts no more writes. */
  onRefused?: (status: StatusObject | undefined) => void;
}

/** Receives the inbound events of a call. */
export interface InterceptingListener {
  /** Called with the response headers when they arrive. */
  onReceiveMetadata(metadata: Metadata): void;
  /** Called with each response message. */
  onReceiveMessage(message: Untyped): void;
  /** Called once with the final status and the trailers. */
  onReceiveStatus(status: StatusObject): void;
}

/**
 * The hooks with which a client interceptor sees inbound events. An omitted hook passes its event
 * on.
 */
export interface Listener {
  /** Intercepts the response headers. */
  onReceiveMetadata?: Hook<Metadata>;
  /** Intercepts each response message. */
  onReceiveMessage?: Hook<Untyped>;
  /** Intercepts the final status and the trailers. */
  onReceiveStatus?: Hook<StatusObject>;
}

/**
 * The hooks with which a client interceptor sees outbound operations. Each must call `next` to
 * continue.
 */
export interface Requester {
  /**
   * Intercepts the request headers. Pass a `Listener` to `next` to intercept inbound events too.
   */
  start?: (
    metadata: Metadata,
    listener: InterceptingListener,
    next: (metadata: Metadata, listener: InterceptingListener | Listener) => void,
  ) => void;
  /** Intercepts each request message. */
  sendMessage?: Hook<Untyped>;
  /** Intercepts the end of the requests. */
  halfClose?: (next: () => void) => void;
  /** Intercepts a cancellation by the client. */
  cancel?: (next: () => void) => void;
}

/** One link in the interceptor chain of a client call. */
export interface InterceptingCallInterface {
  /** Sends the request headers, and directs the call's inbound events to `listener`. */
  start(metadata: Metadata, listener?: Partial<InterceptingListener>): void;
  /** Sends a request without reporting when the next one may follow. */
  sendMessage(message: Untyped): void;
  /** Sends a request with write flags and a completion callback. */
  sendMessageWithContext(context: MessageContext, message: Untyped): void;
  /** Signals to the server that no more requests follow. */
  halfClose(): void;
  /** Requests one more message. */
  startRead(): void;
  /** Cancels the call, and reports this status to its listener. */
  cancelWithStatus(code: Status, details: string): void;
  /** Returns the server's address, or the channel's target while the call has no connection. */
  getPeer(): string;
  /** Returns the server's verified identity, or null while the call has no connection. */
  getAuthContext(): AuthContext | null;
}

/** The call that a client interceptor returns, which wraps the next call in the chain. */
export class InterceptingCall implements InterceptingCallInterface {
  readonly #next: InterceptingCallInterface;
  readonly #requester: Requester;
  readonly #outgoing = new HookSequencer();

  constructor(nextCall: InterceptingCallInterface, requester?: Requester) {
    this.#next = nextCall;
    this.#requester = requester ?? {};
  }

  start(metadata: Metadata, listener?: Partial<InterceptingListener>): void {
    const outer: InterceptingListener = {
      onReceiveMetadata: (received) => listener?.onReceiveMetadata?.(received),
      onReceiveMessage: (message) => listener?.onReceiveMessage?.(message),
      onReceiveStatus: (status) => listener?.onReceiveStatus?.(status),
    };
    const requester = this.#requester;
    this.#outgoing.metadata<[Metadata, InterceptingListener | Listener]>(
      requester.start &&
        ((_, next) => requester.start?.(metadata, outer, (...passed) => next(passed))),
      [metadata, outer],
      ([sent, own = outer]) =>
        this.#next.start(sent, isInterceptingListener(own) ? own : withHooks(own, outer)),
    );
  }

  sendMessage(message: Untyped): void {
    this.sendMessageWithContext({}, message);
  }

  sendMessageWithContext(context: MessageContext, message: Untyped): void {
    this.#outgoing.message(this.#requester.sendMessage?.bind(this.#requester), message, (sent) =>
      this.#next.sendMessageWithContext(context, sent),
    );
  }

  halfClose(): void {
    this.#outgoing.halfClose(this.#requester.halfClose?.bind(this.#requester), () =>
      this.#next.halfClose(),
    );
  }

  startRead(): void {
    this.#next.startRead();
  }

  cancelWithStatus(code: Status, details: string): void {
    const cancel = () => this.#next.cancelWithStatus(code, details);
    if (this.#requester.cancel) this.#requester.cancel(cancel);
    else cancel();
  }

  getPeer(): string {
    return this.#next.getPeer();
  }

  getAuthContext(): AuthContext | null {
    return this.#next.getAuthContext();
  }
}

/** Distinguishes the two kinds of listener. They differ only in the number of parameters. */
function isInterceptingListener(
  listener: InterceptingListener | Listener,
): listener is InterceptingListener {
  return listener.onReceiveMetadata?.length === 1;
}

function withHooks(hooks: Listener, outer: InterceptingListener): InterceptingListener {
  const incoming = new HookSequencer();
  return {
    onReceiveMetadata: (metadata) =>
      incoming.metadata(hooks.onReceiveMetadata?.bind(hooks), metadata, outer.onReceiveMetadata),
    onReceiveMessage: (message) =>
      incoming.message(hooks.onReceiveMessage?.bind(hooks), message, outer.onReceiveMessage),
    onReceiveStatus: (status) =>
      incoming.end(hooks.onReceiveStatus?.bind(hooks), status, outer.onReceiveStatus),
  };
}
