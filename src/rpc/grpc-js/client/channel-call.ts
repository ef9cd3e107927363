// Adapts one transport call to the byte-level call interface of grpc-js.
//
// The transport pushes messages, whereas grpc-js requests them one at a time. A message that has
// not been requested is buffered here, and the transport is paused meanwhile.
//
// The listener runs in the caller's async context. It receives the status exactly once, and never
// synchronously from a method that it called.

import { AsyncResource } from "node:async_hooks";
import type { EventEmitter } from "node:events";
import type { StatusCode } from "../../../base/status.ts";
import { hostOf } from "../../../base/text/address.ts";
import type { InternalListener } from "../../grpc/client/caller-context-listener.ts";
import type { Channel as Transport } from "../../grpc/client/channel.ts";
import type { Metadata as TransportMetadata } from "../../grpc/metadata.ts";
import type { CallOptions, ClientCallHandle, Encoding } from "../../grpc/types.ts";
import { afterPromises } from "../after-promises.ts";
import { type AuthContext, authContextOf } from "../auth-context.ts";
import { Status } from "../constants.ts";
import type { Deadline, WriteCallback } from "../definitions.ts";
import { Metadata, receivedMetadata, sentMetadata } from "../metadata.ts";
import { unlimited } from "../options.ts";
import { messageOf, type StatusObject } from "../statuses.ts";
import type { CallCredentials } from "./call-credentials.ts";
import type {
  InterceptingCallInterface,
  InterceptingListener,
  MessageContext,
} from "./intercepting-call.ts";
import { receivedStatus } from "./received-status.ts";

export interface BytesCall extends Omit<InterceptingCallInterface, "sendMessage" | "start"> {
  start(metadata: Metadata, listener: InterceptingListener): void;
  setCredentials(credentials: CallCredentials): void;
}

/** State shared by all calls of a channel. */
export interface CallRoute {
  readonly transport: Transport;
  readonly target: string;
  readonly authority: string;
  readonly credentials: CallCredentials | undefined;
  /**
   * Callbacks that cancel wait-for-ready calls. The channel invokes them when it closes, because
   * its transport may stay open for other channels.
   */
  readonly waiting: Set<() => void>;
  readonly encoding: Encoding | undefined;
}

/** Marks a message that ends the stream in the same DATA frame. */
export const lastMessage: MessageContext = {};

const noCompressFlag = 2;
const contextOptions = { requireManualDestroy: true };

/**
 * Maximum number of writes that are acknowledged after the call has ended. A writer that waits for
 * its callback can continue, and an endless writer eventually stops.
 */
const maxLateWrites = 1_024;

/** Status codes that only a server may produce (gRFC A54). */
const serverOnlyCodes: ReadonlySet<Status> = new Set([
  Status.OK,
  Status.INVALID_ARGUMENT,
  Status.NOT_FOUND,
  Status.ALREADY_EXISTS,
  Status.FAILED_PRECONDITION,
  Status.ABORTED,
  Status.OUT_OF_RANGE,
  Status.DATA_LOSS,
]);

export class ChannelCall implements BytesCall, InternalListener {
  readonly skipsContext = true;
  readonly #route: CallRoute;
  readonly #path: string;
  readonly #deadlineMs: number;
  readonly #host: string | undefined;
  #context: AsyncResource | undefined;
  #credentials: CallCredentials | undefined;
  #listener: InterceptingListener | undefined;
  #handle: ClientCallHandle | undefined;
  #status: StatusObject | undefined;
  #isReadRequested = false;
  #buffered: Buffer | undefined;
  #onWritten: WriteCallback | undefined;
  #lateWrites = 0;
  #detachFromChannel: (() => void) | undefined;
  #detachFromParent: (() => void) | undefined;

  constructor(route: CallRoute, path: string, deadlineMs: number, host: string | undefined) {
    this.#route = route;
    this.#path = path;
    this.#deadlineMs = deadlineMs;
    this.#host = host;
    this.#credentials = route.credentials;
  }

  cancelWith(parent: EventEmitter): void {
    const cancel = () => this.cancelWithStatus(Status.CANCELLED, "Cancelled by parent call");
    parent.on("cancelled", cancel);
    this.#detachFromParent = () => parent.off("cancelled", cancel);
  }

  setCredentials(credentials: CallCredentials): void {
    this.#credentials = this.#route.credentials?.compose(credentials) ?? credentials;
  }

