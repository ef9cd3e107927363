// Multiplexes all of a client's watches over one stream. It routes responses to their watches and
// recreates every watch when the stream reconnects.
//
// A watch is either pending or live. Pending watches wait in a FIFO queue, because the server
// confirms creations in order. Live watches are indexed by their server-assigned ID.

import { Status, StatusError } from "../../base/status.ts";
import type {
  DeepPartial,
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from "../../wire/generated/rpc.ts";
import type { Caller } from "../connection/caller.ts";
import { SharedStream } from "../connection/shared-stream.ts";
import { ClosedError, CompactedError, errorFromText } from "../errors.ts";

/** The multiplexer's interface to one watch. */
export interface Subscription {
  /** Returns a create request that resumes the watch at its current position. */
  createRequest(): DeepPartial<WatchCreateRequest>;
  onCreated(response: WatchResponse): void;
  onResponse(response: WatchResponse): void;
  /** Called when the stream has broken and is reconnecting. */
  onInterrupted(error: unknown): void;
  /** Called when the watch has failed permanently. */
  onFailed(error: unknown): void;
}

export class WatchMultiplexer {
  readonly #caller: Caller;
  readonly #subscriptions = new Set<Subscription>();
  /**
   * Watches that are cancelled on the server until they are added again. They keep the stream open,
   * and therefore keep the process alive.
   */
  readonly #paused = new Set<Subscription>();
  readonly #live = new Map<number, Subscription>();
  readonly #ids = new Map<Subscription, number>();
  #pending: Subscription[] = [];
  readonly #stream: SharedStream<DeepPartial<WatchRequest>, WatchResponse>;

  constructor(caller: Caller) {
    this.#caller = caller;
    this.#stream = new SharedStream(caller, {
      maxBackoffMs: 2_000,
      isNeeded: () => this.#subscriptions.size + this.#paused.size > 0,
      open: (options) => caller.transport.watch.watch(options),
      onOpen: () => {
        for (const subscription of this.#subscriptions) this.#create(subscription);
      },
      onResponse: (response) => this.#dispatch(response),
      onEnd: (failure) => this.#interrupt(failure),
    });
  }

  add(subscription: Subscription): void {
    this.#paused.delete(subscription);
    if (this.#caller.closed) {
      subscription.onFailed(new ClosedError("Client"));
      return;
    }
    this.#subscriptions.add(subscription);
    if (this.#stream.isOpen) this.#create(subscription);
    this.#stream.update();
  }

  /** Cancels a watch. Nothing more is delivered to `subscription`. */
  remove(subscription: Subscription): void {
    this.#paused.delete(subscription);
    this.#withdraw(subscription);
    this.#stream.update();
  }

  /**
   * Cancels a watch on the server but keeps the stream open, until the watch is added again or
   * removed.
   */
  pause(subscription: Subscription): void {
    this.#paused.add(subscription);
    this.#withdraw(subscription);
  }

  /**
   * Requests a progress notification for the stream's watches. The server responds only if they are
   * all up to date.
   */
  requestProgress(): void {
    this.#stream.send({ requestUnion: { $case: "progressRequest", value: {} } });
  }

  async close(): Promise<void> {
    const error = new ClosedError("Client");
    for (const subscription of [...this.#subscriptions, ...this.#paused])
      this.#fail(subscription, error);
    await this.#stream.ended;
  }

  #interrupt(failure: unknown): void {
    this.#live.clear();
    this.#ids.clear();
    this.#pending = [];
    if (failure === undefined) return;
    const isPermanent = !isTransient(failure) && !this.#caller.isStaleToken(failure);
    // Drop the paused watches so that they do not keep reopening a rejected stream. Each one tries
    // again when it resumes.
    if (isPermanent) this.#paused.clear();
    for (const subscription of [...this.#subscriptions]) {
      if (isPermanent) this.#fail(subscription, failure);
      else subscription.onInterrupted(failure);
    }
  }

  #create(subscription: Subscription): void {
    this.#pending.push(subscription);
    this.#stream.send({
      requestUnion: { $case: "createRequest", value: subscription.createRequest() },
    });
  }

  #withdraw(subscription: Subscription): void {
    if (!this.#subscriptions.delete(subscription)) return;
    const id = this.#ids.get(subscription);
    if (id === undefined) return;
    this.#forget(id);
    this.#sendCancel(id);
  }

  #sendCancel(watchId: number): void {
    this.#stream.send({ requestUnion: { $case: "cancelRequest", value: { watchId } } });
  }

  #dispatch(response: WatchResponse): void {
    if (response.created) {
      this.#created(response);
    } else if (response.watchId === -1) {
      for (const subscription of this.#live.values()) subscription.onResponse(response);
    } else {
      const subscription = this.#live.get(response.watchId);
      if (!subscription) return; // The server sent this before it saw the cancel request.
      if (!response.canceled) {
        subscription.onResponse(response);
      } else {
        this.#forget(response.watchId);
        // When etcd cancels a watch, it keeps the watch on the stream as one that never catches up.
        // It then answers no progress request until the client cancels that watch too.
        this.#sendCancel(response.watchId);
        this.#cancelled(subscription, response);
      }
    }
  }

  #created(response: WatchResponse): void {
    const subscription = this.#pending.shift();
    const wanted = subscription !== undefined && this.#subscriptions.has(subscription);
    if (response.canceled) {
      if (wanted) this.#cancelled(subscription, response);
    } else if (wanted) {
      this.#live.set(response.watchId, subscription);
      this.#ids.set(subscription, response.watchId);
      subscription.onCreated(response);
    } else {
      this.#sendCancel(response.watchId);
    }
  }

  /** Handles the server's cancellation of one watch. The stream itself remains open. */
  #cancelled(subscription: Subscription, response: WatchResponse): void {
    const error =
      response.compactRevision > 0
        ? new CompactedError(response.compactRevision)
        : errorFromText(response.cancelReason || "etcdserver: watch canceled");
    if (!this.#caller.isStaleToken(error)) {
      this.#fail(subscription, error);
      return;
    }
    // The token is sent when a stream opens, so a new token requires a new stream.
    subscription.onInterrupted(error);
    this.#caller.recordStreamFailure(error);
    this.#stream.replace();
  }

  #fail(subscription: Subscription, error: unknown): void {
    this.#subscriptions.delete(subscription);
    this.#paused.delete(subscription);
    subscription.onFailed(error);
    this.#stream.update();
  }

  #forget(id: number): void {
    const subscription = this.#live.get(id);
    this.#live.delete(id);
    if (subscription) this.#ids.delete(subscription);
  }
}

/** Reports whether reopening the stream may fix `error`. */
function isTransient(error: unknown): boolean {
  if (!(error instanceof StatusError)) return false;
  switch (error.code) {
    case Status.UNAVAILABLE:
    case Status.CANCELLED:
    case Status.DEADLINE_EXCEEDED:
    case Status.ABORTED:
    case Status.INTERNAL:
    case Status.UNKNOWN:
      return true;
    default:
      return false;
  }
}
