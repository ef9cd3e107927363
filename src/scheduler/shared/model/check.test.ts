import { expect, test } from "vitest";
import { z } from "zod";
import { check } from "./check.ts";

test.each([
  [undefined, "is missing"],
  [null, "must be a number, not null"],
  [[], "must be a number, not a list"],
  [Number.NaN, "must be a number"],
  [1.5, "must be a whole number"],
])("describes the wrong value %j by its type", (count, message) => {
  const schema = z.union([
    z.object({ count: z.number().int() }),
    z.object({ a: z.null(), b: z.null() }),
  ]);
  expect(() => check(schema, { count }, "The body")).toThrow(
    expect.objectContaining({ fields: [{ field: "count", message }] }),
  );
});
