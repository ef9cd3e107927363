// One call of a `LocalChannel`. Responses reach the listener as the member writes them. Everything in
// the other direction waits for the channel to call `open` or `flush`.

import { asBuffer, unsharedCopy } from "../../../base/bytes.ts";
import { ByteBudget } from "../../../base/limits/byte-budget.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import { CallWatch, type WatchedCall } from "../../../rpc/grpc/client/call-watch.ts";
import type {
  ClientCallHandle,
  ClientCallListener,
  RequestStamper,
} from "../../../rpc/grpc/client-types.ts";
import type { DeadlineWheel } from "../../../rpc/grpc/deadline-wheel.ts";
import {
  cancelled,
  type Failure,
  failureOf,
  LocalTrailers,
  tooLargeToReceive,
} from "../../../rpc/grpc/failure.ts";
import type {
  LocalCallListener,
  LocalConnection,
  LocalStream,
} from "../../../rpc/grpc/local-connection.ts";
import { MessageReader } from "../../../rpc/grpc/message-reader.ts";
import { Metadata } from "../../../rpc/grpc/metadata.ts";
import { causeTrailer, UnsentTrailers } from "../../../rpc/grpc/rpc-error.ts";
import type { HeaderList } from "../../../rpc/http2/types.ts";
import { receiptTrailer } from "../../../wire/write-numbers.ts";

export interface LocalClientCallOptions {
  readonly headers: HeaderList;
  readonly isUnary: boolean;
  readonly signal: AbortSignal | undefined;
  readonly stamper: RequestStamper | undefined;
  readonly timeoutMs: number;
}

/** The services that a call needs from its channel. */
export interface LocalCallOwner {
  readonly connection: LocalConnection;
  readonly deadlines: DeadlineWheel;
  readonly maxReceiveMessageBytes: number;
  /** Asks for a call of `open` or `flush`. */
  schedule(call: LocalClientCall): void;
  /** Called when a call whose limits were watched has ended. */
  release(call: LocalClientCall): void;
}

/** Like an HTTP/2 window, this is how much either side may write before it has to wait. */
const windowBytes = 1024 * 1024;
const noTrailers = new Metadata();

export class LocalClientCall implements ClientCallHandle, LocalCallListener, WatchedCall {
  /** True while the call is in the channel's queue. */
  isDue = false;
  hasEnded = false;
  readonly #options: LocalClientCallOptions;
  readonly #owner: LocalCallOwner;
  readonly #listener: ClientCallListener;
  #isSent = false;
  #stream: LocalStream | undefined = undefined;
  #watch: CallWatch | undefined = undefined;
  #onlyRequest: Uint8Array | undefined = undefined;
  #requests: Uint8Array[] | undefined = undefined;
  #requestBytes = 0;
  #isHalfClosed = false;
  #reader: MessageReader | undefined = undefined;
  #isPaused = false;
  /** The responses that arrived while the listener was paused, and the status that followed them. */
  #unread: Buffer[] | undefined = undefined;
  #status: Parameters<ClientCallListener["onEnd"]> | undefined = undefined;
  #usedWindowBytes = 0;
  #cancelReason: string | undefined = undefined;

  constructor(
    options: LocalClientCallOptions,
    owner: LocalCallOwner,
    listener: ClientCallListener,
  ) {
    this.#options = options;
    this.#owner = owner;
    this.#listener = listener;
  }

  get isUnsent(): boolean {
    return !this.#isSent && !this.hasEnded;
  }

