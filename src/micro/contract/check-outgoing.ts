// Validates a message before it is sent, and removes the fields that its schema does not name.
//
// The receiver applies the same schema, so the sender cannot simply send the schema's output: a
// conversion from euros to cents would be applied twice. Standard Schema has no introspection, so
// the fields to remove are inferred from what the schema does with the message.

import { isDeepStrictEqual } from "node:util";
import type { StandardSchemaV1 } from "@standard-schema/spec";
import { checkMessage } from "../../base/options/check-message.ts";
import { Status, type StatusCode } from "../../base/status.ts";
import { jsonCodec } from "../codec/json-codec.ts";
import { checkReceived } from "./check-received.ts";

type Fields = Record<string, unknown>;

/** Deeper values cannot be serialized anyway. */
const maxDepth = 200;

/**
 * Returns the message to send, which the receiver's validation converts to what `schema` makes of
 * `message`. Throws like `checkMessage`.
 */
export async function checkOutgoing(
  schema: StandardSchemaV1 | undefined,
  message: unknown,
  code: StatusCode,
  what: string,
): Promise<unknown> {
  if (schema === undefined) return message;
  const output = await checkMessage(schema, message, code, what);
  const pruned = fieldsLike(message, output, 0);
  if (isDeepStrictEqual(pruned, output)) return output;
  // The output is preferred where a second pass leaves it unchanged, because a conversion may
  // exist to mask a secret.
  for (const candidate of [output, pruned]) {
    if (await arrivesAs(schema, candidate, output)) return candidate;
  }
  // A conversion has renamed or combined fields, or its result varies between runs.
  return (await fieldsReadBy(schema, message)) ?? pruned;
}

async function arrivesAs(
  schema: StandardSchemaV1,
  sent: unknown,
  output: unknown,
): Promise<boolean> {
  try {
    const received = jsonCodec.decode(jsonCodec.encode(sent));
    return isDeepStrictEqual(await checkReceived(schema, received, Status.INTERNAL, ""), output);
  } catch {
    return false;
  }
}

/** Returns a copy of `input` that has only the fields that `output` has at the same position. */
function fieldsLike(input: unknown, output: unknown, depth: number): unknown {
  if (input === output || depth > maxDepth) return input;
  if (Array.isArray(input) && Array.isArray(output)) {
    return input.map((item, at) => fieldsLike(item, output[at], depth + 1));
  }
  if (!hasFields(input)) return Array.isArray(input) ? [] : input;
  const names = hasFields(output) ? Object.keys(output).filter((name) => name in input) : [];
  return Object.fromEntries(
    names.map((name) => [name, fieldsLike(input[name], (output as Fields)[name], depth + 1)]),
  );
}

/**
 * Validates a stand-in for `message`, and returns a copy with the fields that the schema read or
 * passed through. Returns undefined if the schema rejects the stand-in.
 */
async function fieldsReadBy(schema: StandardSchemaV1, message: unknown): Promise<unknown> {
  const { standIn, copy } = observe(message, 0);
  const result = await schema["~standard"].validate(standIn);
  if (result.issues) return undefined;
  // A value that the schema passed through unread is part of the output, so all its fields count.
  const reached = new Set([result.value]);
  for (const value of reached) {
    const isCollection = Array.isArray(value) || value instanceof Map || value instanceof Set;
    const items = isCollection ? value.values() : hasFields(value) ? Object.values(value) : [];
    for (const item of items) reached.add(item);
  }
  return copy;
}

/** Returns a stand-in for `value`, and a copy that gains each field when it is read from the stand-in. */
function observe(value: unknown, depth: number): { standIn: unknown; copy: unknown } {
  if (depth <= maxDepth && Array.isArray(value)) {
    const items = value.map((item) => observe(item, depth + 1));
    return { standIn: items.map((item) => item.standIn), copy: items.map((item) => item.copy) };
  }
  if (depth > maxDepth || !hasFields(value)) return { standIn: value, copy: value };
  const copy: Fields = Object.create(null);
  const standIns = new Map<string, unknown>();
  const get = (_: object, name: string | symbol): unknown => {
    const field = Reflect.get(value, name);
    if (typeof name === "symbol" || typeof field === "function" || !(name in value)) return field;
    if (!standIns.has(name)) {
      const inner = observe(field, depth + 1);
      standIns.set(name, inner.standIn);
      copy[name] = inner.copy;
    }
    return standIns.get(name);
  };
  // The proxy's target is a shallow copy, because a proxy cannot replace the fields of a frozen object.
  const target: object = Object.setPrototypeOf({ ...value }, Object.getPrototypeOf(value));
  return { standIn: new Proxy(target, { get }), copy };
}

/** Returns true for plain objects and class instances, but not for arrays, dates, bytes and the like. */
function hasFields(value: unknown): value is Fields {
  return Object.prototype.toString.call(value) === "[object Object]";
}
