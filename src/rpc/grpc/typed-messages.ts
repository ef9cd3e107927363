// Messages to bytes and back, by the codecs of a method's definition, for both ends.

import { Status } from "../../base/status.ts";
import { RpcError, textOf } from "./rpc-error.ts";
import type { MessageType } from "./types.ts";

/** Throws a StatusError INTERNAL on malformed bytes. */
export function decodeMessage<Message>(
  type: MessageType<Message>,
  source: Uint8Array,
  start: number,
  end: number,
): Message {
  try {
    return type.decode(source.subarray(start, end));
  } catch (error) {
    throw new RpcError(
      Status.INTERNAL,
      `grpc: failed to unmarshal the received message: ${textOf(error)}`,
      undefined,
      { cause: error },
    );
  }
}

/** Throws for a promise or a stream, of which codecs make an empty message. */
export function encodeMessage<Message>(type: MessageType<Message>, partial: unknown): Uint8Array {
  if (isPromise(partial)) throw new TypeError("A message can not be a promise: wait for it first");
  if (typeof partial === "object" && partial !== null && Symbol.asyncIterator in partial) {
    throw new TypeError("A message can not be a stream: this side of the method is one message");
  }
  return type.encode(type.fromPartial(partial ?? {})).finish();
}

export function isPromise(value: unknown): value is Promise<unknown> {
  return typeof (value as { then?: unknown } | null | undefined)?.then === "function";
}
