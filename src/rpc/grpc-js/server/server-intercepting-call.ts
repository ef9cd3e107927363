// Server interceptors (gRFC L112). A `ServerInterceptingCall` wraps the call that is closer to the
// network. Its listener intercepts inbound events, and its responder intercepts outbound
// operations.

import type { AuthContext } from "../auth-context.ts";
import type { Deadline, Hook, ServerMethodDefinition, Untyped } from "../definitions.ts";
import { HookSequencer } from "../hook-sequencer.ts";
import { Metadata } from "../metadata.ts";
import type { PartialStatusObject } from "../statuses.ts";
import type { CallMetricRecorder } from "./call-metric-recorder.ts";

export interface InterceptingServerListener {
  onReceiveMetadata(metadata: Metadata): void;
  onReceiveMessage(message: Untyped): void;
  onReceiveHalfClose(): void;
  /** Called last on every call, regardless of how the call ended. */
  onCancel(): void;
}

export interface FullServerListener {
  onReceiveMetadata: Hook<Metadata>;
  onReceiveMessage: Hook<Untyped>;
  onReceiveHalfClose: (next: () => void) => void;
  onCancel: () => void;
}

export interface FullResponder {
  start: (next: (listener?: ServerListener) => void) => void;
  sendMetadata: Hook<Metadata>;
  sendMessage: Hook<Untyped>;
  sendStatus: Hook<PartialStatusObject>;
}

export type ServerListener = Partial<FullServerListener>;
export type Responder = Partial<FullResponder>;

export interface ConnectionInfo {
  localAddress?: string | undefined;
  localPort?: number | undefined;
  remoteAddress?: string | undefined;
  remotePort?: number | undefined;
}

/** Information about a call that is available to both interceptors and handlers. */
export interface ServerCallInfo {
  getPeer(): string;
  getDeadline(): Deadline;
  getHost(): string;
  getAuthContext(): AuthContext;
  getConnectionInfo(): ConnectionInfo;
  getMetricsRecorder(): CallMetricRecorder;
}

export interface ServerInterceptingCallInterface extends ServerCallInfo {
  start(listener: InterceptingServerListener): void;
  /** Requests one more message, or the end of the request stream. */
  startRead(): void;
  sendMetadata(metadata: Metadata): void;
  /** Sends a message, and calls back when the next one may be sent. */
  sendMessage(message: Untyped, callback: () => void): void;
  sendStatus(status: PartialStatusObject): void;
}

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
