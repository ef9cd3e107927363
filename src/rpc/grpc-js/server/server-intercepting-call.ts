// Server interceptors (gRFC L112). A `ServerInterceptingCall` wraps the call that is closer to the
// network. Its listener intercepts inbound events, and its responder intercepts outbound
// operations.

import type { AuthContext } from "../auth-context.ts";
import type { Deadline, Hook, ServerMethodDefinition, Untyped } from "../definitions.ts";
import { HookSequencer } from "../hook-sequencer.ts";
import { Metadata } from "../metadata.ts";
import type { PartialStatusObject } from "../statuses.ts";
import type { CallMetricRecorder } from "./call-metric-recorder.ts";

/** Receives the inbound events of a server call. */
export interface InterceptingServerListener {
  /** Called first, with the request headers. */
  onReceiveMetadata(metadata: Metadata): void;
  /** Called with each request message. */
  onReceiveMessage(message: Untyped): void;
  /** Called when the client has finished sending. */
  onReceiveHalfClose(): void;
  /** Called last on every call, regardless of how the call ended. */
  onCancel(): void;
}

/** All hooks with which a server interceptor can see inbound events. */
export interface FullServerListener {
  /** Intercepts the request headers. */
  onReceiveMetadata: Hook<Metadata>;
  /** Intercepts each request message. */
  onReceiveMessage: Hook<Untyped>;
  /** Intercepts the end of the requests. */
  onReceiveHalfClose: (next: () => void) => void;
  /** Called last on every call, regardless of how the call ended. */
  onCancel: () => void;
}

/** All hooks with which a server interceptor can see outbound operations. */
export interface FullResponder {
  /**
   * Intercepts the start of the call. Pass a listener to `next` to intercept inbound events too.
   */
  start: (next: (listener?: ServerListener) => void) => void;
  /** Intercepts the response headers. */
  sendMetadata: Hook<Metadata>;
  /** Intercepts each response message. */
  sendMessage: Hook<Untyped>;
  /** Intercepts the final status and the trailers. */
  sendStatus: Hook<PartialStatusObject>;
}

/** A server interceptor's hooks for inbound events. An omitted hook passes its event on. */
export type ServerListener = Partial<FullServerListener>;
/**
 * A server interceptor's hooks for outbound operations. An omitted hook passes its operation on.
 */
export type Responder = Partial<FullResponder>;

/** The two ends of a call's TCP connection. */
export interface ConnectionInfo {
  /** The server's IP address. */
  localAddress?: string | undefined;
  /** The port on which the server accepted the connection. */
  localPort?: number | undefined;
  /** The client's IP address. */
  remoteAddress?: string | undefined;
  /** The port from which the client connected. */
  remotePort?: number | undefined;
}

/** Information about a call that is available to both interceptors and handlers. */
export interface ServerCallInfo {
  /** Returns the client's address and port. */
  getPeer(): string;
  /** Returns when the call expires, or Infinity if the client set no deadline. */
  getDeadline(): Deadline;
  /** Returns the `:authority` that the client requested. */
  getHost(): string;
  /** Returns the client's identity, which is empty without a verified certificate. */
  getAuthContext(): AuthContext;
  /** Returns the addresses and ports of both ends of the connection. */
  getConnectionInfo(): ConnectionInfo;
  /** Returns the recorder for this call's load report. */
  getMetricsRecorder(): CallMetricRecorder;
}

/** One link in the interceptor chain of a server call. */
export interface ServerInterceptingCallInterface extends ServerCallInfo {
  /** Starts delivering the call's inbound events to `listener`. */
  start(listener: InterceptingServerListener): void;
  /** Requests one more message, or the end of the request stream. */
  startRead(): void;
  /** Sends the response headers. Call it before the first response. */
  sendMetadata(metadata: Metadata): void;
  /** Sends a message, and calls back when the next one may be sent. */
  sendMessage(message: Untyped, callback: () => void): void;
  /** Ends the call with a status and optional trailers. */
  sendStatus(status: PartialStatusObject): void;
}

/** Wraps a server call, usually as `new ServerInterceptingCall(call, responder)`. */
export type ServerInterceptor = (
  method: ServerMethodDefinition,
  call: ServerInterceptingCallInterface,
) => ServerInterceptingCall;

/** The call that a server interceptor returns, which wraps the next call in the chain. */
export class ServerInterceptingCall implements ServerInterceptingCallInterface {
  readonly #next: ServerInterceptingCallInterface;
  readonly #responder: Responder;
  readonly #outgoing = new HookSequencer();
  #hasSentMetadata = false;

  constructor(nextCall: ServerInterceptingCallInterface, responder?: Responder) {
    this.#next = nextCall;
    this.#responder = responder ?? {};
  }

  start(listener: InterceptingServerListener): void {
    const start = (hooks?: ServerListener) =>
      this.#next.start(hooks ? withHooks(hooks, listener) : listener);
    if (this.#responder.start) this.#responder.start(start);
    else start();
  }

  startRead(): void {
    this.#next.startRead();
  }

  sendMetadata(metadata: Metadata): void {
    this.#hasSentMetadata = true;
    this.#outgoing.metadata(this.#responder.sendMetadata?.bind(this.#responder), metadata, (sent) =>
      this.#next.sendMetadata(sent),
    );
  }

  sendMessage(message: Untyped, callback: () => void): void {
    if (!this.#hasSentMetadata) this.sendMetadata(new Metadata());
    this.#outgoing.message(this.#responder.sendMessage?.bind(this.#responder), message, (sent) =>
      this.#next.sendMessage(sent, callback),
    );
  }

  sendStatus(status: PartialStatusObject): void {
    this.#outgoing.end(this.#responder.sendStatus?.bind(this.#responder), status, (sent) =>
      this.#next.sendStatus(sent),
    );
  }

  getPeer(): string {
    return this.#next.getPeer();
  }

  getDeadline(): Deadline {
    return this.#next.getDeadline();
  }

  getHost(): string {
    return this.#next.getHost();
  }

  getAuthContext(): AuthContext {
    return this.#next.getAuthContext();
  }

  getConnectionInfo(): ConnectionInfo {
    return this.#next.getConnectionInfo();
  }

  getMetricsRecorder(): CallMetricRecorder {
    return this.#next.getMetricsRecorder();
  }
}

function withHooks(
  hooks: ServerListener,
  inner: InterceptingServerListener,
): InterceptingServerListener {
  const incoming = new HookSequencer();
  // Values that a hook forwards after the call has ended are dropped.
  let open: InterceptingServerListener | undefined = inner;
  return {
    onReceiveMetadata: (metadata) =>
      incoming.metadata(hooks.onReceiveMetadata?.bind(hooks), metadata, (passed) =>
        open?.onReceiveMetadata(passed),
      ),
    onReceiveMessage: (message) =>
      incoming.message(hooks.onReceiveMessage?.bind(hooks), message, (passed) =>
        open?.onReceiveMessage(passed),
      ),
    onReceiveHalfClose: () =>
      incoming.halfClose(hooks.onReceiveHalfClose?.bind(hooks), () => open?.onReceiveHalfClose()),
    onCancel() {
      open = undefined;
      hooks.onCancel?.();
      inner.onCancel();
    },
  };
}
