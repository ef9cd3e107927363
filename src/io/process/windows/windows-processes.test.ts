import { expect, test } from "vitest";
import { toRows } from "./windows-processes.ts";

const one = (pid: number, parent: number, createdAt: bigint) => ({
  pid,
  parent,
  createdAt,
  cpuMs: 0,
  memoryBytes: 7,
});

test("a process that reuses a dead parent's PID does not inherit its children", () => {
  const rows = toRows([one(8, 4, 50n), one(12, 8, 20n), one(16, 8, 60n)], []);
  expect(rows.map(({ parent }) => parent)).toEqual([0, 0, 8]);
});

test("a process belongs to the innermost job, and a wrapper's memory is not counted", () => {
  const listed = [8, 12, 16, 20, 24].map((pid) => one(pid, 0, 1n));
  const rows = toRows(listed, [
    { leader: 16, pids: [16, 20] },
    { leader: 8, pids: [8, 12, 16, 20] },
  ]);
  expect(rows.map(({ session }) => session)).toEqual([8, 8, 16, 16, 24]);
  expect(rows.map(({ memoryBytes }) => memoryBytes)).toEqual([0, 7, 0, 7, 7]);
});
