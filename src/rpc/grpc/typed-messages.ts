// Encodes and decodes messages with the codecs of a method definition, for both clients and
// servers.

import { Status } from "../../base/status.ts";
import { SpareWriter } from "../../wire/spare-writer.ts";
import { RpcError, textOf } from "./rpc-error.ts";
import type { MessageType } from "./types.ts";

/** Decodes a message. Throws a StatusError INTERNAL if the bytes are malformed. */
export function decodeMessage<Message>(
  type: MessageType<Message>,
  source: Uint8Array,
  start: number,
  end: number,
): Message {
  try {
    return type.decode(end - start === source.length ? source : source.subarray(start, end));
  } catch (error) {
    throw new RpcError(
      Status.INTERNAL,
      `grpc: failed to unmarshal the received message: ${textOf(error)}`,
      undefined,
      { cause: error },
    );
  }
}

/** Encodes the requests or the responses of one method. */
export class MessageEncoder {
  readonly #type: MessageType<unknown>;
  readonly #writer = new SpareWriter();

  constructor(type: MessageType<unknown>) {
    this.#type = type;
  }

  /**
   * Encodes a message. Throws for a promise or a stream, which a codec would silently encode as an
   * empty message.
   */
  encode(partial: unknown): Uint8Array {
    if (isPromise(partial)) throw new TypeError("A message cannot be a promise: await it first");
    if (typeof partial === "object" && partial !== null && Symbol.asyncIterator in partial) {
      throw new TypeError(
        "A message cannot be a stream: the method takes a single message in this direction",
      );
    }
    return this.#writer.bytesOf(this.#type, this.#type.fromPartial(partial ?? {}));
  }
}

export function isPromise(value: unknown): value is Promise<unknown> {
  return typeof (value as { then?: unknown } | null | undefined)?.then === "function";
}
