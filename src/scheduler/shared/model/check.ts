// Validates user input against a schema, and describes each invalid field and what it expects.

import type { z } from "zod";
import { ControlError, type InvalidField } from "./control-error.ts";

const maxFields = 10;

/**
 * Returns the parsed input, with defaults filled in. Throws a ControlError that names the invalid
 * fields.
 */
export function check<Schema extends z.ZodType>(
  schema: Schema,
  input: unknown,
  what: string,
): z.output<Schema> {
  const result = schema.safeParse(input, { reportInput: true });
  if (result.success) return result.data;
  throw invalidInput(result.error, what);
}

function invalidInput(error: z.ZodError, what: string): ControlError {
  const fields = error.issues.flatMap((issue) => invalidFields(issue, [])).slice(0, maxFields);
  const sentences = fields.map(({ field, message }) => (field ? `${field}: ${message}` : message));
  return new ControlError("invalid", `${what} is invalid: ${sentences.join("; ")}`, { fields });
}

type Issue = z.core.$ZodIssue;

/**
 * Lists the invalid fields of an issue. For a union, only the closest alternative is reported,
 * because the user probably meant that one.
 */
function invalidFields(issue: Issue, parentPath: readonly PropertyKey[]): InvalidField[] {
  const path = [...parentPath, ...issue.path];
  if (issue.code === "invalid_union" && issue.errors.length > 0) {
    const nearest = issue.errors.reduce((best, next) =>
      distance(next) < distance(best) ? next : best,
    );
    return nearest.flatMap((inner) => invalidFields(inner, path));
  }
  if (issue.code === "unrecognized_keys") {
    return issue.keys.map((key) => ({
      field: nameOf([...path, key]),
      message: "unknown field",
    }));
  }
  return [{ field: nameOf(path), message: plainMessage(issue) }];
}

/**
 * Measures how far the input is from one alternative of a union. Unknown keys weigh most: a user
 * who writes `shell` does not mean `command`.
 */
function distance(issues: readonly Issue[]): number {
  return issues.reduce((sum, issue) => sum + (issue.code === "unrecognized_keys" ? 10 : 1), 0);
}

function plainMessage(issue: Issue): string {
  switch (issue.code) {
    case "invalid_type": {
      const { input, expected } = issue;
      if (input === undefined) return "is missing";
      const requirement = `must be ${nouns[expected] ?? expected}`;
      // NaN and fractions are numbers too, so naming their type would not help.
      if (typeof input === "number" && (expected === "number" || expected === "int")) {
        return requirement;
      }
      const received = input === null ? "null" : Array.isArray(input) ? "array" : typeof input;
      return `${requirement}, not ${nouns[received] ?? received}`;
    }
    case "invalid_value":
      return `must be ${issue.values.map((value) => JSON.stringify(value)).join(" or ")}`;
    case "too_small":
      if (issue.origin === "string") return "must not be empty";
      if (issue.origin === "array")
        return `must have at least ${issue.minimum} ${issue.minimum === 1 ? "item" : "items"}`;
      return `must be at least ${issue.minimum}`;
    case "too_big":
      if (issue.origin === "string") return `is longer than ${issue.maximum} characters`;
      if (issue.origin === "array") return `must have at most ${issue.maximum} items`;
      return `must be at most ${issue.maximum}`;
    case "invalid_key":
      return issue.issues[0]?.message ?? issue.message;
    default:
      return issue.message.replace(/^./, (letter) => letter.toLowerCase());
  }
}

const nouns: Readonly<Record<string, string>> = {
  string: "a string",
  number: "a number",
  int: "a whole number",
  boolean: "true or false",
  array: "a list",
  object: "an object",
  record: "an object",
  null: "null",
};

function nameOf(path: readonly PropertyKey[]): string {
  return path.map(String).join(".");
}
