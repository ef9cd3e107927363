// One client's Watch stream at the proxy. It keeps the client's watches by id and limits the output
// that waits for the client.
//
// The shared session never waits for a client. A watch whose client falls behind is parked: it
// leaves the session, remembers its next revision and rejoins from there when the client has caught
// up.
//
// A response that is too large for the shared session is fetched through a dedicated session, which
// the client's backpressure does control. The stream is reserved for that watch meanwhile, because
// etcd's client joins fragments only if they are adjacent.

import type { ByteBudget } from "../../base/limits/byte-budget.ts";
import { Status, type StatusCode } from "../../base/status.ts";
import { frameHeaderBytes, writeFrameHeader } from "../../rpc/grpc/message-reader.ts";
import type { RawStreamCall, RawStreamHandler } from "../../rpc/grpc/server-types.ts";
import {
  type ResponseHeader,
  type WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from "../../wire/generated/rpc.ts";
import { noWatchId, type ReceiverStream, WatchReceiver } from "./watch-receiver.ts";
import type { WatchSession } from "./watch-session.ts";

/** A stream with more unread bytes than this accepts no events and no requests. */
const maxBufferedBytes = 16 * 1024 * 1024;
/** A client that reads nothing for this long loses its stream if other clients need the memory of its response. */
export const stallMs = 2000;

/** The part of WatchProxy that a stream uses. */
export interface ClientStreamHost {
  /**
   * The memory budget for responses that are joined from fragments. A response counts until its
   * client has read it.
   */
  readonly joinBudget: ByteBudget;
  readonly maxJoinedBytes: number;
  join(stream: ClientStream): WatchSession;
  openDedicated(stream: ClientStream): WatchSession;
  abortStalledStreams(): void;
  leave(stream: ClientStream): void;
}

export class ClientStream implements RawStreamHandler, ReceiverStream {
  readonly call: RawStreamCall;
  readonly #proxy: ClientStreamHost;
  readonly #receivers = new Map<number, WatchReceiver>();
  /**
   * Watches that are in no session. The value is true if the watch's next response needs a
   * dedicated session.
   */
  readonly #parked = new Map<WatchReceiver, boolean>();
  #session: WatchSession | undefined;
  #dedicated: { readonly receiver: WatchReceiver; readonly session: WatchSession } | undefined;
  /**
   * Responses without events that wait for the reservation to end. There are at most two for each
   * watch.
   */
  readonly #deferred: Uint8Array[] = [];
  #budgetedBytes = 0;
  /** The unread bytes that `abortIfStalled` saw last, and when it first saw that number. */
  #unread: { readonly bytes: number; readonly sinceMs: number } | undefined;
  #nextId = 0;
  #wantsProgress = false;
  #isHalfClosed = false;
  #isClosed = false;

  constructor(proxy: ClientStreamHost, call: RawStreamCall) {
    this.#proxy = proxy;
    this.call = call;
  }

  get maxJoinedBytes(): number {
    return this.#proxy.maxJoinedBytes;
  }

  onMessage(message: Buffer, start: number, end: number): void {
    const { requestUnion } = WatchRequest.decode(message.subarray(start, end));
    switch (requestUnion?.$case) {
      case "createRequest":
        this.#create(requestUnion.value);
        break;
      case "cancelRequest":
        this.#cancel(requestUnion.value.watchId);
        break;
      case "progressRequest":
        this.#wantsProgress = this.#receivers.size > 0;
        if (this.#wantsProgress) this.#session?.requestProgress();
        break;
      default:
    }
  }

  onHalfClose(): void {
    this.#isHalfClosed = true;
    if (this.#receivers.size === 0) this.end(Status.OK, "");
  }

  onCancel(): void {
    this.#close();
  }

  onDrain(): void {
    this.#continueSoon();
  }

  canAccept(receiver: WatchReceiver): boolean {
    return this.#dedicated ? this.#dedicated.receiver === receiver : !this.#isFull;
  }

  send(response: Uint8Array, receiver?: WatchReceiver): void {
    if (this.#isClosed) return;
    if (this.#dedicated && this.#dedicated.receiver !== receiver) {
      this.#deferred.push(response);
      return;
    }
    this.call.write(response, 0, response.length);
    if (!this.#isFull) return;
    this.call.pause();
    this.#dedicated?.session.pause();
  }

  budget(bytes: number): boolean {
    if (!this.#proxy.joinBudget.tryAcquire(bytes)) {
      this.#proxy.abortStalledStreams();
      if (!this.#proxy.joinBudget.tryAcquire(bytes)) return false;
    }
    this.#budgetedBytes += bytes;
    return true;
  }

  /** Frees the stream's joined response if its client has read nothing since a call at least `stallMs` ago. */
  abortIfStalled(nowMs: number): void {
    if (this.#budgetedBytes === 0 || this.#dedicated) return;
    const bytes = this.call.bufferedBytes;
    if (this.#unread?.bytes !== bytes) this.#unread = { bytes, sinceMs: nowMs };
    if (nowMs - this.#unread.sinceMs < stallMs) return;
    this.#close();
    this.call.abort(
      "the client is not reading its watch responses, and other clients need the memory",
    );
  }

  sendJoined(parts: readonly Uint8Array[]): void {
    const prefix = Buffer.allocUnsafe(frameHeaderBytes);
    writeFrameHeader(
      prefix,
      false,
      parts.reduce((sum, { length }) => sum + length, 0),
    );
    this.call.writeFramed(prefix, 0, prefix.length, 1);
    for (const part of parts) this.call.writeFramed(part, 0, part.length, 0);
  }

  park(receiver: WatchReceiver, isLarge: boolean): void {
    this.#session?.remove(receiver);
    this.#parked.set(receiver, isLarge);
    this.#continueSoon();
  }

  onResponseSent(receiver: WatchReceiver): void {
    if (this.#dedicated?.receiver !== receiver) return;
    this.#endReservation();
    this.#parked.set(receiver, false);
  }

  forget(receiver: WatchReceiver): void {
    this.#receivers.delete(receiver.id);
    if (this.#dedicated?.receiver === receiver) this.#endReservation();
    // Deferred, so that the stream ends only after this watch's last response.
    if (this.#isHalfClosed) queueMicrotask(() => this.onHalfClose());
  }

  /**
   * Forwards a progress response from the cluster if it covers all of this client's watches. It may
   * answer another client's request and predate those watches.
   */
  sendProgress(header: ResponseHeader | undefined): void {
    if (!this.#wantsProgress) return;
    for (const receiver of this.#receivers.values()) if (!this.#session?.feeds(receiver)) return;
    this.#wantsProgress = false;
    this.#sendFields({ header, watchId: noWatchId });
  }

  end(code: StatusCode, message: string): void {
    if (this.#isClosed) return;
    this.#close();
    this.call.end(code, message);
  }

  get #isFull(): boolean {
    return this.call.bufferedBytes > maxBufferedBytes;
  }

  /**
   * Schedules `#continue`. It must not run synchronously, because a session may be iterating over
   * its receivers.
   */
  #continueSoon(): void {
    queueMicrotask(() => this.#continue());
  }

  #continue(): void {
    if (this.#isClosed || this.#isFull) return;
    if (this.#dedicated) return this.#dedicated.session.resume();
    this.#releaseBudget();
    const hadParked = this.#parked.size > 0;
    for (const [receiver, isLarge] of this.#parked) {
      this.#parked.delete(receiver);
      if (isLarge) return this.#reserve(receiver);
      this.#share(receiver);
    }
    if (hadParked && this.#wantsProgress) this.#session?.requestProgress();
    this.call.resume();
  }

  #reserve(receiver: WatchReceiver): void {
    const session = this.#proxy.openDedicated(this);
    this.#dedicated = { receiver, session };
    this.call.pause();
    session.add(receiver);
  }

  #endReservation(): void {
    this.#dedicated?.session.close();
    this.#dedicated = undefined;
    for (const response of this.#deferred.splice(0)) this.send(response);
    this.#continueSoon();
  }

  #releaseBudget(): void {
    this.#proxy.joinBudget.release(this.#budgetedBytes);
    this.#budgetedBytes = 0;
    this.#unread = undefined;
  }

  #share(receiver: WatchReceiver): void {
    // A session closes when its last watch ends, so look it up each time.
    this.#session = this.#proxy.join(this);
    this.#session.add(receiver);
  }

  #create(request: WatchCreateRequest): void {
    const { watchId } = request;
    if (watchId !== 0 && this.#receivers.has(watchId)) {
      const cancelReason = "mvcc: duplicate watch ID provided on the WatchStream";
      this.#sendFields({ watchId: noWatchId, created: true, canceled: true, cancelReason });
      return;
    }
    while (this.#receivers.has(this.#nextId)) this.#nextId += 1;
    const receiver = new WatchReceiver(this, watchId || this.#nextId++, request);
    this.#receivers.set(receiver.id, receiver);
    this.#share(receiver);
  }

  #cancel(id: number): void {
    const receiver = this.#receivers.get(id);
    if (receiver === undefined) return;
    this.#receivers.delete(id);
    this.#parked.delete(receiver);
    this.#session?.remove(receiver);
    this.#sendFields({ header: receiver.header, watchId: id, canceled: true });
  }

  #sendFields(fields: Partial<WatchResponse>): void {
    this.send(WatchResponse.encode(WatchResponse.fromPartial(fields)).finish());
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#dedicated?.session.close();
    this.#releaseBudget();
    for (const receiver of this.#receivers.values()) this.#session?.remove(receiver);
    this.#receivers.clear();
    this.#proxy.leave(this);
  }
}