  start(metadata: Metadata, listener: InterceptingListener): void {
    this.#context = new AsyncResource("PortalCall", contextOptions);
    this.#listener = listener;
    if (this.#status !== undefined) return this.#notifyEnd();
    const options = this.#optionsWith(metadata);
    if (options.timeoutMs === 0)
      return this.cancelWithStatus(
        Status.DEADLINE_EXCEEDED,
        "Deadline exceeded before the call began",
      );
    if (options.waitForReady) this.#cancelOnChannelClose();
    try {
      this.#handle = this.#route.transport.rawStream(this.#path, this, options);
    } catch (error) {
      this.cancelWithStatus(Status.INTERNAL, messageOf(error));
    }
  }

  sendMessageWithContext(context: MessageContext, message: Buffer): void {
    const handle = this.#handle;
    const { callback, flags = 0 } = context;
    if (handle === undefined || this.#status !== undefined) {
      if (callback && this.#lateWrites++ < maxLateWrites) setImmediate(callback);
      return;
    }
    if (context === lastMessage && handle.writeLast)
      return handle.writeLast(message, 0, message.length);
    const options = flags & noCompressFlag ? { compress: false } : undefined;
    if (handle.write(message, 0, message.length, options)) callback?.();
    else this.#onWritten = callback;
  }

  halfClose(): void {
    this.#handle?.halfClose();
  }

  startRead(): void {
    if (this.#isReadRequested) return;
    this.#isReadRequested = true;
    if (this.#buffered !== undefined) process.nextTick(() => this.#deliverBuffered());
  }

  cancelWithStatus(code: Status, details: string): void {
    this.#end({ code, details, metadata: new Metadata() });
    this.#handle?.cancel();
  }

  getPeer(): string {
    return this.#handle?.peer?.address ?? this.#route.target;
  }

  getAuthContext(): AuthContext | null {
    const peer = this.#handle?.peer;
    return peer === undefined ? null : authContextOf(peer);
  }

  onHeaders(headers: TransportMetadata): void {
    this.#invoke(this.#listener?.onReceiveMetadata, receivedMetadata(headers));
  }

  onMessage(source: Buffer, start: number, end: number): void {
    const message = source.subarray(start, end);
    if (this.#isReadRequested) return this.#deliver(message);
    this.#buffered = message;
    this.#handle?.pause();
  }

  onDrain(): void {
    const onWritten = this.#onWritten;
    this.#onWritten = undefined;
    this.#invoke(onWritten, undefined);
  }

  onEnd(code: StatusCode, message: string, trailers: TransportMetadata): void {
    this.#end(receivedStatus(code, message, trailers));
  }

  #optionsWith(metadata: Metadata): CallOptions {
    const options: { -readonly [Name in keyof CallOptions]: CallOptions[Name] } = {};
    const sent = sentMetadata(metadata);
    const timeoutMs = timeoutOf(this.#deadlineMs);
    const { waitForReady } = metadata.getOptions();
    const credentials = this.#credentials;
    if (sent !== undefined) options.metadata = sent;
    if (timeoutMs !== undefined) options.timeoutMs = timeoutMs;
    if (waitForReady !== undefined) options.waitForReady = Boolean(waitForReady);
    if (credentials !== undefined)
      options.credentials = ({ service }) => this.#authorize(credentials, service);
    if (this.#route.encoding !== undefined) options.encoding = this.#route.encoding;
    if (this.#host !== undefined) options.authority = this.#host;
    return options;
  }

  #cancelOnChannelClose(): void {
    const { waiting } = this.#route;
    const cancel = () => {
      if (!this.#handle?.peer)
        this.cancelWithStatus(Status.UNAVAILABLE, "Channel closed before call started");
    };
    waiting.add(cancel);
    this.#detachFromChannel = () => waiting.delete(cancel);
  }

  async #authorize(credentials: CallCredentials, service: string) {
    const url = `https://${hostOf(this.#host ?? this.#route.authority)}/${service}`;
    try {
      return (
        sentMetadata(
          await credentials.generateMetadata({ method_name: this.#path, service_url: url }),
        ) ?? {}
      );
    } catch (error) {
      const errorCode = (error as Partial<StatusObject> | undefined)?.code;
      const code = typeof errorCode === "number" ? errorCode : Status.UNKNOWN;
      // Google's client libraries match this text.
      const details = `Getting metadata from plugin failed with error: ${messageOf(error)}`;
      this.cancelWithStatus(serverOnlyCodes.has(code) ? Status.INTERNAL : code, details);
      throw error;
    }
  }

  #deliverBuffered(): void {
    const message = this.#buffered;
    if (message === undefined) return;
    this.#buffered = undefined;
    this.#deliver(message);
    this.#handle?.resume();
  }

  #deliver(message: Buffer): void {
    this.#isReadRequested = false;
    this.#invoke(this.#listener?.onReceiveMessage, message);
  }

  #end(status: StatusObject): void {
    if (this.#status !== undefined) return;
    this.#status = status;
    this.#buffered = undefined;
    this.#detachFromParent?.();
    this.#detachFromChannel?.();
    if (this.#listener !== undefined) this.#notifyEnd();
  }

  #notifyEnd(): void {
    afterPromises(() => {
      this.#invoke(this.#listener?.onReceiveStatus, this.#status as StatusObject);
      this.onDrain();
    });
  }

  /**
   * Invokes an application callback in the caller's async context. An exception becomes uncaught,
   * as in grpc-js. It is rethrown on the next tick so that it does not unwind through the shared
   * connection.
   */
  #invoke<Value>(method: ((value: Value) => void) | undefined, value: Value): void {
    if (method === undefined) return;
    try {
      this.#context?.runInAsyncScope(method, this.#listener, value);
    } catch (error) {
      process.nextTick(() => {
        throw error;
      });
    }
  }
}

/**
 * Returns the milliseconds until the deadline: 0 if it has passed, or undefined if it is beyond the
 * range of a timer.
 */
export function timeoutOf(deadline: Deadline): number | undefined {
  if (deadline === Number.POSITIVE_INFINITY) return undefined;
  const remainingMs = Number(deadline) - Date.now();
  return remainingMs > unlimited ? undefined : Math.max(0, remainingMs);
}
