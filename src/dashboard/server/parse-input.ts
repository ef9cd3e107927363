// Validates request input against a schema. Invalid input causes a 400 error that names the field.

import type { z } from "zod";
import { RequestError } from "./request-error.ts";

export function parseInput<Schema extends z.ZodType>(
  schema: Schema,
  input: unknown,
): z.output<Schema> {
  const result = schema.safeParse(input ?? {});
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  const where = issue?.path.join(".") ?? "";
  throw new RequestError(400, {
    code: "invalid",
    message: `${where === "" ? "The request" : `"${where}"`} is invalid: ${issue?.message}`,
  });
}
