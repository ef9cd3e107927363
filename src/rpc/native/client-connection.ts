// One client connection of the native protocol. It matches replies to requests and routes events to
// watches. If the connection is lost or delivers an invalid reply, all its requests and watches
// fail, and it cannot be used again.

import { listenForAbort, stopListening } from "../../base/async/abort.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import { FieldReader } from "../../base/encoding/varint.ts";
import { ByteBudget } from "../../base/limits/byte-budget.ts";
import { Status, type StatusCode, StatusError } from "../../base/status.ts";
import type { Connection } from "../../io/net/network.ts";
import { OutputHost } from "../../io/net/output.ts";
import { systemClock, type Timer } from "../../io/time/clock.ts";
import { outOfService } from "../../wire/errors.ts";
import {
  type DeepPartial,
  ErrorResponse,
  MessageType,
  WatchEvent,
} from "../../wire/generated/portal.ts";
import { SpareWriter } from "../../wire/spare-writer.ts";
import { FrameLink, type FrameLinkOwner } from "../frames/frame-link.ts";
import { type Exchange, exchanges, isRepeatable } from "./exchanges.ts";
import { printableReply } from "./printable-replies.ts";

interface WatchListener {
  onEvent(event: WatchEvent): void;
  /** Called when the connection has failed or, without a failure, when the client closes it. */
  onEnd(failure: Error | undefined): void;
}

interface PendingReply {
  readonly type: number;
  /** Encodes the request with this id. It is undefined for a request that must not be repeated. */
  readonly encode: Encode | undefined;
  readonly resolve: (payload: Buffer) => void;
  readonly reject: (error: Error) => void;
  readonly timer: Timer | undefined;
}

type Encode = (requestId: number) => Uint8Array;

/** The state that a caller keeps in order to repeat a request. */
export interface Attempt {
  timeoutMs: number;
  /** Receives a copy of the request, because the application may reuse its buffers. */
  encoded: Uint8Array | undefined;
}

/** etcd's default request timeout. It limits the wait for a faulty member if `timeoutMs` does not. */
export const requestTimeoutMs = 7_000;

/**
 * Replies may have any length that the frame header can express. Memory grows only with the bytes
 * actually received.
 */
const maxReplyBytes = 0xffff_ffff;
/**
 * Frame types from this value up are not part of any protocol version. The first bytes of an HTTP
 * or TLS response parse as such a type.
 */
const minForeignType = 256;
const foreignProtocolMessage =
  "the server does not speak the native protocol (port 2378 by default), or requires TLS";

export class ClientConnection implements FrameLinkOwner {
  readonly link: FrameLink;
  readonly #timeoutMs: number;
  readonly #pending = new Map<number, PendingReply>();
  readonly #watches = new Map<number, WatchListener>();
  readonly #writer = new SpareWriter();
  readonly #closed = new Wakeup();
  readonly #waiting = new Wakeup();
  readonly #ending = new AbortController();
  readonly #canHandOver: boolean;
  #lastId = 0;
  #lastWatchId = 0;
  #fullWatches = 0;
  #isEnding = false;
  #isLeft = false;
  #failure: StatusError | undefined;

  /** `timeoutMs` applies to each request. `canHandOver` makes it keep requests for `handOver`. */
  constructor(connection: Connection, timeoutMs: number, canHandOver = false) {
    const budget = new ByteBudget(Number.POSITIVE_INFINITY);
    this.link = new FrameLink(connection, this, {
      host: new OutputHost(systemClock),
      budget,
      maxPayloadBytes: maxReplyBytes,
    });
    this.#timeoutMs = timeoutMs;
    this.#canHandOver = canHandOver;
  }

  get isUsable(): boolean {
    return this.#failure === undefined && !this.#isEnding;
  }

  /** Aborts when the connection stops being usable. */
  get ending(): AbortSignal {
    return this.#ending.signal;
  }

  get hasPendingRequests(): boolean {
    return this.#pending.size > 0;
  }

  /** True while a request or a watch depends on the server, and the socket is being read. */
  get isWaiting(): boolean {
    const hasWork = this.#pending.size + this.#watches.size > 0;
    return hasWork && this.#fullWatches === 0 && this.isUsable;
  }

