// The fields of a request as a program hands them over. The generated codecs drop the names that they do not know, and make
// zeros of a text where bytes belong: a transaction would then do something else than was written.

import { toBytes, typeName } from "../../base/encoding/to-bytes.ts";
import { Warnings } from "../../base/log/warnings.ts";
import { suggestName } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { DeepPartial } from "../../wire/generated/portal.ts";
import type { Exchange } from "./exchanges.ts";

const textFields: ReadonlySet<string> = new Set(["$case", "name", "password", "token"]);

/** Names that people know from elsewhere, and the field that does their job. */
const fieldsMeant: ReadonlyMap<string, string> = new Map([
  ...["ttl", "ttlMs", "ttlSeconds", "leaseId"].map((name) => [name, "lease"] as const),
  ...["prefix", "end", "to", "all"].map((name) => [name, "rangeEnd"] as const),
  ["revision", "startRevision"],
]);

const warnings = new Warnings();

type Fields = Record<string, unknown>;

/** The whole request, with texts as their bytes. Throws INVALID_ARGUMENT with the path of what can not be sent. */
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
      `leases and compared numbers are bigints, lists are arrays (${(error as Error).message})`,
    );
  }
  takeOver(given, request as Fields, "request");
  return request;
}

/** `taken` is what the codec has made of `given`: it has every field that there is. */
function takeOver(given: unknown, taken: Fields, path: string): void {
  if (typeof given !== "object" || given === null || given instanceof Promise) {
    throw refusal(path, `it is ${typeName(given)}; give an object`);
  }
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined || value === null) continue;
    const here = `${path}.${name}`;
    if (!(name in taken)) {
      const why = `there are only ${Object.keys(taken).join(", ")}`;
      if (isReliedOn(name, given as Fields, taken)) throw refusal(here, why);
      warnings.once(name, () => `${here} is not sent: ${why}`);
      continue;
    }
    if (taken[name] === undefined)
      throw refusal(here, "give { $case, value }, with a $case that portal.proto has");
    if (isBytesField(taken, name)) taken[name] = toBytes(value, `Cannot send ${here}`);
    else if (typeof taken[name] !== "object") checkSingle(name, value, here);
    // Messages and lists are copied by the codec, single values are not.
    else if (taken[name] === value)
      throw refusal(here, `it is ${typeName(value)}; give a single value`);
    else takeOver(value, taken[name] as Fields, here);
  }
}

/** Whether the request means something else without this unknown field. A record that was read and is handed on does not. */
function isReliedOn(name: string, given: Fields, taken: Fields): boolean {
  // It stands in the place of a condition's target or of a step, or holds a transaction's conditions or steps.
  if (Object.values(taken).includes(undefined)) return true;
  if ("compare" in taken && typeof given[name] === "object") return true;
  // A Get can not read the past, and a Delete takes its whole range.
  if (name === "revision" && "serializable" in taken) return Boolean(given[name]);
  if (name === "limit" && "rangeEnd" in taken) return Boolean(given[name]);
  const meant = suggestName(name, Object.keys(taken)) ?? fieldsMeant.get(name);
  return (
    Boolean(given[name]) && meant !== undefined && meant in taken && given[meant] === undefined
  );
}

/** The text "false" would be sent as true. */
function checkSingle(name: string, value: unknown, path: string): void {
  if (value === "true") return;
  if (typeof value !== "string" || textFields.has(name) || !Number.isNaN(Number(value))) return;
  throw refusal(path, "it is a string; give a number, or true or false");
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
