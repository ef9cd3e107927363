// All watches of a client on one stream. Creates them anew on each
// stream that is opened, and sorts what arrives. A watch's state on the stream is: awaiting creation
// (in #pending, first in first out, as servers answer in order), or live (in #live by its id).

import { Status, StatusError } from "../base/status.ts";
import type {
  DeepPartial,
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from "../wire/generated/rpc.ts";
import type { Caller } from "./caller.ts";
import { ClosedError, CompactedError, errorFromText } from "./errors.ts";
import { StandingStream } from "./standing-stream.ts";

/** One watch, as the multiplexer needs it. */
export interface Subscription {
  /** The request that continues where the watch stands. */
  createRequest(): DeepPartial<WatchCreateRequest>;
  onCreated(response: WatchResponse): void;
  onResponse(response: WatchResponse): void;
  /** The stream broke and is being opened again. */
  onInterrupted(error: unknown): void;
  /** The watch is over. */
  onFailed(error: unknown): void;
}

export class WatchMultiplexer {
  readonly #caller: Caller;
  readonly #subscriptions = new Set<Subscription>();
  /** Not on the server until they are added again. They keep the stream open, and with it the process alive. */
  readonly #paused = new Set<Subscription>();
  readonly #live = new Map<number, Subscription>();
  readonly #ids = new Map<Subscription, number>();
  #pending: Subscription[] = [];
  readonly #stream: StandingStream<DeepPartial<WatchRequest>, WatchResponse>;

  constructor(caller: Caller) {
    this.#caller = caller;
    this.#stream = new StandingStream(caller, {
      pauseMsMax: 2_000,
      isWanted: () => this.#subscriptions.size + this.#paused.size > 0,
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

  /** Nothing is delivered to `subscription` from now on. */
  remove(subscription: Subscription): void {
    this.#paused.delete(subscription);
    this.#withdraw(subscription);
    this.#stream.update();
  }

  /** The same for one that will be added again, or removed. */
  pause(subscription: Subscription): void {
    this.#paused.add(subscription);
    this.#withdraw(subscription);
  }

  /** Asks the server how far all watches of this stream have come; it answers when they are up to date. */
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
    const isFinal = !isPassing(failure) && !this.#caller.isStaleToken(failure);
    // They try for themselves when they go on; until then nobody asks again for what was refused.
    if (isFinal) this.#paused.clear();
    for (const subscription of [...this.#subscriptions]) {
      if (isFinal) this.#fail(subscription, failure);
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
      if (!subscription) return; // Sent before the server saw that the watch was cancelled.
      if (!response.canceled) {
        subscription.onResponse(response);
      } else {
        this.#forget(response.watchId);
        // etcd keeps a watch that it cancelled itself among those of the stream, as one that is never
        // up to date, and so answers no progress request until it is cancelled from here, too.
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

  /** The server ended one watch and keeps the stream. */
  #cancelled(subscription: Subscription, response: WatchResponse): void {
    const error =
      response.compactRevision > 0
        ? new CompactedError(response.compactRevision)
        : errorFromText(response.cancelReason || "etcdserver: watch canceled");
    if (!this.#caller.isStaleToken(error)) {
      this.#fail(subscription, error);
      return;
    }
    // The token belongs to the stream: open another.
    subscription.onInterrupted(error);
    this.#caller.noteStreamFailure(error);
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

/** Whether opening the stream again may help. */
function isPassing(error: unknown): boolean {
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
