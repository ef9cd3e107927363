// A streaming call with messages, promises and async iteration. The answer counts, however early it comes: a write that
// the server no longer wants is no failure while the answer is still to be read.

import { invokeCallback } from "../../../base/async/invoke-callback.ts";
import { markHandled } from "../../../base/async/mark-handled.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import { MessageQueue } from "../message-queue.ts";
import { Metadata } from "../metadata.ts";
import { RpcError, statusOfError } from "../rpc-error.ts";
import { decodeMessage, type MessageEncoder } from "../typed-messages.ts";
import type {
  BidiStream,
  CallOptions,
  ClientCallHandle,
  ClientStream,
  MethodDefinition,
  MethodInfo,
  WriteOptions,
} from "../types.ts";
import { writeRules } from "./call-options.ts";
import type { OwnListener } from "./caller-listener.ts";
import type { Channel } from "./channel.ts";
import { writeOnly } from "./unary-listener.ts";

const written = Promise.resolve();
/** Who writes until a write fails comes to an end too. */
const maxDroppedWrites = 1_000_000;

/** All three kinds of stream; the types say which methods each one offers. */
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
    const listener: OwnListener = {
      isQuiet: options.onHeaders === undefined && options.onTrailers === undefined,
      onHeaders: (headers) => this.#onHeaders(headers),
      onMessage: (message, start, end) => this.#onMessage(message, start, end),
      onDrain: () => this.#onDrain(),
      onEnd: (code, message, trailers) => this.#onEnd(code, message, trailers),
    };
    this.#call = channel.start(info, options, listener);
  }

  /** The one reply of a client-streaming call. */
  get response(): Promise<unknown> {
    this.#responsePromise ??= markHandled(this.#takeSingle());
    return this.#responsePromise;
  }

  [Symbol.asyncIterator](): AsyncIterator<unknown, undefined> {
    return this.#responses;
  }

  write(request: unknown, given?: WriteOptions): Promise<void> {
    const options = given && writeRules.read(given);
    if (this.#ended) return this.#writeLate();
    if (this.#isHalfClosed) {
      return refused(new RpcError(Status.FAILED_PRECONDITION, "Cannot write after end()"));
    }
    const bytes = this.#encoder.encode(request);
    if (this.#call.write(bytes, 0, bytes.length, options)) return written;
    return markHandled(new Promise((resolve, reject) => this.#drains.push({ resolve, reject })));
  }

  /** The only request of a server-streaming call. */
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

  #writeLate(): Promise<void> {
    if (this.#error !== undefined) return refused(this.#error);
    const isRead = this.#definition.responseStream && this.#responses.isExhausted;
    if (isRead || ++this.#droppedWrites > maxDroppedWrites) {
      return refused(new RpcError(Status.CANCELLED, "the call has ended"));
    }
    // Not at once: nothing else would slow down a loop of writes, and the process would stand still.
    return new Promise((resolve) => setImmediate(resolve));
  }

  #onHeaders(headers: Metadata): void {
    invokeCallback(this.#options.onHeaders, headers);
    this.#resolveHeaders(headers);
  }

  #onMessage(message: Buffer, start: number, end: number): void {
    try {
      const response = decodeMessage(this.#definition.responseType, message, start, end);
      // A single reply is no reason to pause, however long: the status stands behind it.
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
    // A server that has nothing to say may leave them out. Does nothing where they came.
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

function refused(error: RpcError): Promise<void> {
  return markHandled(Promise.reject(error));
}