  get waitReason(): string {
    if (this.#isSent) return "";
    return `still queued behind the server's limit of ${this.#owner.connection.maxStreams} concurrent calls`;
  }

  /** Starts the call on the member. */
  open(): void {
    const { headers, signal, stamper, isUnary } = this.#options;
    const { connection } = this.#owner;
    if (signal?.aborted) return this.abort(cancelled);
    const refusal = stamper?.admit(connection.announcement);
    if (refusal) return this.abort(failureOf(refusal.code, refusal.message));
    this.#isSent = true;
    const request = this.#onlyRequest;
    const stamped = request && stamper?.stamp(request, 0, request.length);
    const stream = connection.open(headers, this, stamped ?? request);
    this.#onlyRequest = undefined;
    if (typeof stream === "string")
      return this.#finish(Status.UNAVAILABLE, stream, new UnsentTrailers());
    this.#stream = stream;
    if (isUnary) return;
    stream.whenConsumed = () => this.#requests && this.#owner.schedule(this);
    this.flush();
  }

  /** Passes requests, a cancellation or a free window to the member. */
  flush(): void {
    const stream = this.#stream;
    if (this.#cancelReason !== undefined) stream?.cancel(this.#cancelReason);
    if (stream === undefined || this.hasEnded) return;
    if (!stream.isPaused) this.#sendRequests(stream);
    if (this.#unread !== undefined) return;
    this.#usedWindowBytes = 0;
    stream.bufferedBytes = 0;
  }

  /** Starts to watch the time limit and the signal, unless that has been done. */
  watchLimits(nowMs: number): void {
    const { timeoutMs, signal } = this.#options;
    this.#watch ??= new CallWatch(this, nowMs + timeoutMs, signal, this.#owner.deadlines);
  }

  write(source: Uint8Array, start: number, end: number): boolean {
    if (this.hasEnded || this.#isHalfClosed) return true;
    this.#requests ??= [];
    this.#requests.push(source.subarray(start, end));
    this.#requestBytes += end - start;
    this.#owner.schedule(this);
    return this.#requestBytes <= windowBytes;
  }

  /** This must directly follow the start of the call. */
  writeLast(source: Uint8Array, start: number, end: number): void {
    this.#onlyRequest = end - start === source.length ? source : source.subarray(start, end);
  }

  halfClose(): void {
    this.#isHalfClosed = true;
    this.#requests ??= [];
    this.#owner.schedule(this);
  }

  cancel(reason = cancelled.message): void {
    this.abort(failureOf(Status.CANCELLED, reason));
  }

  abort({ code, message, reason }: Failure): void {
    if (this.hasEnded) return;
    if (!this.#isSent) return this.#finish(code, message, new UnsentTrailers(reason));
    this.#cancelReason = message;
    this.#owner.schedule(this);
    this.#finish(code, message, new LocalTrailers(reason));
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    while (!this.#isPaused && this.#unread !== undefined) {
      const message = this.#unread.shift() as Buffer;
      if (this.#unread.length === 0) this.#unread = undefined;
      this.#listener.onMessage(message, 0, message.length, false);
    }
    if (this.#unread !== undefined) return;
    if (this.#status !== undefined) this.#finish(...this.#status);
    else if (this.#usedWindowBytes > windowBytes) this.#owner.schedule(this);
  }

  onMessage(source: Buffer, start: number, end: number): void {
    const maxBytes = this.#owner.maxReceiveMessageBytes;
    if (end - start > maxBytes) this.abort(tooLargeToReceive(end - start, maxBytes));
    if (!this.hasEnded) this.#receive(unsharedCopy(source, start, end));
  }

  onFrames(source: Uint8Array, start: number, end: number): void {
    if (this.hasEnded) return;
    const maxBytes = this.#owner.maxReceiveMessageBytes;
    this.#reader ??= new MessageReader(maxBytes, new ByteBudget(maxBytes));
    const [reader, chunk] = [this.#reader, asBuffer(source)];
    reader.push(chunk, start, end);
    while (!this.hasEnded && reader.next()) {
      // A message that the reader has assembled from several chunks is a copy already.
      if (reader.message === chunk) this.onMessage(chunk, reader.start, reader.end);
      else this.#receive(reader.message);
    }
    if (reader.failure !== undefined) this.abort(reader.failure);
  }

  onEnd(code: StatusCode, message: string, cause?: string, receipt?: string): void {
    const trailers = code === Status.OK ? noTrailers : new Metadata();
    if (cause) trailers.appendUnchecked(causeTrailer, cause);
    if (receipt) trailers.appendUnchecked(receiptTrailer, receipt);
    if (this.#unread === undefined) this.#finish(code, message, trailers);
    else this.#status = [code, message, trailers];
  }

  #sendRequests(stream: LocalStream): void {
    const [requests = [], wasFull] = [this.#requests, this.#requestBytes > windowBytes];
    this.#requests = undefined;
    this.#requestBytes = 0;
    for (const request of requests) stream.write(request, false);
    if (this.#isHalfClosed) stream.halfClose();
    if (wasFull && !this.hasEnded) this.#listener.onDrain();
  }

  #receive(message: Buffer): void {
    if (this.#isPaused) {
      this.#unread ??= [];
      this.#unread.push(message);
    } else this.#listener.onMessage(message, 0, message.length, false);
    if (this.#options.isUnary) return;
    // Even a listener that keeps up uses the window, so that a long stream is subject to time slices.
    this.#usedWindowBytes += message.length;
    if (this.#usedWindowBytes <= windowBytes) return;
    if (this.#stream) this.#stream.bufferedBytes = this.#usedWindowBytes - windowBytes;
    this.#owner.schedule(this);
  }

  #finish(code: StatusCode, message: string, trailers: Metadata): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    this.#unread = undefined;
    if (this.#watch !== undefined) {
      this.#watch.stop();
      this.#owner.release(this);
    }
    this.#listener.onEnd(code, message, trailers);
  }
}
