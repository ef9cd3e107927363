// The JSON codec. An empty body represents `undefined`. The key "__proto__" is rejected to prevent
// prototype pollution.

import { isUtf8 } from "node:buffer";
import { asBuffer } from "../../base/bytes.ts";
import { toJson } from "../../base/encoding/strict-json.ts";
import { errorText } from "../../base/error-text.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Codec, ProtoType } from "./codec.ts";
import { refusePromises } from "./proto-codec.ts";

/** The JSON conversion methods of a generated protobuf type. */
interface JsonForm {
  toJSON(message: unknown): unknown;
  fromJSON(value: unknown): unknown;
}

export const jsonCodec: Codec = {
  contentType: "application/json",

  encode(value, type) {
    if (value === undefined) return Buffer.alloc(0);
    const form = jsonFormOf(type);
    if (form !== undefined) refusePromises(value);
    const shown = form === undefined ? value : form.toJSON(type?.fromPartial(value));
    return Buffer.from(toJson(shown));
  },

  decode(bytes, type) {
    if (bytes.length === 0) return undefined;
    if (!isUtf8(bytes)) throw invalid("Cannot read the message as JSON: it is not UTF-8");
    const text = asBuffer(bytes).utf8Slice(0, bytes.length);
    // A body that was read from a file may start with a byte order mark.
    const value = parse(text.charCodeAt(0) === 0xfeff ? text.slice(1) : text);
    try {
      return jsonFormOf(type)?.fromJSON(value) ?? value;
    } catch (error) {
      throw invalid(`The message does not match its protobuf type: ${errorText(error)}`, error);
    }
  },
};

function parse(text: string): unknown {
  try {
    // A Unicode escape could disguise "__proto__".
    const isSuspect = text.includes("__proto__") || text.includes("\\u");
    return isSuspect ? JSON.parse(text, refusePrototype) : JSON.parse(text);
  } catch (error) {
    if (error instanceof StatusError) throw error;
    const reason = errorText(error);
    throw invalid(`Cannot read the message as JSON: ${reason}`, error);
  }
}

/**
 * Rejects "__proto__". JSON.parse handles that key safely, but a later `Object.assign` of the
 * result would not.
 */
function refusePrototype(key: string, value: unknown): unknown {
  if (key === "__proto__") throw invalid('Cannot read the message as JSON: a key is "__proto__"');
  return value;
}

function jsonFormOf(type: ProtoType | undefined): JsonForm | undefined {
  if (type === undefined) return undefined;
  const form = type as Partial<JsonForm>;
  const isComplete = typeof form.toJSON === "function" && typeof form.fromJSON === "function";
  return isComplete ? (form as JsonForm) : undefined;
}

function invalid(message: string, cause?: unknown): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, message, { cause });
}
