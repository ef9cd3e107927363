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
import type { CallOptions, ClientCallHandle } from "../../grpc/client-types.ts";
import { LocalTrailers } from "../../grpc/failure.ts";
import type { Metadata as TransportMetadata } from "../../grpc/metadata.ts";
import { parseTimeout } from "../../grpc/timeout.ts";
import type { Encoding } from "../../grpc/types.ts";
import { findHeader } from "../../http2/header-rules.ts";
import { afterPromises } from "../after-promises.ts";
import { type AuthContext, authContextOf } from "../auth-context.ts";
import { Status } from "../constants.ts";
import type { Deadline, WriteCallback } from "../definitions.ts";
import {
  channelClosedDetails,
  clientFailure,
  controlPlaneStatus,
  invalidTimeoutDetails,
} from "../failure-texts.ts";
import { Metadata, receivedMetadata, sentMetadata } from "../metadata.ts";
import { unlimited } from "../options.ts";
import { messageOf, type StatusObject } from "../statuses.ts";
import type { CallCredentials } from "./call-credentials.ts";
import type {
  InterceptingCallInterface,
  InterceptingListener,
  MessageContext,
} from "./intercepting-call.ts";
import { ReceivedHeaders } from "./response-rules.ts";
import type { TransportShare } from "./shared-transport.ts";

/** A client call that sends and receives serialized messages. */
export interface BytesCall extends Omit<InterceptingCallInterface, "sendMessage" | "start"> {
  /** Sends the request headers, and directs the call's inbound events to `listener`. */
  start(metadata: Metadata, listener: InterceptingListener): void;
  /** Adds call credentials to those of the channel. Call it before `start`. */
  setCredentials(credentials: CallCredentials): void;
}

/** State shared by all calls of a channel. */
export interface CallRoute {
  readonly share: TransportShare;
  readonly target: string;
  readonly authority: string;
  /** Returns the call credentials that the channel adds to every call. */
  credentials(): CallCredentials | undefined;
  /**
   * Callbacks that cancel waiting calls. The channel invokes them when it closes, because
   * its transport may stay open for other channels.
   */
  readonly waiting: Set<() => void>;
  readonly encoding: Encoding | undefined;
}

/** Marks a message that ends the stream in the same DATA frame. */
export const lastMessage: MessageContext = {};

const noCompressFlag = 2;
const twoAuthorizationsDetails = '"authorization" metadata cannot have multiple values';
const contextOptions = { requireManualDestroy: true };

/**
 * Writes are still acknowledged after the call has ended, as in grpc-js, so that a short upload
 * finishes normally. They are refused once both limits are exceeded, so that an endless one stops.
 */
