import picocolors from "picocolors";
import { expect, test } from "vitest";
import type { InstanceView } from "../../scheduler/commands/api/api.ts";
import { instanceTable } from "./describe.ts";

test("shows a progress column only when an instance reports progress", () => {
  const screen = { colors: picocolors.createColors(false), width: undefined, now: 0 };
  const instance = {
    id: "a/0",
    ready: true,
    restarts: 0,
    cpuUsed: 0,
    memoryBytes: 0,
  } as InstanceView;
  expect(instanceTable([instance], screen)).not.toContain("PROGRESS");
  const reporting = { ...instance, progress: 0.5, message: "half\nread" };
  expect(instanceTable([instance, reporting], screen)).toMatch(/PROGRESS\n.*\n.*50% half read\n$/);
});
