// Adapts one server call of the transport to grpc-js, and converts between bytes and messages.
//
// A message that has not been requested is buffered here, and the transport is paused meanwhile.
// The first status ends the call, and later ones are ignored. An exception from application code
// fails only its own call.

import type { StatusCode } from "../../../base/status.ts";
import { parseAddress } from "../../../base/text/address.ts";
import { readEnvironment } from "../../../io/platform/environment.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { Metadata as TransportMetadata } from "../../grpc/metadata.ts";
import type {
  CallContext,
  RawStreamCall,
  RawStreamHandler,
  RawUnaryCall,
  ServerCall,
} from "../../grpc/server-types.ts";
import { findHeader } from "../../http2/header-rules.ts";
import { type AuthContext, authContextOf } from "../auth-context.ts";
import { LogVerbosity, Status } from "../constants.ts";
import { type ServerMethodDefinition, trySerialize } from "../definitions.ts";
import { log } from "../logging.ts";
import { type Metadata, receivedMetadata, sentMetadata } from "../metadata.ts";
import { messageOf, type PartialStatusObject } from "../statuses.ts";
import { CallMetricRecorder, loadTrailer } from "./call-metric-recorder.ts";
import type {
  ConnectionInfo,
  InterceptingServerListener,
  ServerInterceptingCallInterface,
} from "./server-intercepting-call.ts";

export interface MethodSettings {
  readonly definition: ServerMethodDefinition;
  /** Whether the recorded load metrics are sent in the trailers. */
  readonly reportsLoad: boolean;
}

