// Validates messages that arrived as JSON. Dates, bigints and bytes are sent as strings, and only
// the schema knows which strings to convert back. Standard Schema has no introspection, so the
// expected types are inferred from the validation issues.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { validValue } from "../../base/options/check-message.ts";
import type { StatusCode } from "../../base/status.ts";

/**
 * An issue with the non-standard fields of zod, valibot and arktype. In zod, `errors` holds the
 * issues of each union member.
 */
interface Issue extends StandardSchemaV1.Issue {
  readonly expected?: unknown;
  readonly errors?: unknown;
}

/**
 * Maximum number of conversion rounds. A schema may report further issues only after the first ones
 * are fixed.
 */
const maxRounds = 3;
const isoDate = /^((?:\d{4}|[+-]\d{6})-\d\d-\d\d)(T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d))?$/;
const wantedType = /(?:^|[(|] ?|an? |of |or )(date|bigint|uint8array|buffer)\b(?! string)/i;

/**
 * Like `checkMessage`, but first restores dates, bigints and bytes. Modifies `message` in place.
 */
export async function checkReceived(
  schema: StandardSchemaV1 | undefined,
  message: unknown,
  code: StatusCode,
  what: string,
): Promise<unknown> {
  if (schema === undefined) return message;
  const root = { message };
  for (let round = 0; ; round++) {
    const result = await schema["~standard"].validate(root.message);
    const isFinal =
      !result.issues || round === maxRounds || !restore(root, "message", result.issues);
    if (isFinal) return validValue(result, code, what);
  }
}

/**
 * Converts the strings that `issues` point to, with paths relative to `parent[name]`. Returns
 * whether anything changed.
 */
function restore(parent: object, name: PropertyKey, issues: readonly Issue[]): boolean {
  let hasChanged = false;
  for (const { path = [], expected, message, errors } of issues) {
    let holder: unknown = parent;
    let key = name;
    for (const segment of path) {
      holder = fieldOf(holder, key);
      key = typeof segment === "object" ? segment.key : segment;
    }
    const value = fieldOf(holder, key);
    if (value === undefined) continue;
    const choices = Array.isArray(errors) ? errors.filter(Array.isArray).flat() : [];
    if (restore(holder as object, key, choices)) hasChanged = true;
    if (typeof value !== "string") continue;
    const restored = fromText(value, typeof expected === "string" ? expected : message);
    if (restored !== undefined && Reflect.set(holder as object, key, restored)) hasChanged = true;
  }
  return hasChanged;
}

function fieldOf(holder: unknown, key: PropertyKey): unknown {
  const isOwn = typeof holder === "object" && holder !== null && Object.hasOwn(holder, key);
  return isOwn ? Reflect.get(holder, key) : undefined;
}

/**
 * Parses `text` as the expected type. Returns undefined if it is not a valid encoding of that type.
 */
function fromText(text: string, wanted: string): unknown {
  // When a union contains a date, arktype reports only that it expected an object.
  const type = /an object or|or an object/.test(wanted)
    ? "date"
    : wantedType.exec(wanted)?.[1]?.toLowerCase();
  if (type === undefined) return undefined;
  if (type === "bigint") return /^-?\d{1,4096}$/.test(text) ? BigInt(text) : undefined;
  if (type === "date") {
    const day = isoDate.exec(text)?.[1];
    // Reject a date such as February 30, which `Date` would roll over into March.
    return day !== undefined && new Date(day).toJSON()?.startsWith(day)
      ? new Date(text)
      : undefined;
  }
  const bytes = Buffer.from(text, "base64");
  return bytes.toString("base64") === text ? bytes : undefined;
}
