// One Watch stream. It keeps its watchers by id, handles requests and decides which responses to send.
// response-writer.ts encodes and gathers them. While its output exceeds the limit, the stream accepts
// no events and reads no requests, so its memory use is bounded whatever the client does.

import { Status, type StatusCode } from "../../../base/status.ts";
import type { RawStreamCall, RawStreamHandler } from "../../../rpc/grpc/server-types.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import type { EventRun } from "../../mvcc/watch/event-run.ts";
import type { Watcher } from "../../mvcc/watch/watcher.ts";
import { activityOf, type CallActivity } from "../activity/call-activity.ts";
import type { StreamCaller } from "../auth/callers.ts";
import { watchRefusalText } from "../auth/watch-refusal.ts";
import { ClientAccount } from "../limits/in-flight.ts";
import type { TurnQuota } from "../limits/turn-quota.ts";
import type { StreamWatches } from "../load/load-handler.ts";
import { canceledFields, createdFields, encodeFields, encodeIdField } from "./response-fields.ts";
import { maxGatherBytes, ResponseWriter, type ResponseWriterHost } from "./response-writer.ts";
import { type ResponseLimit, Subscription } from "./subscription.ts";
import {
  rangeEndOf,
  requestedRangeOf,
  type WatchId,
  WatchRequestView,
  zeroByte,
} from "./watch-request.ts";
import { type SenderLimits, WatchSender } from "./watch-sender.ts";

/** The watch id of responses that concern no watcher, or every watcher on the stream. */
const noWatchId = -1;

const emptyRange = "mvcc: watcher range is empty";
const duplicateId = "mvcc: duplicate watch ID provided on the WatchStream";

const request = new WatchRequestView();
const empty = Buffer.alloc(0);

/** The parts of `WatchService` that a stream uses. */
interface WatchStreamHost extends SenderLimits, ResponseWriterHost<WatchStream> {
  readonly requestQuota: TurnQuota;
  readonly isAuthEnabled: boolean;
  responseLimitOf(call: RawStreamCall): ResponseLimit;
  callerOf(call: RawStreamCall): StreamCaller;
  refusal(caller: StreamCaller, key: Buffer, rangeEnd: Buffer): EtcdError | undefined;
  onClosed(stream: WatchStream): void;
  retryProgress(stream: WatchStream): void;
  scheduleProgress(stream: WatchStream): void;
}

export class WatchStream implements RawStreamHandler {
  readonly responses: ResponseWriter<WatchStream>;
  readonly activity: CallActivity | undefined;
  readonly #sender: WatchSender;
  readonly #service: WatchStreamHost;
  readonly #call: RawStreamCall;
  /** The client account to which this stream's watchers are charged. */
  readonly #account: ClientAccount | undefined;
  readonly #subscriptions = new Map<WatchId, Subscription>();
  /** Subscriptions whose delivery was declined and that wait to be resumed. */
  readonly #heldBack = new Set<Subscription>();
  /** The subscription that has exclusive use of the stream. See `reserve`. */
  #reservedFor: Subscription | undefined;
  #nextId = 0;
  #isHalfClosed = false;
  #isProgressRequested = false;
  #isRevisionDue = false;
  #closed = false;
  #caller: StreamCaller | undefined;