export abstract class ServedCall<Raw extends ServerCall = ServerCall>
  implements ServerInterceptingCallInterface
{
  protected readonly raw: Raw;
  protected buffered: Buffer | undefined;
  protected input: "open" | "ended" | "delivered" = "open";
  protected hasSentHeaders = false;
  readonly #method: ServerMethodDefinition;
  readonly #reportsLoad: boolean;
  #load: CallMetricRecorder | undefined;
  #listener: InterceptingServerListener | undefined;
  #isReadRequested = false;
  #isDelivering = false;
  #hasEnded = false;

  constructor(raw: Raw, method: MethodSettings) {
    this.raw = raw;
    this.#method = method.definition;
    this.#reportsLoad = method.reportsLoad;
  }

  protected abstract write(message: Buffer, onWritten: () => void): void;
  protected abstract finish(
    code: StatusCode,
    details: string,
    trailers: TransportMetadata | undefined,
  ): void;
  /** Called when no message is buffered any longer. */
  protected onBufferEmpty(): void {}

  /** Lets handlers and interceptors log their call. The transport's state is circular. */
  toJSON(): object {
    return { host: this.getHost(), peer: this.getPeer() };
  }

  start(listener: InterceptingServerListener): void {
    this.#listener = listener;
    if (!this.#hasEnded) listener.onReceiveMetadata(receivedMetadata(this.raw.headers, "request"));
  }

  startRead(): void {
    this.#isReadRequested = true;
    this.deliver();
  }

  sendMetadata(metadata: Metadata): void {
    if (this.#hasEnded || this.hasSentHeaders) return;
    const sent = sentMetadata(metadata, "response");
    this.hasSentHeaders = true;
    this.raw.sendHeaders(sent ?? {});
  }

  sendMessage(message: unknown, callback: () => void): void {
    if (this.#hasEnded) return;
    const bytes = trySerialize(this.#method.responseSerialize, message);
    if (typeof bytes === "string") {
      log(LogVerbosity.ERROR, `Cannot serialize a response of ${this.#method.path}:`, bytes);
      return this.sendStatus({
        code: Status.INTERNAL,
        details: withCause("Error serializing response", bytes),
      });
    }
    this.hasSentHeaders = true;
    this.write(bytes, callback);
  }

  sendStatus({ code, details, metadata }: PartialStatusObject): void {
    if (this.#hasEnded) return;
    let trailers: TransportMetadata | undefined;
    try {
      trailers = sentMetadata(metadata, "response");
    } catch (error) {
      return failWithException(this, this.#method.path, error);
    }
    if (this.#reportsLoad) {
      trailers ??= new TransportMetadata();
      trailers.set(loadTrailer, this.getMetricsRecorder().serialize());
    }
    this.onCancel();
    this.finish(code ?? Status.UNKNOWN, String(details ?? ""), trailers);
  }

  /**
   * Marks the call as ended, for any reason. The listener is notified after its streams have
   * emitted their pending events.
   */
  onCancel(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.buffered = undefined;
    setImmediate(ServedCall.#notifyEnd, this);
  }

  getPeer(): string {
    const { remoteAddress, remotePort } = this.getConnectionInfo();
    return remoteAddress === undefined ? "unknown" : `${remoteAddress}:${remotePort}`;
  }

  getDeadline(): number {
    return Math.round(Date.now() + this.raw.deadlineMs - systemClock.now());
  }

  getHost(): string {
    return findHeader(this.raw.headers, ":authority") ?? "";
  }

  getAuthContext(): AuthContext {
    return authContextOf(this.raw.peer);
  }

  getConnectionInfo(): ConnectionInfo {
    const [localAddress, localPort] = hostAndPort(this.raw.peer.localAddress);
    const [remoteAddress, remotePort] = hostAndPort(this.raw.peer.address);
    return { localAddress, localPort, remoteAddress, remotePort };
  }

  getMetricsRecorder(): CallMetricRecorder {
    this.#load ??= new CallMetricRecorder();
    return this.#load;
  }

  /**
   * Delivers the buffered message or the half-close if the listener has requested it. Reentrant
   * calls return immediately.
   */
  protected deliver(): void {
    if (this.#isDelivering) return;
    this.#isDelivering = true;
    try {
      while (
        this.#isReadRequested &&
        !this.#hasEnded &&
        (this.buffered !== undefined || this.input === "ended")
      )
        this.#deliverNext();
    } catch (error) {
      failWithException(this, this.#method.path, error);
    }
    this.#isDelivering = false;
    if (this.buffered === undefined) this.onBufferEmpty();
  }

  #deliverNext(): void {
    const bytes = this.buffered;
    this.#isReadRequested = false;
    this.buffered = undefined;
    if (bytes === undefined) {
      this.input = "delivered";
      return this.#listener?.onReceiveHalfClose();
    }
    let message: unknown;
    try {
      message = this.#method.requestDeserialize(bytes);
    } catch (error) {
      return this.sendStatus({
        code: Status.INTERNAL,
        details: withCause("Error deserializing request", messageOf(error)),
      });
    }
    this.#listener?.onReceiveMessage(message);
  }

  static #notifyEnd(call: ServedCall): void {
    try {
      call.#listener?.onCancel();
    } catch (error) {
      failWithException(call, call.#method.path, error);
    }
  }
}

/**
 * A unary call. Its request is complete when the call starts, and its response is sent together
 * with the status.
 */
export class ServedUnaryCall extends ServedCall<RawUnaryCall> {
  #response: Buffer | undefined;

  constructor(raw: RawUnaryCall, method: MethodSettings, request: Buffer) {
    super(raw, method);
    this.buffered = request;
    this.input = "ended";
    raw.onCancel = () => this.onCancel();
  }

  protected write(message: Buffer, onWritten: () => void): void {
    this.#response ??= message;
    onWritten();
  }

  protected finish(
    code: StatusCode,
    details: string,
    trailers: TransportMetadata | undefined,
  ): void {
    const response = this.#response;
    if (code !== Status.OK || response === undefined) return this.raw.fail(code, details, trailers);
    if (trailers !== undefined) this.raw.setTrailers(trailers);
    this.raw.reply(response, 0, response.length);
  }
}

export class ServedStreamCall extends ServedCall<RawStreamCall> implements RawStreamHandler {
  readonly #onWritten: (() => void)[] = [];

  constructor(raw: RawStreamCall, method: MethodSettings) {
    super(raw, method);
    if (!method.definition.requestStream) return;
    // In grpc-js the request stream ends when the client cancels, and handlers rely on that to
    // clean up.
    const { signal } = raw as RawStreamCall & CallContext;
    signal.onabort = () => {
      if (signal.reason?.code === Status.CANCELLED && this.input === "open") this.onHalfClose();
    };
  }

  onMessage(source: Buffer, start: number, end: number): void {
    this.buffered = source.subarray(start, end);
    this.deliver();
    if (this.buffered !== undefined) this.raw.pause();
  }

  onHalfClose(): void {
    this.input = "ended";
    this.deliver();
  }

  onDrain(): void {
    for (const onWritten of this.#onWritten.splice(0)) onWritten();
  }

  protected override onBufferEmpty(): void {
    this.raw.resume();
  }

  protected write(message: Buffer, onWritten: () => void): void {
    const isWritable = this.raw.write(message, 0, message.length);
    // An oversized message ends the call. If that happens while the call is being opened, the
    // transport has no handler to notify yet.
    if (this.raw.cancelled) this.onCancel();
    else if (isWritable) onWritten();
    else this.#onWritten.push(onWritten);
  }

  protected finish(
    code: StatusCode,
    details: string,
    trailers: TransportMetadata | undefined,
  ): void {
    // With trailers, the transport sends no headers for an empty response, and neither does grpc-js.
    this.raw.end(code, details, trailers ?? (this.hasSentHeaders ? undefined : {}));
  }
}

/**
 * Fails a call after application code has thrown. The details are logged for the operator and are
 * not sent to the client.
 */
export function failWithException(
  call: ServerInterceptingCallInterface,
  path: string,
  error: unknown,
): void {
  log(LogVerbosity.ERROR, `A handler or interceptor of ${path} failed:`, error);
  const details = sendsCauses()
    ? `Server method handler threw error ${messageOf(error)}`
    : "Unknown error";
  call.sendStatus({ code: Status.UNKNOWN, details, metadata: null });
}

/** The text of an exception may reveal secrets, so clients get it only if the operator opts in. */
function sendsCauses(): boolean {
  return readEnvironment().GRPC_NODE_DEBUG_SEND_ERROR_DETAILS === "true";
}

function withCause(details: string, cause: string): string {
  return sendsCauses() ? `${details}: ${cause}` : details;
}

/** Splits an address into host and port. Both are undefined for a Unix socket. */
function hostAndPort(address = ""): [host?: string, port?: number] {
  const parsed = parseAddress(address);
  return typeof parsed === "string" ? [] : [parsed.host, parsed.port];
}