const maxLateWrites = 1_024;
const maxLateBytes = 1 << 20;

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
  #lateBytes = 0;
  #startedMs = 0;
  /** True if the time limit comes from a grpc-timeout entry in the metadata. */
  #hasTimeoutEntry = false;
  #responseHeaders: ReceivedHeaders | undefined;
  #detachFromChannel: (() => void) | undefined;
  #detachFromParent: (() => void) | undefined;

  constructor(route: CallRoute, path: string, deadlineMs: number, host: string | undefined) {
    this.#route = route;
    this.#path = path;
    this.#deadlineMs = deadlineMs;
    this.#host = host;
    this.#credentials = route.credentials();
  }

  cancelWith(parent: EventEmitter): void {
    const cancel = () => this.cancelWithStatus(Status.CANCELLED, "Cancelled by parent call");
    parent.on("cancelled", cancel);
    this.#detachFromParent = () => parent.off("cancelled", cancel);
  }

  setCredentials(credentials: CallCredentials): void {
    const ofChannel = this.#route.credentials();
    this.#credentials = ofChannel ? credentials.compose(ofChannel) : credentials;
  }

  start(metadata: Metadata, listener: InterceptingListener): void {
    this.#context = new AsyncResource("PortalCall", contextOptions);
    this.#listener = listener;
    if (this.#status !== undefined) return this.#notifyEnd();
    this.#startedMs = Date.now();
    try {
      const options = this.#optionsWith(metadata);
      if (options.timeoutMs === 0)
        return this.cancelWithStatus(Status.DEADLINE_EXCEEDED, this.#deadlineDetails());
      const { transport } = this.#route.share;
      if (transport.state !== "READY" || options.waitForReady) this.#cancelOnChannelClose();
      this.#handle = transport.rawStream(this.#path, this, options);
    } catch (error) {
      this.cancelWithStatus(Status.INTERNAL, messageOf(error));
    }
  }

  sendMessageWithContext(context: MessageContext, message: Buffer): void {
    const handle = this.#handle;
    const { callback, flags = 0 } = context;
    if (handle === undefined || this.#status !== undefined)
      return this.#dropWrite(context, message);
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
    this.#responseHeaders = headers as ReceivedHeaders;
    this.#invoke(
      this.#listener?.onReceiveMetadata,
      receivedMetadata(this.#responseHeaders.list, "response"),
    );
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
    if (this.#status !== undefined) return;
    if (trailers instanceof ReceivedHeaders) {
      // Portal's servers omit the text "OK", which those of grpc-js send.
      const details = code === Status.OK ? message || "OK" : message;
      const metadata = receivedMetadata(trailers.list, "trailers");
      return this.#end({ code: trailers.nonstandardCode ?? code, details, metadata });
    }
    const { target, share } = this.#route;
    const reason = trailers instanceof LocalTrailers ? trailers.reason : undefined;
    const failure = { code, message, reason };
    this.#end(
      clientFailure(failure, {
        target,
        policy: share.policy,
        resolverError: share.target.resolverError,
        encoding: findHeader(this.#responseHeaders?.list ?? [], "grpc-encoding"),
        deadlineDetails: this.#deadlineDetails(),
      }),
    );
  }

  #dropWrite({ callback, onRefused }: MessageContext, message: Buffer): void {
    this.#lateWrites++;
    this.#lateBytes += Math.max(message.length, 5);
    if (this.#lateWrites > maxLateWrites && this.#lateBytes > maxLateBytes)
      onRefused?.(this.#status);
    else if (callback) setImmediate(callback);
  }

  #deadlineDetails(): string {
    // In grpc-js it is the server that enforces such an entry, and this is the server's text.
    if (this.#hasTimeoutEntry) return "Deadline exceeded";
    const seconds = ((Date.now() - this.#startedMs) / 1000).toFixed(3);
    const address = this.#handle?.peer?.address;
    return `Deadline exceeded after ${seconds}s,${address ? `remote_addr=${address}` : "Waiting for LB pick"}`;
  }

  /** Returns the time limit that a grpc-timeout entry sets. Throws if the entry is invalid. */
  #timeoutOfEntry(metadata: Metadata): number | undefined {
    const entry = metadata.internalRepr.get("grpc-timeout")?.[0];
    if (entry === undefined) return undefined;
    // grpc-js finds the value anywhere in the text, so "300ms" works.
    const [, count, unit] = /(\d{1,8})\s*([HMSmun])/.exec(String(entry)) ?? [];
    const timeoutMs = parseTimeout(`${count}${unit}`);
    if (timeoutMs === undefined) throw new Error(invalidTimeoutDetails(`"${entry}"`));
    this.#hasTimeoutEntry = true;
    return timeoutMs > unlimited ? undefined : timeoutMs;
  }

  /** Throws if the metadata cannot be sent. */
  #optionsWith(metadata: Metadata): CallOptions {
    const options: { -readonly [Name in keyof CallOptions]: CallOptions[Name] } = {};
    const sent = sentMetadata(metadata, "request");
    const timeoutMs =
      this.#deadlineMs === Number.POSITIVE_INFINITY
        ? this.#timeoutOfEntry(metadata)
        : timeoutOf(this.#deadlineMs);
    const authorizations = metadata.internalRepr.get("authorization")?.length ?? 0;
    if (authorizations > 1) throw new Error(twoAuthorizationsDetails);
    const { waitForReady } = metadata.getOptions();
    const credentials = this.#credentials;
    if (sent !== undefined) options.metadata = sent;
    if (timeoutMs !== undefined) options.timeoutMs = timeoutMs;
    if (waitForReady !== undefined) options.waitForReady = Boolean(waitForReady);
    if (credentials !== undefined)
      options.credentials = ({ service }) => this.#authorize(credentials, service, authorizations);
    if (this.#route.encoding !== undefined) options.encoding = this.#route.encoding;
    if (this.#host !== undefined) options.authority = this.#host;
    return options;
  }

  #cancelOnChannelClose(): void {
    const { waiting } = this.#route;
    const cancel = () => {
      if (!this.#handle?.peer) this.cancelWithStatus(Status.UNAVAILABLE, channelClosedDetails);
    };
    waiting.add(cancel);
    this.#detachFromChannel = () => waiting.delete(cancel);
  }

  async #authorize(credentials: CallCredentials, service: string, authorizations: number) {
    const url = `https://${hostOf(this.#host ?? this.#route.authority)}/${service}`;
    try {
      const generated = await credentials.generateMetadata({
        method_name: this.#path,
        service_url: url,
      });
      const sent = sentMetadata(generated, "request");
      if (authorizations + (sent?.getAll("authorization").length ?? 0) > 1)
        this.cancelWithStatus(Status.INTERNAL, twoAuthorizationsDetails);
      return sent ?? {};
    } catch (error) {
      const errorCode = (error as Partial<StatusObject> | undefined)?.code;
      const { code, details } = controlPlaneStatus(
        typeof errorCode === "number" ? errorCode : Status.UNKNOWN,
        // Google's client libraries match this text.
        `Getting metadata from plugin failed with error: ${messageOf(error)}`,
      );
      this.cancelWithStatus(code, details);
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
