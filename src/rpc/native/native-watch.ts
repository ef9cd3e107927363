// The async iterator of one watch, for a single consumer. It buffers unread events and applies
// backpressure when there are too many.
//
// After a lost connection, it resumes without losing or repeating events. It reconnects only while
// its consumer is waiting, so an abandoned watch does not keep the process alive.

import { anySignal, orAborted } from "../../base/async/abort.ts";
import { Backoff } from "../../base/async/backoff.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import { Status, StatusError } from "../../base/status.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { outOfService } from "../../wire/errors.ts";
import type { Event, WatchCreateRequest, WatchEvent } from "../../wire/generated/portal.ts";
import { StoreHistory } from "../../wire/watch/store-history.ts";
import { WatchCursor } from "../../wire/watch/watch-cursor.ts";
import type { ClientConnection } from "./client-connection.ts";
import { exchanges } from "./exchanges.ts";
import { printableEvent } from "./printable-replies.ts";

/** Lets the caller of `NativeClient.watch` observe reconnects. */
export interface NativeWatchOptions {
  /** Called when the connection is lost and the watch will resume. No events are missed. */
  readonly onInterrupted?: (error: Error) => void;
}

/** @internal */
export interface NativeWatchDependencies {
  readonly closeSignal: AbortSignal;
  reconnect(): Promise<ClientConnection>;
  onInterrupted(error: Error): void;
}

const maxWaitingEvents = 10_000;

const transientCodes: readonly number[] = [
  Status.UNAVAILABLE,
  Status.DEADLINE_EXCEEDED,
  Status.CANCELLED,
  Status.RESOURCE_EXHAUSTED,
];

/**
 * The events of one `NativeClient.watch`, for a single consumer. After a lost connection, it
 * resumes without losing or repeating events.
 */
export class NativeWatch implements AsyncIterableIterator<Event> {
  readonly #request: WatchCreateRequest;
  readonly #dependencies: NativeWatchDependencies;
  readonly #cursor: WatchCursor;
  readonly #history = new StoreHistory();
  readonly #ending = new AbortController();
  readonly #changed = new Wakeup();
  /** The watch on the server. It is undefined during an interruption. */
  #source: { readonly connection: ClientConnection; readonly id: number } | undefined;
  /** The connection on which the server cancelled the watch, unless it has made progress since. */
  #cancelledOn: ClientConnection | undefined;
  #resuming: Promise<void> | undefined;
  #events: Event[] = [];
  #at = 0;
  #isFull = false;
  #failure: unknown;

  /** @internal */
  constructor(request: WatchCreateRequest, dependencies: NativeWatchDependencies) {
    const [key, rangeEnd] = [Buffer.from(request.key), Buffer.from(request.rangeEnd)];
    // Progress notifications keep an idle watch from resuming at a compacted revision.
    this.#request = { ...request, key, rangeEnd, progressNotify: true };
    this.#dependencies = dependencies;
    this.#cursor = new WatchCursor(Number(request.startRevision));
  }

