// Messages against the schemas of their contract. Whoever receives a message checks it; what comes out is what the schema
// makes of it, with its defaults and conversions.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { type StatusCode, StatusError } from "../../base/status.ts";

/** Of the things that are wrong, told in an error. */
const maxIssues = 10;

/** The message as the schema gives it. Throws a StatusError with `code` that names each path, after `what`. */
export async function checkMessage(
  schema: StandardSchemaV1 | undefined,
  message: unknown,
  code: StatusCode,
  what: string,
): Promise<unknown> {
  if (schema === undefined) return message;
  return validValue(await schema["~standard"].validate(message), code, what);
}

/** Throws a TypeError for what could check no message. */
export function checkSchema(what: string, schema: StandardSchemaV1 | undefined): void {
  if (schema === undefined || typeof schema?.["~standard"]?.validate === "function") return;
  throw new TypeError(
    `${what} is no Standard Schema: give one, such as z.object({ ... }) of zod 3.24 or later`,
  );
}

/** What a schema has found valid. Throws as `checkMessage` does. */
export function validValue<Value>(
  result: StandardSchemaV1.Result<Value>,
  code: StatusCode,
  what: string,
): Value {
  if (result.issues === undefined) return result.value;
  const told = result.issues.slice(0, maxIssues).map(describe);
  const more = result.issues.length - told.length;
  if (more > 0) told.push(`${more} more`);
  throw new StatusError(code, `${what}: ${told.join("; ")}`);
}

/** "address.lines[2]: expected string". */
function describe(issue: StandardSchemaV1.Issue): string {
  let path = "";
  for (const segment of issue.path ?? []) {
    const key = typeof segment === "object" ? segment.key : segment;
    if (typeof key === "number") path += `[${key}]`;
    else path += path === "" ? String(key) : `.${String(key)}`;
  }
  return path === "" ? issue.message : `${path}: ${issue.message}`;
}
