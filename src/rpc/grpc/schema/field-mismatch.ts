// The error for a value that is invalid for its field. The field path is built while the error
// propagates, so valid values pay nothing for it.

import { typeName } from "../../../base/encoding/to-bytes.ts";

export class FieldMismatch extends Error {
  /** The path to the value from the outermost message unwound so far, such as `.lines[0].count`. */
  path = "";
}

export function mismatch(type: string, value: unknown, advice?: string): FieldMismatch {
  return new FieldMismatch(
    `is ${type} and cannot be ${describeValue(value)}${advice ? `: ${advice}` : ""}`,
  );
}

/**
 * Prepends `step` to the path if the error is a FieldMismatch, and returns the error for
 * rethrowing.
 */
export function prependPath(step: string, error: unknown): unknown {
  if (error instanceof FieldMismatch) error.path = step + error.path;
  return error;
}

/** Maximum nesting depth of messages. It matches the recursion limit of the protobuf libraries. */
export const maxDepth = 100;

export function checkDepth(depth: number): void {
  if (depth > maxDepth)
    throw new FieldMismatch(
      `is nested more than ${maxDepth} messages deep: check for a circular reference`,
    );
}

function describeValue(value: unknown): string {
  if (typeof value === "string")
    return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}...` : value);
  return ["number", "bigint", "boolean"].includes(typeof value) ? String(value) : typeName(value);
}