  constructor(service: WatchStreamHost, call: RawStreamCall) {
    this.#service = service;
    this.#call = call;
    this.activity = activityOf(call);
    this.#sender = new WatchSender(call, service, () => this.#onWritable());
    this.responses = new ResponseWriter<WatchStream>(service, this, this.#sender);
    this.#account = call.account instanceof ClientAccount ? call.account : undefined;
  }

  get isFull(): boolean {
    return this.#sender.isFull || this.#reservedFor !== undefined;
  }

  get responseLimit(): ResponseLimit {
    return this.#service.responseLimitOf(this.#call);
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  get watches(): StreamWatches | undefined {
    const count = this.#subscriptions.size;
    return this.activity && { caller: this.activity.caller, count, keys: this.#keys() };
  }

  /** Returns the call if its client could not resume every watch after this compaction. */
  callIfUnresumable(compactRevision: number): RawStreamCall | undefined {
    const isLost = ({ resumeRevision }: Subscription) => resumeRevision < compactRevision;
    return [...this.#subscriptions.values()].some(isLost) ? this.#call : undefined;
  }

  onMessage(message: Buffer, start: number, end: number): void {
    request.read(message, start, end);
    this.activity?.countWatchRequest(request.kind === "create" ? request : undefined, end - start);
    if (request.kind === "create") this.#create();
    else if (request.kind === "cancel") this.#cancel(request.watchId);
    else if (request.kind === "progress") this.#requestProgress();
    const quota = this.#service.requestQuota;
    if (quota.take(1)) return;
    this.#call.pause();
    quota.later(() => {
      if (!this.isFull) this.#call.resume();
    });
  }

  /**
   * Keeps the stream open while it has watchers, because a client that has finished sending still
   * expects events.
   */
  onHalfClose(): void {
    this.#isHalfClosed = true;
    this.#endIfFinished();
  }

  onCancel(): void {
    this.#close();
  }

  onDrain(): void {
    this.#sender.onDrain();
  }

  #onWritable(): void {
    this.#service.unread.release(this);
    this.#continue();
  }

  #continue(): void {
    if (this.#closed || this.#sender.isFull) return;
    if (!this.#reservedFor) this.#call.resume();
    this.resumeWatchers();
    if (this.#isRevisionDue) this.announceRevision();
    if (this.#isProgressRequested) this.#service.retryProgress(this);
    this.#endIfFinished();
  }

  get unreadBytes(): number | undefined {
    return this.#sender.unreadBytes;
  }

  /** Returns whether the stream can accept the events of `run`, starting at index `from`. */
  canAccept(subscription: Subscription, run: EventRun, from: number, isLive: boolean): boolean {
    if (this.#reservedFor !== undefined && this.#reservedFor !== subscription) return false;
    if (isLive ? this.#sender.isCongested : this.#sender.isFull) return false;
    const isShared = run.sizeBytes - run.startOf(from) > maxGatherBytes;
    return !isShared || this.#service.unread.admits(this, run.buffer);
  }

  holdBack(subscription: Subscription): false {
    this.#heldBack.add(subscription);
    return false;
  }

  /**
   * Reserves the stream for one watcher while it sends a large revision, or ends the reservation.
   * Nothing else may be sent in between. The parts are either one gRPC message or fragments, which
   * etcd's client joins only if they are adjacent.
   */
  reserve(subscription: Subscription | undefined): void {
    this.#reservedFor = subscription;
    if (subscription) this.#call.pause();
    // Defer resuming. The hub is delivering right now, and a request would re-enter it.
    else process.nextTick(() => this.#continue());
  }

  resumeWatchers(): void {
    if (this.#reservedFor) return this.#reservedFor.watcher?.resume();
    for (const { watcher } of this.#heldBack) watcher?.resume();
    this.#heldBack.clear();
  }

  abortStalled(): void {
    this.abort("the client is not reading its watch responses, and other streams need the memory");
  }

  /** Discards the unsent output and resets the stream. */
  abort(reason: string): void {
    this.#close();
    this.#call.abort(reason);
  }

  /** Sends the remaining output and ends the stream with a status. */
  end(code: StatusCode, message: string): void {
    if (this.#closed) return;
    this.send();
    this.#sender.flush();
    this.#close();
    this.#call.end(code, message);
  }

  /**
   * Tells the client that the watcher was cancelled and that events before `compactRevision` are
   * unavailable.
   */
  onLost(subscription: Subscription, compactRevision: number, reason: string): void {
    if (this.#subscriptions.delete(subscription.id)) this.#account?.removeWatchers(1);
    const lost = { canceled: true, compactRevision, cancelReason: reason };
    const fields = encodeFields(lost);
    // etcd sends revision 0 in this header.
    this.responses.writeFields(this.#service.headerField(0), subscription.idField, fields);
    this.#endIfFinished();
  }

  /**
   * Cancels the watchers whose keys the user may no longer read. If the credentials themselves are
   * no longer valid, ends the stream with UNAVAILABLE, on which clients log in again and resume.
   */
  reauthorize(): void {
    // One check is enough for a user who may read every key.
    if (this.#subscriptions.size === 0 || !this.#refusal(zeroByte, zeroByte)) return;
    for (const subscription of this.#subscriptions.values()) {
      const watcher = subscription.watcher as Watcher;
      const refusal = this.#refusal(...requestedRangeOf(watcher));
      if (refusal === undefined) continue;
      // Nothing can follow a part of a revision. The client resumes, and is refused then.
      if (this.#reservedFor) return this.abort(refusal.message);
      if (refusal !== EtcdErrors.permissionDenied)
        return this.end(Status.UNAVAILABLE, refusal.message);
      watcher.cancel();
      this.onLost(subscription, 0, watchRefusalText(refusal));
      this.onCaughtUp();
    }
  }

  onCaughtUp(): void {
    if (this.#isProgressRequested) this.#service.retryProgress(this);
  }

  /** Answers a pending progress request if all watchers have caught up. */
  tryProgress(): void {
    if (!this.#isProgressRequested || this.isFull || this.#closed) return;
    const revision = this.#service.hub.progressRevision(this.#watchers());
    if (revision !== undefined && !this.isFull) {
      this.#isProgressRequested = false;
      for (const one of this.#subscriptions.values()) one.resumeRevision = revision + 1;
      this.responses.writeFields(
        this.#service.headerField(revision),
        encodeIdField(noWatchId),
        empty,
      );
      return;
    }
    // Keep the request pending only if a watcher is behind, because `onCaughtUp` will then retry. A
    // watcher that starts at a future revision leaves the request unanswered.
    for (const watcher of this.#watchers()) {
      if (watcher.state === "ready" || watcher.state === "blocked") return;
    }
    this.#isProgressRequested = false;
  }

  /** Notifies the watchers that asked for progress and have had no event since the last tick. */
  notifyProgress(): void {
    for (const subscription of this.#subscriptions.values()) {
      if (subscription.isQuiet && !this.isFull) this.#sendProgress(subscription, true);
      subscription.isQuiet = true;
    }
  }

  /** Tells the watchers that asked for progress where to resume, as soon as the stream has room. */
  announceRevision(compactRevision = Number.POSITIVE_INFINITY): void {
    this.#isRevisionDue = this.isFull;
    if (this.#isRevisionDue) return;
    for (const one of this.#subscriptions.values())
      if (one.lastEventRevision < compactRevision) this.#sendProgress(one, false);
  }

  #sendProgress(subscription: Subscription, mustBeQuiet: boolean): void {
    if (!subscription.progressNotify) return;
    // This delivers the pending events, so the watcher may no longer be quiet afterwards.
    const revision = this.#service.hub.progressRevision([subscription.watcher as Watcher]);
    if (revision === undefined || (mustBeQuiet && !subscription.isQuiet)) return;
    subscription.resumeRevision = revision + 1;
    this.responses.writeFields(this.#service.headerField(revision), subscription.idField, empty);
  }

  /** Writes the gathered responses to the call. */
  send(): void {
    this.responses.send();
  }

  /**
   * Ends a half-closed stream that has no watchers left. A congested stream stays open, so that its
   * unread bytes remain accounted for.
   */
  #endIfFinished(): void {
    if (this.#isHalfClosed && this.#subscriptions.size === 0 && !this.#sender.isCongested)
      this.end(Status.OK, "");
  }

  *#watchers(): Iterable<Watcher> {
    for (const { watcher } of this.#subscriptions.values()) yield watcher as Watcher;
  }

  *#keys(): StreamWatches["keys"] {
    for (const { counted } of this.#subscriptions.values()) yield counted;
  }

  #create(): void {
    if (request.startRevision < 0) {
      this.#refuse(EtcdErrors.compacted.message);
      return;
    }
    const key = request.key.length === 0 ? zeroByte : request.key;
    const refusal = this.#service.isAuthEnabled && this.#refusal(key, request.rangeEnd);
    if (refusal) {
      this.activity?.onWatch(request, refusal.message);
      this.#refuse(watchRefusalText(refusal));
      return;
    }
    const rangeEnd = rangeEndOf(request.rangeEnd);
    if (this.#service.hub.isEmptyRange(key, rangeEnd)) {
      this.#refuse(emptyRange);
      return;
    }
    if (request.watchId !== 0 && this.#subscriptions.has(request.watchId)) {
      this.#refuse(duplicateId);
      return;
    }
    const tooMany = this.#account?.addWatcher();
    this.activity?.onWatch(request, tooMany);
    if (tooMany !== undefined) {
      this.#refuse(tooMany);
      return;
    }
    const id = request.watchId === 0 ? this.#takeId() : request.watchId;
    const subscription = new Subscription(this, id, request.progressNotify, request.fragment);
    subscription.resumeRevision = request.startRevision || this.#service.hub.currentRevision;
    this.#subscriptions.set(id, subscription);
    const spec = {
      key,
      rangeEnd,
      startRevision: request.startRevision,
      prevKv: request.prevKv,
      noPut: request.noPut,
      noDelete: request.noDelete,
    };
    subscription.watcher = this.#service.hub.watch(spec, subscription);
    this.responses.writeFields(this.#currentHeader(), subscription.idField, createdFields);
    if (request.progressNotify) this.#service.scheduleProgress(this);
  }

  #refusal(key: Buffer, rangeEnd: Buffer): EtcdError | undefined {
    this.#caller ??= this.#service.callerOf(this.#call);
    return this.#service.refusal(this.#caller, key, rangeEnd);
  }

  #takeId(): number {
    while (this.#subscriptions.has(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  /**
   * Refuses a create request as etcd does, with one response that is both `created` and `canceled`.
   */
  #refuse(reason: string): void {
    const fields = encodeFields({ created: true, canceled: true, cancelReason: reason });
    this.responses.writeFields(this.#currentHeader(), encodeIdField(noWatchId), fields);
  }

  #cancel(id: WatchId): void {
    const subscription = this.#subscriptions.get(id);
    if (subscription === undefined) return;
    this.#subscriptions.delete(id);
    this.#heldBack.delete(subscription);
    this.#account?.removeWatchers(1);
    subscription.watcher?.cancel();
    this.responses.writeFields(this.#currentHeader(), subscription.idField, canceledFields);
    if (this.#isProgressRequested) this.#service.retryProgress(this);
  }

  #requestProgress(): void {
    if (this.#subscriptions.size === 0) return;
    this.#isProgressRequested = true;
    this.tryProgress();
  }

  #close(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const { watcher } of this.#subscriptions.values()) watcher?.cancel();
    this.#account?.removeWatchers(this.#subscriptions.size);
    this.#subscriptions.clear();
    this.responses.close();
    this.#service.onClosed(this);
  }

  #currentHeader(): Buffer {
    return this.#service.headerField(this.#service.hub.currentRevision);
  }
}
