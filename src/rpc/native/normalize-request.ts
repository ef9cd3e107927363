// Validates and normalizes the request objects that applications pass to `NativeClient`. The
// generated codecs drop unknown properties, and encode a string as zeros where bytes are expected.
// Without these checks, a transaction could silently do something other than what was written.

import { toBytes, typeName } from "../../base/encoding/to-bytes.ts";
import { Warnings } from "../../base/log/warnings.ts";
import { suggestName } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { DeepPartial } from "../../wire/generated/portal.ts";
import type { Exchange } from "./exchanges.ts";

const textFields: ReadonlySet<string> = new Set(["$case", "name", "password", "token"]);

/** Maps option names from other APIs to the field that serves the same purpose. */
const fieldsMeant: ReadonlyMap<string, string> = new Map([
  ...["ttl", "ttlMs", "ttlSeconds", "leaseId"].map((name) => [name, "lease"] as const),
  ...["prefix", "end", "to", "all"].map((name) => [name, "rangeEnd"] as const),
  ["revision", "startRevision"],
]);

const warnings = new Warnings();

type Fields = Record<string, unknown>;

/**
 * Returns the complete request, with strings converted to bytes where needed. Throws
 * INVALID_ARGUMENT with the path of any invalid field.
 */
export function givenFields<Request>(
  { requests }: Exchange<Request, unknown>,
  given: NoInfer<DeepPartial<Request>>,
): Request {
  let request: Request;
  try {
    request = requests.fromPartial(given);
  } catch (error) {
    throw refusal(
      "the request",
      `leases and compared numbers must be bigints, and lists must be arrays (${(error as Error).message})`,
    );
  }
  takeOver(given, request as Fields, "request");
  return request;
}

/**
 * Checks `input` recursively and converts its byte fields. `message` is the codec's conversion of
 * `input`, so it has every field of the message type.
 */
function takeOver(given: unknown, taken: Fields, path: string): void {
  if (typeof given !== "object" || given === null || given instanceof Promise) {
    throw refusal(path, `it is ${typeName(given)}; pass an object`);
  }
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined || value === null) continue;
    const here = `${path}.${name}`;
    if (!(name in taken)) {
      const why = `unknown field; the valid fields are ${Object.keys(taken).join(", ")}`;
      if (isReliedOn(name, given as Fields, taken)) throw refusal(here, why);
      warnings.once(name, () => `${here} is not sent: ${why}`);
      continue;
    }
    if (taken[name] === undefined)
      throw refusal(here, "pass { $case, value }, with a $case that portal.proto defines");
    if (isBytesField(taken, name)) taken[name] = toBytes(value, `Cannot send ${here}`);
    else if (typeof taken[name] !== "object") checkSingle(name, value, here);
    // The codec copies messages and lists but not scalars, so an identical object was passed for a
    // scalar field.
    else if (taken[name] === value)
      throw refusal(here, `it is ${typeName(value)}; pass a single value`);
    else takeOver(value, taken[name] as Fields, here);
  }
}

/**
 * Returns whether dropping an unknown field would change the meaning of the request. The extra
 * fields of a record that was read and passed back do not.
 */
function isReliedOn(name: string, given: Fields, taken: Fields): boolean {
  // The field probably replaces a comparison's target or an operation, or holds a transaction's
  // comparisons or operations.
  if (Object.values(taken).includes(undefined)) return true;
  if ("compare" in taken && typeof given[name] === "object") return true;
  // A Get cannot read a past revision, and a Delete always deletes its whole range.
  if (name === "revision" && "serializable" in taken) return Boolean(given[name]);
  if (name === "limit" && "rangeEnd" in taken) return Boolean(given[name]);
  const meant = suggestName(name, Object.keys(taken)) ?? fieldsMeant.get(name);
  return (
    Boolean(given[name]) && meant !== undefined && meant in taken && given[meant] === undefined
  );
}

/**
 * Rejects a non-numeric string in a numeric or boolean field. For example, "false" would be sent as
 * true.
 */
function checkSingle(name: string, value: unknown, path: string): void {
  if (value === "true") return;
  if (typeof value !== "string" || textFields.has(name) || !Number.isNaN(Number(value))) return;
  throw refusal(path, "it is a string; pass a number or a boolean");
}

function isBytesField(message: Fields, name: string): boolean {
  const field = name === "value" ? (message.$case ?? name) : name;
  return field === "key" || field === "rangeEnd" || field === "value";
}

function refusal(path: string, why: string): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, `Cannot send ${path}: ${why}`, {
    notExecuted: true,
  });
}
