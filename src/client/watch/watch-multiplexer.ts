// Multiplexes all of a client's watches over one stream. It routes responses to their watches and
// recreates every watch when the stream reconnects.
//
// A watch is either pending or live. Pending watches wait in a FIFO queue, because the server
// confirms creations in order. Live watches are indexed by their server-assigned ID.
//
// Before watches resume on a new stream, `StoreHistory` verifies that the store is still the same.

import { Status, StatusError } from "../../base/status.ts";
import type {
  DeepPartial,
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from "../../wire/generated/rpc.ts";
import { type Landmark, StoreHistory } from "../../wire/watch/store-history.ts";
import type { Caller } from "../connection/caller.ts";
import { SharedStream } from "../connection/shared-stream.ts";
import {
  ClosedError,
  CompactedError,
  errorFromText,
  hasReason,
  RolledBackError,
} from "../errors.ts";

/** The multiplexer's interface to one watch. */
export interface Subscription {
  /** The read that the watch continues, if any. */
  readonly after: Landmark | undefined;
  /** Returns a create request that resumes the watch at its current position. */
  createRequest(): DeepPartial<WatchCreateRequest>;
  onCreated(response: WatchResponse): void;
  onResponse(response: WatchResponse): void;
  /** Called when the stream has broken and is reconnecting. */
  onInterrupted(error: unknown): void;
  /** Called when the watch has failed permanently. The watch must then call `remove`. */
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
  #history = new StoreHistory();
  /** The watches whose position belongs to `#history`, because the server has created them once. */
  readonly #positioned = new WeakSet<Subscription>();
  /** Cancels the verification in progress, whose retries would otherwise outlive the stream. */
  #verification: AbortController | undefined;
  /** True while the stream is open and watches may be created on it. */
  #isReady = false;
  #isProgressRequested = false;
  readonly #stream: SharedStream<DeepPartial<WatchRequest>, WatchResponse>;

  constructor(caller: Caller) {
    this.#caller = caller;
    this.#stream = new SharedStream(caller, {
      maxBackoffMs: 2_000,
      isPassive: true,
      isNeeded: () => this.#subscriptions.size + this.#paused.size > 0,
      open: (options) => caller.transport.watch.watch(options),
      onOpen: () => (this.#history.isEmpty ? this.#createAll() : void this.#verify()),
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
    if (this.#isReady) this.#create(subscription);
    this.#stream.update();
  }

  /** Cancels a watch. Nothing more is delivered to `subscription`. */
  remove(subscription: Subscription): void {
    this.#paused.delete(subscription);
    this.#withdraw(subscription);
    this.#onRemoved();
  }

  removeAll(): void {
    for (const subscription of this.#all()) this.remove(subscription);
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
    this.#isProgressRequested = this.#stream.isOpen && !this.#isReady;
    if (!this.#isReady) return;
    this.#stream.send({ requestUnion: { $case: "progressRequest", value: {} } });
  }

  async close(): Promise<void> {
    const error = new ClosedError("Client");
    for (const subscription of this.#all()) this.#fail(subscription, error);
    await this.#stream.ended;
  }

  #createAll(): void {
    this.#isReady = true;
    for (const subscription of this.#subscriptions) this.#create(subscription);
    if (this.#isProgressRequested) this.requestProgress();
  }

  /** Fails the watches that have a position if the store has lost the history that they followed. */
  async #verify(): Promise<void> {
    const verification = new AbortController();
    this.#verification = verification;
    const history = this.#history;
    const first = this.#all().find((subscription) => this.#positioned.has(subscription));
    const key = first?.createRequest().key ?? new Uint8Array(0);
    let failure: unknown;
    const rollback = await history
      .verify(key, (request) =>
        this.#caller.read(this.#caller.transport.kv.range, request, {
          signal: verification.signal,
        }),
      )
      .catch((error: unknown) => {
        failure = error;
      });
    if (this.#verification !== verification) return;
    this.#verification = undefined;
    // Any other failure, such as a revoked permission, is reported when the watch is created.
    if (isTransient(failure) || hasReason(failure, "tooManyRequests"))
      return this.#stream.replace();
    if (rollback && history === this.#history) {
      this.#history = new StoreHistory();
      const error = new RolledBackError(rollback.revision, rollback.why);
      for (const subscription of this.#all()) {
        if (this.#positioned.has(subscription)) subscription.onFailed(error);
      }
    }
    if (!this.#isReady) this.#createAll();
  }

  #all(): Subscription[] {
    return [...this.#subscriptions, ...this.#paused];
  }

  #onRemoved(): void {
    if (this.#subscriptions.size + this.#paused.size === 0) this.#history = new StoreHistory();
    this.#stream.update();
  }

  #interrupt(failure: unknown): void {
    this.#isReady = false;
    this.#verification?.abort();
    this.#verification = undefined;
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
      if (this.#live.size > 0) this.#history.recordResponse(response);
      for (const subscription of this.#live.values()) subscription.onResponse(response);
    } else {
      const subscription = this.#live.get(response.watchId);
      if (!subscription) return; // The server sent this before it saw the cancel request.
      if (!response.canceled) {
        this.#history.recordResponse(response);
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
      const { after } = subscription;
      if (after && !this.#positioned.has(subscription)) this.#history.record(after);
      this.#positioned.add(subscription);
      if (this.#history.contradicts(response.header) && !this.#verification) void this.#verify();
      this.#history.recordResponse(response);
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
    this.#onRemoved();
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
