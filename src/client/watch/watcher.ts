// Exposes one watch as an async iterator. It survives reconnects without losing or repeating
// events, and fails with a `RolledBackError` if the store was restored or replaced.
//
// Its memory is bounded. When the reader falls behind, the watcher cancels the server-side watch,
// and it resumes from the same revision once the reader has caught up.

import { AsyncResource } from "node:async_hooks";
import { listenForAbort, stopListening } from "../../base/async/abort.ts";
import { invokeCallback } from "../../base/async/invoke-callback.ts";
import { markHandled } from "../../base/async/mark-handled.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { hint, insteadOf, Kind } from "../../base/options/option-rules.ts";
import { Status } from "../../base/status.ts";
import {
  type DeepPartial,
  WatchCreateRequest_FilterType as FilterType,
  type WatchCreateRequest,
  type WatchResponse,
} from "../../wire/generated/rpc.ts";
import type { Landmark } from "../../wire/watch/store-history.ts";
import { WatchCursor } from "../../wire/watch/watch-cursor.ts";
import { clientOptionRules, lookUpChoice } from "../call-options.ts";
import { ClosedError, PortalError } from "../errors.ts";
import { revisionKind } from "../kv/compat/fractional-revisions.ts";
import { type KeySelector, rangeAdvice, toWireRange } from "../kv/key-range.ts";
import type { Keyspace } from "../kv/keyspace.ts";
import { headerOf } from "../kv/results.ts";
import { type WatchBatch, type WatchEvent, watchEvent } from "./watch-event.ts";
import type { Subscription, WatchMultiplexer } from "./watch-multiplexer.ts";

/** Selects where a watch starts and what it delivers. */
export interface WatchOptions {
  /**
   * The first revision to deliver, which may be in the past. By default, the watch delivers only
   * future changes.
   */
  readonly startRevision?: number;
  /** Includes the previous key-value pair in each event. */
  readonly prevKv?: boolean;
  /** Also delivers empty batches that report the watch's current revision. */
  readonly progressNotify?: boolean;
  /** Filters out one type of event. */
  readonly ignore?: "puts" | "deletes";
  /**
   * Aborting this signal ends the watch, and the iterator throws a `PortalError` with CANCELLED.
   */
  readonly signal?: AbortSignal;
  /** Called when the connection is lost and the watch is reconnecting. No events are missed. */
  readonly onInterrupted?: (error: unknown) => void;
  /**
   * Maximum number of unread events to buffer before the watch is paused on the server. Defaults to
   * 10,000.
   */
  readonly bufferedEventsMax?: number;
  /**
   * @internal The read that this watch continues. It lets the watch detect a store that is replaced
   * before the first event.
   */
  readonly after?: Landmark;
}

const watchRules = clientOptionRules<WatchOptions>(
  "watch",
  {
    startRevision: revisionKind,
    prevKv: Kind.boolean,
    progressNotify: Kind.boolean,
    ignore: Kind.text,
    signal: Kind.signal,
    onInterrupted: Kind.function,
    bufferedEventsMax: Kind.number,
    after: { ...Kind.object, isInternal: true },
  },
  {
    ...rangeAdvice,
    revision: insteadOf("startRevision"),
    timeoutMs: hint("use signal: AbortSignal.timeout(ms)"),
  },
);

const maxBufferedEvents = 10_000;
const eventFilters = { puts: [FilterType.NOPUT], deletes: [FilterType.NODELETE], none: [] };

/**
 * The events of one watch, created with `client.watch`. It survives reconnects without losing or
 * repeating events. It throws a `CompactedError` if they have been compacted, and a
 * `RolledBackError` if the store was restored or replaced.
 */
export class Watcher implements AsyncIterable<WatchEvent>, AsyncDisposable {
  /** Resolves when the server has created the watch. Rejects if the watch ends before that. */
  readonly ready: Promise<void>;

  readonly #multiplexer: WatchMultiplexer;
  readonly #keyspace: Keyspace;
  readonly #options: WatchOptions;
  readonly #request: DeepPartial<WatchCreateRequest>;
  readonly #cursor: WatchCursor;
  readonly #subscription: Subscription;
  readonly #notifyInterrupted: (error: unknown) => void;
  readonly #onAbort: () => void;
  #queue: WatchBatch[] = [];
  #queuedEvents = 0;
  #state: "open" | "paused" | "ended" = "open";
  #failure: unknown;
  readonly #updated = new Wakeup();
  #isBeingRead = false;
  readonly #readiness = withResolvers();