  /** @internal Creates the watch on the server, at the first revision that it has not received. */
  async attach(connection: ClientConnection): Promise<void> {
    let isCreated = false;
    const id = connection.addWatch({
      onEvent: (event) => this.#push(event, connection),
      onEnd: (failure) => {
        if (!failure) this.#end(undefined);
        else if (isCreated) this.#interrupt(failure);
        else this.#detach();
      },
    });
    this.#source = { connection, id };
    try {
      const request = { ...this.#request, startRevision: this.#cursor.nextRevision, watchId: id };
      const { header } = await (this.#resuming
        ? connection.sendInBackground(exchanges.watch, request)
        : connection.send(exchanges.watch, request));
      isCreated = true;
      this.#cursor.created(header?.revision ?? 0);
      this.#history.record({ header });
    } catch (error) {
      this.#detach();
      // After a timeout the server may still create the watch, so cancel it. The cancellation fails
      // harmlessly if the watch does not exist.
      connection.cancelWatch(id).catch(() => undefined);
      throw error;
    }
  }

  /** Waits for the next event, and reconnects first if the connection was lost. */
  async next(): Promise<IteratorResult<Event, undefined>> {
    while (this.#at === this.#events.length) {
      this.#events = [];
      this.#at = 0;
      if (this.#ending.signal.aborted) {
        if (this.#failure === undefined) return { done: true, value: undefined };
        throw this.#failure;
      }
      this.#setFull(false);
      if (!this.#source) this.#resuming ??= this.#resume();
      await this.#changed.wait();
    }
    return { done: false, value: this.#events[this.#at++] as Event };
  }

  /** Cancels the watch and discards its unread events. Leaving a loop calls this. */
  async return(): Promise<IteratorResult<Event, undefined>> {
    const source = this.#source;
    this.#end(undefined);
    this.#events = [];
    this.#at = 0;
    await source?.connection.cancelWatch(source.id);
    return { done: true, value: undefined };
  }

  /** Returns this object, so all loops share one position. */
  [Symbol.asyncIterator](): this {
    return this;
  }

  #push(event: WatchEvent, connection: ClientConnection): void {
    if (event.canceled) return this.#onCancelled(event, connection);
    this.#cancelledOn = undefined;
    this.#history.recordResponse(event);
    for (const one of this.#cursor.accept(event)?.events ?? [])
      this.#events.push(printableEvent(one));
    if (this.#events.length - this.#at > maxWaitingEvents) this.#setFull(true);
    this.#changed.wake();
  }

  #onCancelled({ compactRevision, cancelReason }: WatchEvent, connection: ClientConnection): void {
    if (compactRevision > 0) {
      const text = `the revisions before ${compactRevision} are compacted: restart the watch from that revision`;
      return this.#end(new StatusError(Status.OUT_OF_RANGE, text));
    }
    // A member that stops cancels its watches. The event has no status code, so only another attempt
    // shows whether the cause is permanent.
    const error = new StatusError(
      Status.CANCELLED,
      cancelReason || "the server has ended the watch",
    );
    if (this.#cancelledOn === connection) return this.#end(error);
    if (cancelReason !== outOfService.message) this.#cancelledOn = connection;
    this.#interrupt(error);
  }

  async #resume(): Promise<void> {
    const { signal, dispose } = anySignal([this.#ending.signal, this.#dependencies.closeSignal]);
    const backoff = new Backoff({ initialMs: 25, maxMs: 1_000, jitter: "half" });
    do {
      await delay(systemClock, backoff.nextDelayMs(), signal);
      if (signal.aborted) break;
      await orAborted(this.#reattach(signal), signal).catch((error: StatusError) => {
        if (!signal.aborted && !transientCodes.includes(error.code)) this.#end(error);
      });
    } while (!this.#source);
    dispose();
    this.#resuming = undefined;
    if (signal.aborted) this.#end(undefined);
  }

  async #reattach(signal: AbortSignal): Promise<void> {
    const connection = await this.#dependencies.reconnect();
    const rollback = await this.#history.verify(this.#request.key, (request) =>
      connection.sendInBackground(exchanges.range, request),
    );
    if (rollback) {
      const text = `Cannot resume the watch: the store was restored or replaced (${rollback.why}). Read the keys again and start a new watch`;
      throw new StatusError(Status.OUT_OF_RANGE, text);
    }
    if (!signal.aborted) await this.attach(connection);
  }

  #interrupt(error: Error): void {
    this.#detach();
    this.#dependencies.onInterrupted(error);
  }

  /** Ends the watch. The iterator yields the buffered events, and then finishes or throws. */
  #end(failure: unknown): void {
    if (this.#ending.signal.aborted) return;
    this.#failure = failure;
    this.#ending.abort();
    this.#detach();
  }

  #detach(): void {
    this.#setFull(false);
    this.#source = undefined;
    this.#cursor.interrupted();
    this.#changed.wake();
  }

  #setFull(isFull: boolean): void {
    if (this.#isFull === isFull) return;
    this.#isFull = isFull;
    this.#source?.connection.countFullWatch(isFull);
  }
}
