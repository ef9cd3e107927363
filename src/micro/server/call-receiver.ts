// Connects a transport to the handlers. It decodes requests and encodes replies with the codec that
// the caller specified.

import { assert } from "../../base/assert.ts";
import { Status, StatusError } from "../../base/status.ts";
import { repliesAreStreamed, requestsAreStreamed } from "../call/call.ts";
import { mapEach } from "../call/message-streams.ts";
import type { Codec } from "../codec/codec.ts";
import type { Codecs } from "../codec/codecs.ts";
import { checkHeaders } from "../transport/calls/call-head.ts";
import type {
  CallContext,
  CallHandler,
  CallHead,
  EndpointKind,
  Headers,
  Reply,
  Socket,
} from "../transport/transport.ts";
import type { HandlerTable, IncomingCall, Served } from "./handler-table.ts";

export class CallReceiver implements CallHandler {
  readonly #handlers: HandlerTable;
  readonly #codecs: Codecs;

  constructor(handlers: HandlerTable, codecs: Codecs) {
    this.#handlers = handlers;
    this.#codecs = codecs;
  }

  get isFull(): boolean {
    return this.#handlers.isFull;
  }

  kindOf(service: string, endpoint: string): EndpointKind | undefined {
    const kind = this.#handlers.find(service, endpoint)?.endpoint.kind;
    return kind === undefined || kind === "unary" ? kind : "stream";
  }

  async call(head: CallHead, body: Uint8Array, context: CallContext): Promise<Reply> {
    const served = this.#served(head);
    const codec = this.#codecs.of(head.contentType);
    const request = this.#decode(served, codec, body);
    const { reply, headers } = await this.#handlers.run(served, incoming(head, context), request);
    return { headers, body: this.#encode(served, codec, reply, headers) };
  }

  async open(head: CallHead, socket: Socket, context: CallContext): Promise<void> {
    const served = this.#served(head);
    const { endpoint } = served;
    const codec = this.#codecs.of(head.contentType);
    const messages = mapEach(socket.messages, (body) => this.#decode(served, codec, body));
    const request = requestsAreStreamed(endpoint.kind) ? messages : await onlyOne(messages);
    const { reply } = await this.#handlers.run(served, incoming(head, context), request);
    if (repliesAreStreamed(endpoint.kind)) {
      for await (const message of reply as AsyncIterable<unknown>) {
        await socket.send(this.#encode(served, codec, message));
      }
    } else {
      await socket.send(this.#encode(served, codec, reply));
    }
    socket.end();
  }

  #decode(served: Served, codec: Codec, body: Uint8Array): unknown {
    try {
      return codec.decode(body, served.endpoint.requestType);
    } catch (error) {
      throw this.#handlers.undecodable(served, error);
    }
  }

  #encode(served: Served, codec: Codec, reply: unknown, headers?: Headers): Uint8Array {
    try {
      if (headers !== undefined) checkHeaders(headers);
      return codec.encode(reply, served.endpoint.responseType);
    } catch (error) {
      throw this.#handlers.unsendable(served, error);
    }
  }

  #served(head: CallHead): Served {
    const served = this.#handlers.find(head.service, head.endpoint);
    assert(
      served !== undefined,
      "the transport checks that the endpoint exists before it dispatches a call",
    );
    return served;
  }
}

function incoming(head: CallHead, context: CallContext): IncomingCall {
  const { headers, timeoutMs } = head;
  return { headers, timeoutMs, signal: context.signal, peer: context.peer };
}

/**
 * Reads only the first message, because a caller that sends a single request need not end its
 * stream.
 */
async function onlyOne(messages: AsyncGenerator<unknown>): Promise<unknown> {
  const { done, value } = await messages.next();
  if (!done) return value;
  throw new StatusError(Status.INVALID_ARGUMENT, "The call ended without a message");
}
