// A value that does not fit its field. The path is put together on the way out, so that values that fit pay nothing for it.

import { typeName } from "../../../base/encoding/to-bytes.ts";

export class Misfit extends Error {
  /** From the outermost message that it has left so far: `.lines[0].count`. */
  path = "";
}

export function misfit(type: string, value: unknown, advice?: string): Misfit {
  return new Misfit(`is ${type} and can not be ${shown(value)}${advice ? `: ${advice}` : ""}`);
}

/** For a `catch`: the same error, one step further out. */
export function within(step: string, error: unknown): unknown {
  if (error instanceof Misfit) error.path = step + error.path;
  return error;
}

/** As deep as protobuf's libraries read. */
export const maxDepth = 100;

export function checkDepth(depth: number): void {
  if (depth > maxDepth)
    throw new Misfit(`lies deeper than ${maxDepth} messages: does something contain itself?`);
}

function shown(value: unknown): string {
  if (typeof value === "string")
    return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}...` : value);
  return ["number", "bigint", "boolean"].includes(typeof value) ? String(value) : typeName(value);
}
