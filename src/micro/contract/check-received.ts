// Messages that have come as JSON, against their schema. Dates, bigints and bytes have travelled as texts, and only the
// schema knows which texts those are. Standard Schema has no way to ask it, so they are taken from its complaints.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import type { StatusCode } from "../../base/status.ts";
import { validValue } from "./check-message.ts";

/** What zod, valibot and arktype say beside the standard's fields. `errors`: zod's, for each choice of a union. */
interface Issue extends StandardSchemaV1.Issue {
  readonly expected?: unknown;
  readonly errors?: unknown;
}

/** A schema may come to further parts once the first ones pass. */
const maxRounds = 3;
const isoDate = /^((?:\d{4}|[+-]\d{6})-\d\d-\d\d)(T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d))?$/;
const wantedType = /(?:^|[(|] ?|an? |of |or )(date|bigint|uint8array|buffer)\b(?! string)/i;

/** As `checkMessage`; changes `message` in place. */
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

/** The issues are about `parent[name]`. False when nothing was changed. */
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

/** Undefined unless the text is how a value of the wanted type is written. */
function fromText(text: string, wanted: string): unknown {
  // Of a date in a union, arktype says no more than that it is an object.
  const type = /an object or|or an object/.test(wanted)
    ? "date"
    : wantedType.exec(wanted)?.[1]?.toLowerCase();
  if (type === undefined) return undefined;
  if (type === "bigint") return /^-?\d{1,4096}$/.test(text) ? BigInt(text) : undefined;
  if (type === "date") {
    const day = isoDate.exec(text)?.[1];
    // The 30th of February would be read as a day in March.
    return day !== undefined && new Date(day).toJSON()?.startsWith(day)
      ? new Date(text)
      : undefined;
  }
  const bytes = Buffer.from(text, "base64");
  return bytes.toString("base64") === text ? bytes : undefined;
}