  /** @internal */
  constructor(
    selector: KeySelector,
    rawOptions: WatchOptions,
    dependencies: { readonly multiplexer: WatchMultiplexer; readonly keyspace: Keyspace },
  ) {
    const options = watchRules.read(rawOptions);
    this.#options = options;
    this.#notifyInterrupted = AsyncResource.bind((error) =>
      invokeCallback(options.onInterrupted, error),
    );
    this.#multiplexer = dependencies.multiplexer;
    this.#keyspace = dependencies.keyspace;
    this.#cursor = new WatchCursor(Math.floor(Number(options.startRevision ?? 0)));
    this.#request = createRequest(dependencies.keyspace.range(toWireRange(selector)), options);
    this.ready = markHandled(this.#readiness.promise);
    const { after } = options;
    const kv = after?.kv && { ...after.kv, key: this.#keyspace.key(after.kv.key) };
    this.#subscription = {
      after: after && { header: after.header, kv },
      createRequest: () => ({ ...this.#request, startRevision: this.#cursor.nextRevision }),
      onCreated: (response) => this.#created(response),
      onResponse: (response) => this.#received(response),
      onInterrupted: (error) => this.#interrupted(error),
      onFailed: (error) => this.#end(error),
    };
    const { signal } = options;
    this.#onAbort = () => {
      const cause = signal?.reason;
      this.#end(new PortalError(Status.CANCELLED, "Watch was cancelled by its signal", { cause }));
    };
    if (signal?.aborted) {
      this.#onAbort();
    } else {
      if (signal) listenForAbort(signal, this.#onAbort);
      this.#multiplexer.add(this.#subscription);
    }
  }

  /** The lowest revision that the next event can have, or 0 if it is not known yet. */
  get nextRevision(): number {
    return this.#cursor.nextRevision;
  }

  /**
   * Yields one event at a time. A watcher can be iterated only once, either directly or through
   * `batches`.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<WatchEvent, void> {
    for await (const batch of this.batches()) yield* batch.events;
  }

  /** Yields events in the batches in which they arrived. Leaving the loop cancels the watch. */
  async *batches(): AsyncGenerator<WatchBatch, void> {
    if (this.#isBeingRead) throw new TypeError("Watcher is already being read");
    this.#isBeingRead = true;
    try {
      for (;;) {
        const batch = this.#queue.shift();
        if (batch) {
          this.#queuedEvents -= batch.events.length;
          this.#resumeWhenDrained();
          yield batch;
        } else if (this.#state === "ended") {
          if (this.#failure !== undefined) throw this.#failure;
          return;
        } else {
          await this.#updated.wait();
        }
      }
    } finally {
      this.cancel();
    }
  }

  /**
   * Cancels the watch. The iterator delivers the events that are already buffered and then ends.
   */
  cancel(): void {
    this.#end(undefined);
  }

  /** Calls `cancel` at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.cancel();
  }

  #created(response: WatchResponse): void {
    this.#cursor.created(headerOf(response).revision);
    this.#readiness.resolve();
  }

  #received(response: WatchResponse): void {
    const advance = this.#cursor.accept(response);
    if (!advance) return;
    const progress = advance.events.length === 0;
    if (progress && !this.#options.progressNotify) return;
    const events: WatchEvent[] = [];
    for (const wire of advance.events) {
      const event = watchEvent(wire, this.#keyspace);
      if (event) events.push(event);
    }
    this.#queue.push({
      header: headerOf(response),
      events,
      revision: advance.revision,
      progress,
    });
    this.#queuedEvents += events.length;
    this.#updated.wake();
    if (this.#queuedEvents > (this.#options.bufferedEventsMax ?? maxBufferedEvents)) {
      this.#state = "paused";
      this.#cursor.interrupted();
      this.#multiplexer.pause(this.#subscription);
    }
  }

  #resumeWhenDrained(): void {
    if (this.#state !== "paused" || this.#queue.length > 0) return;
    this.#state = "open";
    this.#multiplexer.add(this.#subscription);
  }

  #interrupted(error: unknown): void {
    this.#cursor.interrupted();
    this.#notifyInterrupted(error);
  }

  #end(failure: unknown): void {
    if (this.#state === "ended") return;
    this.#state = "ended";
    this.#failure = failure;
    stopListening(this.#options.signal, this.#onAbort);
    this.#multiplexer.remove(this.#subscription);
    this.#readiness.reject(failure ?? new ClosedError("Watcher"));
    this.#updated.wake();
  }
}

function createRequest(
  range: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
  options: WatchOptions,
): DeepPartial<WatchCreateRequest> {
  const filters = lookUpChoice(eventFilters, options.ignore ?? "none");
  return {
    ...range,
    prevKv: options.prevKv ?? false,
    // Always request progress notifications. They advance an idle watch, so that a reconnect does
    // not start at a revision that has since been compacted.
    progressNotify: true,
    // Without fragmentation, the server could not send a response that exceeds its message size
    // limit.
    fragment: true,
    filters,
  };
}
