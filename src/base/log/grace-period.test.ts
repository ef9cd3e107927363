import { expect, test } from "vitest";
import { gracePeriod } from "./grace-period.ts";

test("warns while an event keeps recurring, and starts again after a pause", () => {
  const levels = [100, 109, 110, 119, 129].map(gracePeriod(10));
  expect(levels).toEqual(["info", "info", "warn", "warn", "info"]);
});
