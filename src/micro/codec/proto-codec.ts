// The protobuf codec, which uses the message types from the contract. Several content types name
// this encoding.

import { isThenable } from "../../base/encoding/strict-json.ts";
import { errorText } from "../../base/error-text.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Codec, ProtoType } from "./codec.ts";

export function createProtoCodec(contentType: string): Codec {
  return {
    contentType,

    encode(value, type) {
      const known = typeOf(type, contentType);
      refusePromises(value);
      try {
        return known.encode(known.fromPartial(value ?? {})).finish();
      } catch (error) {
        throw invalid("Cannot write the value as protobuf", error, true);
      }
    },

    decode(bytes, type) {
      const known = typeOf(type, contentType);
      try {
        return known.decode(bytes);
      } catch (error) {
        throw invalid("Cannot read the message as protobuf", error);
      }
    },
  };
}

/**
 * Throws INVALID_ARGUMENT if `message` contains a promise, which generated code would encode as an
 * empty message.
 */
export function refusePromises(message: unknown): void {
  if (!holdsPromise(message, 0)) return;
  throw invalid(
    "Cannot write the value as protobuf",
    "it is or contains a promise; await it first",
    true,
  );
}

/**
 * Searches only a few levels deep, because values such as database rows can reference large or
 * cyclic structures.
 */
function holdsPromise(value: unknown, depth: number): boolean {
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return false;
  if (isThenable(value)) return true;
  const isData = Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype;
  return isData && depth < 3 && Object.values(value).some((one) => holdsPromise(one, depth + 1));
}

function typeOf(type: ProtoType | undefined, contentType: string): ProtoType {
  if (type !== undefined) return type;
  throw new StatusError(
    Status.INVALID_ARGUMENT,
    `Cannot use ${contentType}: the endpoint has no protobuf type; use application/json`,
  );
}

function invalid(what: string, error: unknown, notExecuted = false): StatusError {
  const reason = errorText(error);
  return new StatusError(Status.INVALID_ARGUMENT, `${what}: ${reason}`, {
    cause: error,
    notExecuted,
  });
}
