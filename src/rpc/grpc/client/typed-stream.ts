// A typed streaming call, with promises for writing and async iteration for reading. The server may
// respond before the client has finished writing. Later writes are then dropped instead of failing,
// so that the caller can still read the response.

import { invokeCallback } from "../../../base/async/invoke-callback.ts";
import { markHandled } from "../../../base/async/mark-handled.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type {
  BidiStream,
  CallOptions,
  ClientCallHandle,
  ClientStream,
  WriteOptions,
} from "../client-types.ts";
import { MessageQueue } from "../message-queue.ts";
import { Metadata } from "../metadata.ts";
import { RpcError, statusOfError } from "../rpc-error.ts";
import { decodeMessage, type MessageEncoder } from "../typed-messages.ts";
import type { MethodDefinition, MethodInfo } from "../types.ts";
import { writeRules } from "./call-options.ts";
import type { InternalListener } from "./caller-context-listener.ts";
import type { Channel } from "./channel.ts";
import { writeOnly } from "./unary-listener.ts";

const written = Promise.resolve();
/**
 * Writes fail after this many have been dropped, so that a loop that writes until an error still
 * terminates.
 */
const maxDroppedWrites = 1_000_000;

/**
 * Implements all three kinds of streaming call. The public types limit which methods each kind
 * exposes.
 */
export class TypedClientStream
  implements BidiStream<unknown, unknown>, ClientStream<unknown, unknown>
{
  readonly headers: Promise<Metadata>;
  readonly trailers: Promise<Metadata>;
  readonly #definition: MethodDefinition;
  readonly #encoder: MessageEncoder;
  readonly #options: CallOptions;
  readonly #call: ClientCallHandle;
  readonly #responses: MessageQueue<unknown>;
  readonly #drains: { resolve: () => void; reject: (error: RpcError) => void }[] = [];
  #isHalfClosed = false;
  #droppedWrites = 0;
  #error: RpcError | undefined;
  #ended = false;
  #resolveHeaders!: (headers: Metadata) => void;
  #rejectHeaders!: (error: RpcError) => void;
  #resolveTrailers!: (trailers: Metadata) => void;
  #responsePromise: Promise<unknown> | undefined;

  constructor(
    channel: Channel,
    definition: MethodDefinition,
    encoder: MessageEncoder,
    info: MethodInfo,
    options: CallOptions,
  ) {
    this.#definition = definition;
    this.#encoder = encoder;
    this.#options = options;
    this.headers = markHandled(
      new Promise((resolve, reject) => {
        this.#resolveHeaders = resolve;
        this.#rejectHeaders = reject;
      }),
    );
    this.trailers = new Promise((resolve) => {
      this.#resolveTrailers = resolve;
    });
    this.#responses = new MessageQueue({
      pause: () => this.#call.pause(),
      resume: () => this.#call.resume(),
      onAbandoned: () => this.#call.cancel(),
    });
    const listener: InternalListener = {
      skipsContext: options.onHeaders === undefined && options.onTrailers === undefined,
      onHeaders: (headers) => this.#onHeaders(headers),
      onMessage: (message, start, end) => this.#onMessage(message, start, end),
      onDrain: () => this.#onDrain(),
      onEnd: (code, message, trailers) => this.#onEnd(code, message, trailers),
    };
    this.#call = channel.start(info, options, listener);
  }

  /** The single response of a client-streaming call. */
  get response(): Promise<unknown> {
    this.#responsePromise ??= markHandled(this.#takeSingle());
    return this.#responsePromise;
  }

  [Symbol.asyncIterator](): AsyncIterator<unknown, undefined> {
    return this.#responses;
  }

  write(request: unknown, userOptions?: WriteOptions): Promise<void> {
    const options = userOptions && writeRules.read(userOptions);
    if (this.#ended) return this.#writeAfterCallEnded();
    if (this.#isHalfClosed) {
      return rejection(new RpcError(Status.FAILED_PRECONDITION, "Cannot write after end()"));
    }
    const bytes = this.#encoder.encode(request);
    if (this.#call.write(bytes, 0, bytes.length, options)) return written;
    return markHandled(new Promise((resolve, reject) => this.#drains.push({ resolve, reject })));
  }

  /** Sends the single request of a server-streaming call. */
  writeOnly(message: Uint8Array): void {
    writeOnly(this.#call, message);
  }

  end(): void {
    this.#isHalfClosed = true;
    this.#call.halfClose();
  }

  cancel(): void {
    this.#call.cancel();
  }

  #writeAfterCallEnded(): Promise<void> {
    if (this.#error !== undefined) return rejection(this.#error);
    const isRead = this.#definition.responseStream && this.#responses.isExhausted;
    if (isRead || ++this.#droppedWrites > maxDroppedWrites) {
      return rejection(new RpcError(Status.CANCELLED, "the call has ended"));
    }
    // Resolve on the next event loop turn. Otherwise a loop of writes would starve the event loop.
    return new Promise((resolve) => setImmediate(resolve));
  }

  #onHeaders(headers: Metadata): void {
    invokeCallback(this.#options.onHeaders, headers);
    this.#resolveHeaders(headers);
  }

  #onMessage(message: Buffer, start: number, end: number): void {
    try {
      const response = decodeMessage(this.#definition.responseType, message, start, end);
      // A single response counts as zero bytes. Pausing for it would hold back the status that
      // follows it.
      this.#responses.push(response, this.#definition.responseStream ? end - start : 0);
    } catch (error) {
      const status = statusOfError(error);
      this.#error = new RpcError(status.code, status.message, undefined, { cause: error });
      this.#call.cancel();
    }
  }

  #onDrain(): void {
    for (const drain of this.#drains.splice(0)) drain.resolve();
  }

  #onEnd(code: StatusCode, message: string, trailers: Metadata): void {
    this.#ended = true;
    invokeCallback(this.#options.onTrailers, trailers);
    if (code !== Status.OK) this.#error ??= new RpcError(code, message, trailers);
    if (this.#error === undefined) this.#onDrain();
    else for (const drain of this.#drains.splice(0)) drain.reject(this.#error);
    // A trailers-only response has no headers. If headers did arrive, the promise is already
    // settled and this does nothing.
    if (this.#error === undefined) this.#resolveHeaders(new Metadata());
    else this.#rejectHeaders(this.#error);
    this.#resolveTrailers(trailers);
    this.#responses.finish(this.#error);
  }

  async #takeSingle(): Promise<unknown> {
    const first = await this.#responses.next();
    if (first.done) throw new RpcError(Status.UNIMPLEMENTED, "received no response message");
    const second = await this.#responses.next();
    if (second.done) return first.value;
    this.#call.cancel();
    throw new RpcError(Status.UNIMPLEMENTED, "received more than one response message");
  }
}

function rejection(error: RpcError): Promise<void> {
  return markHandled(Promise.reject(error));
}
