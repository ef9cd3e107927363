// Validates messages and stored values against Standard Schemas. Callers use the schema's output,
// with defaults and conversions applied.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { type StatusCode, StatusError } from "../status.ts";

/** Maximum number of validation issues listed in an error. */
const maxIssues = 10;

/**
 * Returns the message as parsed by `schema`. If it is invalid, throws a StatusError with `code`,
 * whose text is `what` followed by the issues.
 */
export async function checkMessage(
  schema: StandardSchemaV1 | undefined,
  message: unknown,
  code: StatusCode,
  what: string,
): Promise<unknown> {
  if (schema === undefined) return message;
  return validValue(await schema["~standard"].validate(message), code, what);
}

/** Throws a TypeError if `schema` is defined but is not a Standard Schema. */
export function checkSchema(what: string, schema: StandardSchemaV1 | undefined): void {
  if (schema === undefined || typeof schema?.["~standard"]?.validate === "function") return;
  throw new TypeError(
    `${what} is not a Standard Schema: use one such as z.object({ ... }) from zod 3.24 or later`,
  );
}

/** Returns the value of a validation result, or throws like `checkMessage`. */
export function validValue<Value>(
  result: StandardSchemaV1.Result<Value>,
  code: StatusCode,
  what: string,
): Value {
  if (result.issues === undefined) return result.value;
  const lines = result.issues.slice(0, maxIssues).map(describe);
  const more = result.issues.length - lines.length;
  if (more > 0) lines.push(`${more} more`);
  throw new StatusError(code, `${what}: ${lines.join("; ")}`);
}

/** Formats an issue, for example "address.lines[2]: expected string". */
function describe(issue: StandardSchemaV1.Issue): string {
  let path = "";
  for (const segment of issue.path ?? []) {
    const key = typeof segment === "object" ? segment.key : segment;
    if (typeof key === "number") path += `[${key}]`;
    else path += path === "" ? String(key) : `.${String(key)}`;
  }
  return path === "" ? issue.message : `${path}: ${issue.message}`;
}
