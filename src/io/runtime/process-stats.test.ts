import { expect, onTestFinished, test, vi } from "vitest";
import { readProcessStats } from "./process-stats.ts";

test("reports memory although Node cannot read it from /proc", () => {
  const fail = () => {
    throw new Error("ENOENT: no such file or directory, uv_resident_set_memory");
  };
  const usage = vi.spyOn(process, "memoryUsage").mockImplementation(fail);
  Object.assign(usage, { rss: fail });
  onTestFinished(() => usage.mockRestore());
  const { residentBytes, heapUsedBytes } = readProcessStats();
  expect(heapUsedBytes).toBeGreaterThan(1e6);
  expect(residentBytes).toBeGreaterThan(1e7);
});
