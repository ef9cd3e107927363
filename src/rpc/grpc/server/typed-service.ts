// Typed handlers on top of raw calls: decoding, encoding, promises and async iteration. Errors out of
// a handler become the status of the call; a StatusError leaves as it is, anything else as INTERNAL.

import { Status, StatusError } from "../../../base/status.ts";
import { MessageQueue } from "../message-queue.ts";
import { decodeMessage, isPromise, MessageEncoder } from "../typed-messages.ts";
import type {
  AnyHandler,
  CallContext,
  MethodDefinition,
  MethodInfo,
  RawStreamCall,
  RawStreamHandler,
  RawStreamOpener,
  RawUnaryHandler,
} from "../types.ts";
import { abandon, repliesOf } from "./replies.ts";

/** Ends a call by an exception; the server decides what it says. */
export type EndWithError = (
  call: RawStreamCall | Parameters<RawUnaryHandler>[0],
  error: unknown,
) => void;

export function unimplementedHandler(info: MethodInfo): AnyHandler {
  return () => {
    throw new StatusError(Status.UNIMPLEMENTED, `method ${info.name} not implemented`);
  };
}

/** The raw form of a unary handler. */
export function typedUnary(
  definition: MethodDefinition,
  handler: AnyHandler,
  endWithError: EndWithError,
): RawUnaryHandler {
  const encoder = new MessageEncoder(definition.responseType);
  return (call, message, start, end) => {
    const request = decodeMessage(definition.requestType, message, start, end);
    const result: unknown = handler(request, call as unknown as CallContext);
    const send = (response: unknown) => {
      if (call.cancelled) return;
      const bytes = encoder.encode(response);
      call.reply(bytes, 0, bytes.length);
    };
    if (!isPromise(result)) {
      send(result);
      return;
    }
    result.then(send).catch((error: unknown) => endWithError(call, error));
  };
}

/** The raw form of a handler of any kind of stream. */
export function typedStream(
  definition: MethodDefinition,
  handler: AnyHandler,
  endWithError: EndWithError,
): RawStreamOpener {
  const encoder = new MessageEncoder(definition.responseType);
  return (call) => new TypedStream(call, definition, encoder, handler, endWithError);
}

class TypedStream implements RawStreamHandler {
  readonly #call: RawStreamCall;
  readonly #definition: MethodDefinition;
  readonly #encoder: MessageEncoder;
  readonly #handler: AnyHandler;
  readonly #endWithError: EndWithError;
  /** Undefined for a method that takes one request. */
  readonly #requests: MessageQueue<unknown> | undefined;
  #onDrained: (() => void) | undefined;
  /** While they are being sent. */
  #replies: AsyncIterator<unknown> | undefined;
  #cancelled = false;

  constructor(
    call: RawStreamCall,
    definition: MethodDefinition,
    encoder: MessageEncoder,
    handler: AnyHandler,
    endWithError: EndWithError,
  ) {
    this.#call = call;
    this.#definition = definition;
    this.#encoder = encoder;
    this.#handler = handler;
    this.#endWithError = endWithError;
    if (!definition.requestStream) return;
    // A handler that leaves its requests unread still answers: the rest is read and dropped.
    this.#requests = new MessageQueue({
      pause: () => call.pause(),
      resume: () => call.resume(),
      onAbandoned: () => call.resume(),
    });
    // Later, so that the call has its handler before the handler writes or ends it.
    queueMicrotask(() => void this.#run(this.#requests));
  }

  /** A handler that takes a stream runs beside the queue, in the context in which it began. */
  get isQuiet(): boolean {
    return this.#requests !== undefined;
  }

  onMessage(message: Buffer, start: number, end: number): void {
    const request = decodeMessage(this.#definition.requestType, message, start, end);
    if (this.#requests === undefined) void this.#run(request);
    else this.#requests.push(request, end - start);
  }

  onHalfClose(): void {
    this.#requests?.finish();
  }

  onCancel(): void {
    this.#cancelled = true;
    this.#requests?.finish(new StatusError(Status.CANCELLED, "the call was cancelled"));
    // After the error above has reached the handler, if that waits for a request.
    queueMicrotask(() => this.#leaveReplies());
    this.#onDrained?.();
  }

  onDrain(): void {
    this.#onDrained?.();
  }

  async #run(request: unknown): Promise<void> {
    if (this.#cancelled) return;
    const call = this.#call;
    try {
      const result = this.#handler(request, call as unknown as CallContext);
      if (this.#definition.responseStream) await this.#sendAll(repliesOf(result));
      else this.#send(await result);
      if (!this.#cancelled) call.end(Status.OK, "");
    } catch (error) {
      this.#leaveReplies();
      this.#endWithError(call, error);
    }
  }

  /** One wait for each reply, and no more: that is most of what a small message costs here. */
  async #sendAll(replies: AsyncIterator<unknown>): Promise<void> {
    this.#replies = replies;
    try {
      while (!this.#cancelled) {
        const { done, value } = await replies.next();
        if (done) return;
        if (this.#send(value)) continue;
        await new Promise<void>((resolve) => {
          this.#onDrained = resolve;
        });
      }
    } catch (error) {
      // How a handler stops that nobody listens to is of no interest.
      if (!this.#cancelled) throw error;
    }
  }

  #leaveReplies(): void {
    if (this.#replies !== undefined) abandon(this.#replies);
    this.#replies = undefined;
  }

  /** False when the next one has to wait. */
  #send(response: unknown): boolean {
    if (this.#cancelled) return true;
    const bytes = this.#encoder.encode(response);
    return this.#call.write(bytes, 0, bytes.length);
  }
}
