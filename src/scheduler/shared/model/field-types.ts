// The building blocks that several fields of a worker's specification share.

import { z } from "zod";

export const milliseconds = z.number().int().min(0).max(86_400_000);

/**
 * Returns a string schema that also accepts numbers and booleans, such as `3000` and `true`, and
 * converts them.
 */
export function scalar(maxLength: number) {
  const text = z.string().max(maxLength);
  const exact = z.number().refine((value) => Math.abs(value) <= Number.MAX_SAFE_INTEGER, {
    error: "is too large to be exact as a number: put it in quotes",
  });
  return z.union([text, exact, z.boolean()]).transform(String).pipe(text);
}

/** Returns a field that stays absent if it is omitted. It keeps its description. */
export function withoutDefault<Inner extends z.ZodType>(
  field: z.ZodDefault<Inner> | z.ZodPrefault<Inner>,
) {
  return field
    .unwrap()
    .optional()
    .meta({ ...field.meta() });
}