  /** Resolves when there is a request or a watch, or the connection is no longer usable. */
  async whenWaiting(): Promise<void> {
    if (this.isUsable && this.#pending.size + this.#watches.size === 0) await this.#waiting.wait();
  }

  /**
   * Leaves a silent member. Watches are interrupted, and renewals and reads are also sent on `next`.
   * Every request can still be answered by this member.
   */
  handOver(next: ClientConnection): void {
    this.#isLeft = true;
    for (const [requestId, pending] of this.#pending) {
      const { type, encode, resolve, reject } = pending;
      if (encode === undefined) continue;
      // The request fails for a lost connection only when both are lost.
      let attempts = 2;
      const fail = (error: Error) => {
        if (--attempts > 0 && (error === this.#failure || error === next.#failure)) return;
        this.#takePending(requestId);
        reject(error);
      };
      this.#pending.set(requestId, { ...pending, reject: fail });
      next.#request(type, encode, this.#timeoutMs).then((payload) => {
        this.#takePending(requestId);
        resolve(payload);
      }, fail);
    }
    const silence = new StatusError(Status.UNAVAILABLE, "the member stopped responding");
    this.#endWatches(silence);
    void this.close();
    const destroyIfSilent = (receivedMs: number) => {
      if (this.link.isClosed) return;
      if (this.#pending.size === 0 || receivedMs === this.link.receivedMs) {
        this.#fail(silence);
        return this.link.destroy();
      }
      if (Number.isFinite(this.#timeoutMs)) return;
      const seen = this.link.receivedMs;
      systemClock.setTimer(requestTimeoutMs, () => destroyIfSilent(seen), { unref: true });
    };
    destroyIfSilent(-1);
  }

  async send<Request, Reply>(
    { type, requests, replies }: Exchange<Request, Reply>,
    request: DeepPartial<Request>,
    attempt?: Attempt,
  ): Promise<Reply> {
    if (!this.isUsable) throw this.#failure ?? closedError();
    let message = requests.fromPartial(request) as Request & { requestId: bigint };
    if (this.#canHandOver && isRepeatable({ type })) {
      // Copy the request, because the caller may reuse its buffers before it is sent again.
      message = requests.decode(requests.encode(message).finish()) as typeof message;
    }
    const encode = (requestId: number) => {
      message.requestId = BigInt(requestId);
      const encoded = this.#writer.bytesOf(requests, message);
      if (attempt) attempt.encoded = encoded;
      return encoded;
    };
    const reply = await this.#request(type, encode, attempt?.timeoutMs ?? this.#timeoutMs);
    return printableReply(replies.decode(reply));
  }

  /** Sends a request that no caller has made, so `close` does not wait for its reply. */
  sendInBackground<Request, Reply>(
    exchange: Exchange<Request, Reply>,
    request: DeepPartial<Request>,
  ): Promise<Reply> {
    const requestId = this.#lastId + 1;
    const reply = this.send(exchange, request);
    const abandon = () => {
      this.#isLeft = true;
      this.#takePending(requestId)?.reject(this.#failure ?? closedError());
    };
    listenForAbort(this.ending, abandon);
    return reply.finally(() => stopListening(this.ending, abandon));
  }

  #request(type: number, encoder: Encode, timeoutMs: number): Promise<Buffer> {
    const requestId = ++this.#lastId;
    this.link.send(type, encoder(requestId));
    if (this.#canHandOver) this.#waiting.wake();
    const encode = this.#canHandOver && isRepeatable({ type }) ? encoder : undefined;
    return new Promise<Buffer>((resolve, reject) => {
      const timer = this.#timerFor(requestId, timeoutMs);
      this.#pending.set(requestId, { type, encode, resolve, reject, timer });
    });
  }

  /** Returns a new watch ID, and routes its events to `listener`. The caller creates the watch. */
  addWatch(listener: WatchListener): number {
    this.#watches.set(++this.#lastWatchId, listener);
    return this.#lastWatchId;
  }

  /** Ends all watches, waits for in-flight requests, and closes the connection. */
  async close(): Promise<void> {
    this.#isEnding = true;
    this.#onUnusable();
    this.#endWatches(undefined);
    if (this.#pending.size === 0) this.link.close();
    if (!this.link.isClosed) await this.#closed.wait();
  }

  onFrame(type: number, source: Buffer, start: number, end: number): void {
    if (type >= minForeignType) return this.link.destroy();
    try {
      this.#dispatch(type, source.subarray(start, end));
    } catch (cause) {
      this.link.destroy(new Error("cannot decode a reply", { cause }));
    }
  }

  /** Never called, like `onNoMemory`, because this link has no size or memory limit. */
  onTooLong(): void {}
  onNoMemory(): void {}

  onWritable(): void {}

  onEnd(): void {
    this.#onConnectionLost(undefined);
    this.link.close();
  }

  onClose(error: Error | undefined): void {
    this.#onConnectionLost(error);
    this.#closed.wake();
  }

  #dispatch(type: number, payload: Buffer): void {
    if (type === MessageType.MsgWatchEvent) {
      const event = WatchEvent.decode(payload);
      this.#watches.get(event.watchId)?.onEvent(event);
      if (event.canceled) this.#watches.delete(event.watchId);
    } else if (type === MessageType.MsgErrorRsp) {
      const { code, message, cause, requestId } = ErrorResponse.decode(payload);
      const notExecuted = message === outOfService.message;
      const text = cause ? `${message} (${cause})` : message;
      const error = new StatusError(code as StatusCode, text, { notExecuted });
      if (notExecuted && this.#canHandOver) this.#leave(error);
      if (requestId !== 0n) return this.#takePending(Number(requestId))?.reject(error);
      // An error without an id cannot be matched to a request, so all requests fail.
      this.#fail(error);
      this.link.close();
    } else {
      this.#takePending(requestIdOf(payload))?.resolve(payload);
    }
  }

  /** Ends the connection once its requests are answered, so that the client chooses a member again. */
  #leave(cause: StatusError): void {
    this.#endWatches(cause);
    void this.close();
  }

  #timerFor(requestId: number, timeoutMs: number): Timer | undefined {
    if (timeoutMs === Number.POSITIVE_INFINITY) return undefined;
    return systemClock.setTimer(timeoutMs, () => {
      const text = `no reply within ${this.#timeoutMs} ms`;
      this.#takePending(requestId)?.reject(new StatusError(Status.DEADLINE_EXCEEDED, text));
    });
  }

  #takePending(requestId: number): PendingReply | undefined {
    const pending = this.#pending.get(requestId);
    this.#pending.delete(requestId);
    pending?.timer?.cancel();
    if (this.#isEnding && this.#pending.size === 0) {
      // A member that was left may never close its side.
      if (this.#isLeft) this.link.destroy();
      else this.link.close();
    }
    return pending;
  }

  /** The socket is not read while any watch has too many unread events. */
  countFullWatch(isFull: boolean): void {
    this.#fullWatches += isFull ? 1 : -1;
    if (this.#fullWatches > 0) this.link.pauseSocket();
    else this.link.resume();
  }

  async cancelWatch(watchId: number): Promise<void> {
    if (!this.#watches.delete(watchId)) return;
    try {
      await this.send(exchanges.cancelWatch, { watchId });
    } catch (error) {
      // If the connection has ended, so has the watch, and the error does not matter.
      if (this.isUsable) throw error;
    }
  }

  #onConnectionLost(cause: Error | undefined): void {
    const { lastType } = this.link;
    // Replies have odd types, so 0 means that no reply has ever arrived.
    const hint =
      lastType >= minForeignType
        ? foreignProtocolMessage
        : lastType === 0 && `perhaps ${foreignProtocolMessage}`;
    const reason = [cause?.message, hint].filter(Boolean).join("; ");
    this.#fail(
      new StatusError(Status.UNAVAILABLE, `the connection was lost${reason ? `: ${reason}` : ""}`, {
        cause,
      }),
    );
  }

  #fail(error: StatusError): void {
    this.#failure ??= error;
    this.#onUnusable();
    for (const requestId of this.#pending.keys())
      this.#takePending(requestId)?.reject(this.#failure);
    this.#endWatches(this.#failure);
  }

  #onUnusable(): void {
    this.#ending.abort();
    this.#waiting.wake();
  }

  #endWatches(failure: Error | undefined): void {
    for (const watch of this.#watches.values()) watch.onEnd(failure);
    this.#watches.clear();
  }
}

export function closedError(): StatusError {
  return new StatusError(Status.UNAVAILABLE, "the client is closed", { notExecuted: true });
}

/**
 * Returns the request id of a reply. The id is always the last field, so it is read from the end
 * without decoding the rest.
 */
function requestIdOf(payload: Buffer): number {
  let at = payload.length - 2;
  // Every byte of a varint except the last has its high bit set. The tag before it does not.
  while (at > 0 && (payload[at] as number) >= 0x80) at--;
  const reader = new FieldReader(payload, Math.max(at, 0));
  return reader.next() ? reader.int64() : 0;
}
