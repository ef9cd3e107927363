// Adapts typed handlers to raw calls, adding decoding, encoding, promises and async iteration. An
// exception from a handler becomes the call's status. A StatusError is sent unchanged, and anything
// else becomes INTERNAL.

import { Status, StatusError } from "../../../base/status.ts";
import { MessageQueue } from "../message-queue.ts";
import type {
  AnyHandler,
  CallContext,
  RawStreamCall,
  RawStreamHandler,
  RawStreamOpener,
  RawUnaryHandler,
  ServerCall,
} from "../server-types.ts";
import { decodeMessage, isPromise, MessageEncoder } from "../typed-messages.ts";
import type { MethodDefinition, MethodInfo } from "../types.ts";
import { abandon, repliesOf } from "./replies.ts";
import type { ServerCallBase } from "./server-call.ts";

export function unimplementedHandler(info: MethodInfo): AnyHandler {
  return () => {
    throw new StatusError(Status.UNIMPLEMENTED, `method ${info.name} not implemented`);
  };
}

/** Adapts a typed unary handler to a raw handler. */
export function typedUnary(definition: MethodDefinition, handler: AnyHandler): RawUnaryHandler {
  const encoder = new MessageEncoder(definition.responseType);
  return (call, message, start, end) => {
    const request = decodeMessage(definition.requestType, message, start, end);
    const result: unknown = handler(request, call as unknown as CallContext);
    const send = (response: unknown) => {
      if (call.cancelled) return (call as unknown as ServerCallBase).tap?.onAnswer(Status.OK, "");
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

/** Adapts a typed handler of any streaming kind to a raw stream opener. */
export function typedStream(definition: MethodDefinition, handler: AnyHandler): RawStreamOpener {
  const encoder = new MessageEncoder(definition.responseType);
  return (call) => new TypedStream(call, definition, encoder, handler);
}

class TypedStream implements RawStreamHandler {
  readonly #call: RawStreamCall;
  readonly #definition: MethodDefinition;
  readonly #encoder: MessageEncoder;
  readonly #handler: AnyHandler;
  /** The queue of incoming requests. Undefined for a method that takes a single request. */
  readonly #requests: MessageQueue<unknown> | undefined;
  #onDrained: (() => void) | undefined;
  /** The handler's response iterator, while responses are being sent. */
  #replies: AsyncIterator<unknown> | undefined;
  #cancelled = false;

  constructor(
    call: RawStreamCall,
    definition: MethodDefinition,
    encoder: MessageEncoder,
    handler: AnyHandler,
  ) {
    this.#call = call;
    this.#definition = definition;
    this.#encoder = encoder;
    this.#handler = handler;
    if (!definition.requestStream) return;
    // If the handler stops reading requests, it can still respond. The remaining requests are read
    // and discarded.
    this.#requests = new MessageQueue({
      pause: () => call.pause(),
      resume: () => call.resume(),
      onAbandoned: () => call.resume(),
    });
    // Defer the handler, so that the call holds this object before the handler writes to the call
    // or ends it.
    queueMicrotask(() => void this.#run(this.#requests));
  }

  /**
   * True for request streams. Incoming messages are only queued, and the handler reads them in the
   * async context in which it started.
   */
  get skipsContext(): boolean {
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
    // Defer this, so that a handler that is waiting for a request receives the error above first.
    queueMicrotask(() => this.#closeReplies());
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
      this.#closeReplies();
      endWithError(call, error);
    }
  }

  /**
   * Sends all responses. It awaits only once per response, because awaiting dominates the cost of a
   * small message.
   */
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
      // Errors that the handler throws after the call was cancelled are ignored.
      if (!this.#cancelled) throw error;
    }
  }

  #closeReplies(): void {
    if (this.#replies !== undefined) abandon(this.#replies);
    this.#replies = undefined;
  }

  /** Sends one response. Returns false if the next one must wait for a drain. */
  #send(response: unknown): boolean {
    if (this.#cancelled) return true;
    const bytes = this.#encoder.encode(response);
    return this.#call.write(bytes, 0, bytes.length);
  }
}

/** Ends a call because of an exception. The call decides which status is sent. */
function endWithError(call: ServerCall, error: unknown): void {
  (call as ServerCallBase).failWith(error);
}
