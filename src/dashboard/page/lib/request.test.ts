import { expect, test } from "vitest";
import { failureOf } from "./request.ts";

test("explains the refusal of a key that does not fit in a URL", () => {
  expect(failureOf(undefined, 431).message).toContain("key or prefix is too long");
});
