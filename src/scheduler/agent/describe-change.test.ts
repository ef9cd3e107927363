import { expect, test } from "vitest";
import { describeChange } from "./describe-change.ts";
import type { InstanceFacts } from "./instance/types.ts";

test("reports lost readiness for an instance, but not for a release command", () => {
  const usage = { restarts: 0, cpuUsed: 0, memoryBytes: 0 };
  const before: InstanceFacts = { phase: "running", ready: true, message: "", ...usage };
  const after = { ...before, ready: false };
  expect(describeChange("web/0", before, after)?.kind).toBe("unready");
  expect(describeChange("web/release", before, after)).toBeUndefined();
});
