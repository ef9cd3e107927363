// Client interceptors (gRFC L5). An `InterceptingCall` wraps the next call. Its requester
// intercepts outbound operations, and its listener intercepts inbound events.

import type { AuthContext } from "../auth-context.ts";
import type { Status } from "../constants.ts";
import type { Hook, Untyped, WriteCallback } from "../definitions.ts";
import { HookSequencer } from "../hook-sequencer.ts";
import type { Metadata } from "../metadata.ts";
import type { StatusObject } from "../statuses.ts";

export interface MessageContext {
  /** Called when the next message may be sent. */
  callback?: WriteCallback;
  flags?: number;
  /** @internal Called instead of `callback` if the call has ended and accepts no more writes. */
  onRefused?: (status: StatusObject | undefined) => void;
}

/** Receives the inbound events of a call. */
export interface InterceptingListener {
  onReceiveMetadata(metadata: Metadata): void;
  onReceiveMessage(message: Untyped): void;
  onReceiveStatus(status: StatusObject): void;
}

export interface Listener {
  onReceiveMetadata?: Hook<Metadata>;
  onReceiveMessage?: Hook<Untyped>;
  onReceiveStatus?: Hook<StatusObject>;
}

export interface Requester {
  start?: (
    metadata: Metadata,
    listener: InterceptingListener,
    next: (metadata: Metadata, listener: InterceptingListener | Listener) => void,
  ) => void;
  sendMessage?: Hook<Untyped>;
  halfClose?: (next: () => void) => void;
  cancel?: (next: () => void) => void;
}

export interface InterceptingCallInterface {
  start(metadata: Metadata, listener?: Partial<InterceptingListener>): void;
  sendMessage(message: Untyped): void;
  sendMessageWithContext(context: MessageContext, message: Untyped): void;
  halfClose(): void;
  /** Requests one more message. */
  startRead(): void;
  cancelWithStatus(code: Status, details: string): void;
  getPeer(): string;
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
