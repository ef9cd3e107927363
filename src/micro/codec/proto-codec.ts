// Messages as protobuf, by the type that the contract names. The same bytes go by several content types.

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

/** Throws INVALID_ARGUMENT for a promise, which generated code would take for a message without fields. */
export function refusePromises(message: unknown): void {
  if (!holdsPromise(message, 0)) return;
  throw invalid(
    "Cannot write the value as protobuf",
    "it is or holds a promise; await it first",
    true,
  );
}

/** Not deep: rows of a database hold much that is no part of the message, each other too. */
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
    `Cannot use ${contentType} here: the endpoint names no protobuf type; use application/json`,
  );
}

function invalid(what: string, error: unknown, notExecuted = false): StatusError {
  const reason = errorText(error);
  return new StatusError(Status.INVALID_ARGUMENT, `${what}: ${reason}`, {
    cause: error,
    notExecuted,
  });
}
