// A channel to a member in the same process. It carries the same encoded messages as a socket, to the
// same gRPC server, so users, limits, the audit log and errors need no second implementation.
//
// A socket also separates its two ends, and this channel has to do that itself:
//
// - The member never runs on a caller's stack or in its async context. Calls wait in one queue, which a
//   microtask passes on in order. Even the member's own logger may therefore use the client.
// - Messages are copied in both directions, so a caller holds no buffer that the member uses.
// - A read is answered at once, so a loop of awaited reads would never leave the microtask queue.
//   After `sliceMs` in one turn of the event loop, the queue waits for the next turn.
// - A round trip after a write gives its events time to reach watchers and live copies. While other calls
//   are open, a delayed answer therefore ends the slice.

import { inRootContext } from "../../../base/async/call-context.ts";
import { TransientSet } from "../../../base/collections/transient.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { tooManyPending } from "../../../rpc/grpc/client/connections.ts";
import type { StartCall } from "../../../rpc/grpc/client-types.ts";
import { DeadlineWheel } from "../../../rpc/grpc/deadline-wheel.ts";
import { channelClosing } from "../../../rpc/grpc/failure.ts";
import type { LocalConnection } from "../../../rpc/grpc/local-connection.ts";
import type { Metadata } from "../../../rpc/grpc/metadata.ts";
import type { HeaderList } from "../../../rpc/http2/types.ts";
import { type LocalCallOwner, LocalClientCall } from "./local-client-call.ts";

export interface LocalChannelOptions {
  readonly userAgent: string;
  readonly maxReceiveMessageBytes: number;
  /** The limit of queued calls. Further ones fail. */
  readonly maxCalls: number;
}

export interface LocalChannelDependencies {
  readonly connection: LocalConnection;
  readonly clock: Clock;
}

const sliceMs = 1;
/** The most calls that the member gets at a time. The rest of a burst follows in later batches. */
const maxBatchCalls = 4096;
const resolved = Promise.resolve();

export class LocalChannel implements LocalCallOwner {
  readonly keepsOrder = true;
  readonly connection: LocalConnection;
  readonly deadlines: DeadlineWheel;
  readonly maxReceiveMessageBytes: number;
  readonly #options: LocalChannelOptions;
  readonly #clock: Clock;
  /** The headers of each method. The server recognizes a repeated list by its identity. */
  readonly #headers = new Map<string, HeaderList>();
  /** The calls that have something to pass to the member. */
  #due: LocalClientCall[] = [];
  /** The calls that the member is serving, and those that wait behind its limit of streams. */
  readonly #open = new TransientSet<LocalClientCall>();
  readonly #waiting = new Set<LocalClientCall>();
  #isScheduled = false;
  /** Undefined until the first batch of a turn. */
  #sliceEndMs: number | undefined = undefined;
  /** The number of scheduled calls of `#onTurn`. The last one allows the next slice. */
  #pendingTurns = 0;
  #isClosed = false;

  constructor(options: LocalChannelOptions, { connection, clock }: LocalChannelDependencies) {
    this.#options = options;
    this.#clock = clock;
    this.connection = connection;
    this.deadlines = new DeadlineWheel(clock);
    this.maxReceiveMessageBytes = options.maxReceiveMessageBytes;
  }

  /** Supports the options that `Caller` sets: `metadata`, `signal`, `stamper` and `timeoutMs`. */
  readonly start: StartCall = ({ path, kind }, options, listener) => {
    const { metadata, signal, stamper, timeoutMs = Number.POSITIVE_INFINITY } = options;
    const headers = this.#headersOf(path, metadata);
    const request = { headers, isUnary: kind === "unary", signal, stamper, timeoutMs };
    // A write that gets its number now lets the later ones of its key join the same batch.
    stamper?.admit(this.connection.announcement);
    const call = new LocalClientCall(request, this, listener);
    if (this.#isClosed) call.abort(channelClosing);
    else if (this.#due.length + this.#waiting.size >= this.#options.maxCalls)
      call.abort(tooManyPending);
    else this.schedule(call);
    return call;
  };

  /** Fails the unfinished calls with CANCELLED. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await resolved;
    this.connection.close();
    for (const call of [...this.#open.values(), ...this.#waiting, ...this.#due])
      call.abort(channelClosing);
    while (this.#due.length > 0) inRootContext(this.#runBatch);
  }

  schedule(call: LocalClientCall): void {
    if (call.isDue) return;
    call.isDue = true;
    this.#due.push(call);
    this.#scheduleBatch();
  }

  release(call: LocalClientCall): void {
    if (!this.#open.delete(call)) this.#waiting.delete(call);
    else if (this.#waiting.size > 0) this.#scheduleBatch();
    // Only the first answer postpones the next slice, or a steady flow of answers would starve the queue.
    if (this.#open.size > 0 && this.#sliceEndMs !== Number.NEGATIVE_INFINITY)
      this.#endSliceAt(Number.NEGATIVE_INFINITY);
  }

  #scheduleBatch(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    void resolved.then(this.#runInSlice);
  }

  readonly #runInSlice = (): void => {
    const nowMs = this.#clock.now();
    if (nowMs < (this.#sliceEndMs ?? this.#endSliceAt(nowMs + sliceMs)))
      inRootContext(this.#runBatch);
  };

  /** The next slice follows the immediates that are already queued, such as a delivery of events. */
  #endSliceAt(endMs: number): number {
    this.#pendingTurns++;
    setImmediate(this.#onTurn);
    this.#sliceEndMs = endMs;
    return endMs;
  }

  readonly #onTurn = (): void => {
    if (--this.#pendingTurns > 0) return;
    this.#sliceEndMs = undefined;
    if (this.#isScheduled) this.#runInSlice();
  };

  readonly #runBatch = (): void => {
    this.#isScheduled = false;
    const batch = this.#due;
    this.#due = batch.length > maxBatchCalls ? batch.splice(maxBatchCalls) : [];
    if (this.#due.length > 0) this.#scheduleBatch();
    if (this.#waiting.size > 0) this.#openWaiting();
    for (const call of batch) {
      call.isDue = false;
      if (!call.isUnsent) call.flush();
      else if (this.#waiting.size === 0 && this.#hasFreeStream) this.#send(call);
      else this.#hold(call, this.#waiting);
    }
  };

  #openWaiting(): void {
    let opened = 0;
    for (const call of this.#waiting) {
      if (!this.#hasFreeStream) return;
      if (opened++ === maxBatchCalls) return this.#scheduleBatch();
      this.#waiting.delete(call);
      this.#send(call);
    }
  }

  get #hasFreeStream(): boolean {
    return this.#open.size < this.connection.maxStreams;
  }

  #send(call: LocalClientCall): void {
    call.open();
    if (!call.hasEnded) this.#hold(call, this.#open);
  }

  /** Only a call that is not answered at once needs a timer and a listener on its signal. */
  #hold(call: LocalClientCall, calls: { add(call: LocalClientCall): void }): void {
    calls.add(call);
    call.watchLimits(this.#clock.now());
  }

  #headersOf(path: string, metadata: Metadata | undefined): HeaderList {
    let common = this.#headers.get(path);
    if (common === undefined) {
      const request = [":method", "POST", ":path", path, "content-type", "application/grpc"];
      common = [...request, "user-agent", this.#options.userAgent];
      this.#headers.set(path, common);
    }
    if (metadata === undefined) return common;
    const headers = [...common];
    metadata.appendTo(headers);
    return headers;
  }
}
