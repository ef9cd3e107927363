// Validates and normalizes the request objects that applications pass to `NativeClient`. The
// generated codecs drop unknown properties, and encode a string as zeros where bytes are expected.
// Without these checks, a transaction could silently do something other than what was written.

import { toBytes, typeName } from "../../base/encoding/to-bytes.ts";
import { Warnings } from "../../base/log/warnings.ts";
import { suggestName } from "../../base/options/option-rules.ts";
import { isExpiryOption } from "../../base/options/ttl.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { DeepPartial } from "../../wire/generated/portal.ts";
import type { Exchange } from "./exchanges.ts";

const textFields: ReadonlySet<string> = new Set(["$case", "name", "password", "token"]);

/** Maps option names from other APIs to the field that serves the same purpose. */
const fieldAliases: ReadonlyMap<string, string> = new Map([
  ...["prefix", "end", "to", "all"].map((name) => [name, "rangeEnd"] as const),
  ["revision", "startRevision"],
]);

const warnings = new Warnings();

type Fields = Record<string, unknown>;

/**
 * Returns the complete request, with strings converted to bytes where needed. Throws
 * INVALID_ARGUMENT with the path of any invalid field.
 */
export function normalizeRequest<Request>(
  { requests }: Exchange<Request, unknown>,
  input: NoInfer<DeepPartial<Request>>,
): Request {
  let request: Request;
  try {
    request = requests.fromPartial(input);
  } catch (error) {
    throw invalidField(
      "the request",
      `leases and compared numbers must be bigints, and lists must be arrays (${(error as Error).message})`,
    );
  }
  normalizeFields(input, request as Fields, "request");
  return request;
}

/**
 * Checks `input` recursively and converts its byte fields. `message` is the codec's conversion of
 * `input`, so it has every field of the message type.
 */
function normalizeFields(input: unknown, message: Fields, path: string): void {
  if (
    typeof input !== "object" ||
    input === null ||
    input instanceof Promise ||
    input instanceof Date
  ) {
    throw invalidField(path, `it is ${typeName(input)}; pass an object`);
  }
  for (const [name, value] of Object.entries(input)) {
    if (value === undefined || value === null) continue;
    const fieldPath = `${path}.${name}`;
    if (!(name in message)) {
      const reason = `unknown field; the valid fields are ${Object.keys(message).join(", ")}`;
      if (changesMeaning(name, input as Fields, message)) throw invalidField(fieldPath, reason);
      warnings.once(name, () => `${fieldPath} is not sent: ${reason}`);
      continue;
    }
    if (message[name] === undefined)
      throw invalidField(
        fieldPath,
        "pass { $case, value }, with a $case that portal.proto defines",
      );
    if (isBytesField(message, name)) message[name] = toBytes(value, `Cannot send ${fieldPath}`);
    else if (typeof message[name] !== "object") checkScalar(name, value, fieldPath);
    // The codec copies messages and lists but not scalars, so an identical object was passed for a
    // scalar field.
    else if (message[name] === value)
      throw invalidField(fieldPath, `it is ${typeName(value)}; pass a single value`);
    else normalizeFields(value, message[name] as Fields, fieldPath);
  }
}

/**
 * Returns whether dropping an unknown field would change the meaning of the request. It is safe to
 * drop the extra fields of a record that the caller has read and passes back.
 */
function changesMeaning(name: string, input: Fields, message: Fields): boolean {
  // An undefined field is an unset oneof, such as a comparison's target or an operation. The
  // unknown field was probably meant to set it.
  if (Object.values(message).includes(undefined)) return true;
  // In a transaction, an unknown object probably holds comparisons or operations.
  if ("compare" in message && typeof input[name] === "object") return true;
  // A Get cannot read a past revision, and a Delete always deletes its whole range.
  if (name === "revision" && "serializable" in message) return Boolean(input[name]);
  if (name === "limit" && "rangeEnd" in message) return Boolean(input[name]);
  if ("lease" in message && isExpiryOption(name, input[name])) return !message.lease;
  const intended = suggestName(name, Object.keys(message)) ?? fieldAliases.get(name);
  return (
    Boolean(input[name]) &&
    intended !== undefined &&
    intended in message &&
    input[intended] === undefined
  );
}

/**
 * Rejects a non-numeric string in a numeric or boolean field. For example, "false" would be sent as
 * true.
 */
function checkScalar(name: string, value: unknown, path: string): void {
  if (value === "true") return;
  if (typeof value !== "string" || textFields.has(name) || !Number.isNaN(Number(value))) return;
  throw invalidField(path, "it is a string; pass a number or a boolean");
}

function isBytesField(message: Fields, name: string): boolean {
  const field = name === "value" ? (message.$case ?? name) : name;
  return field === "key" || field === "rangeEnd" || field === "value";
}

function invalidField(path: string, reason: string): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, `Cannot send ${path}: ${reason}`, {
    notExecuted: true,
  });
}
