import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "vitest";
import { systemDisk as disk } from "../../../io/disk/disk.ts";
import { systemProcesses } from "../../../io/process/processes.ts";
import { systemClock as clock } from "../../../io/time/clock.ts";
import { GuardSupervisor } from "./guard-supervisor.ts";

const member = { addresses: [], ttlMs: 600_000 };

test.runIf(process.platform === "linux").concurrent.for([
  { cause: "the deadline is near", leftMs: 9_000, member },
  { cause: "another agent could take over", leftMs: 600_000, member: undefined },
])("a shell stands in for the guard until $cause", async (next, { expect, onTestFinished }) => {
  const dataFolder = mkdtempSync(join(tmpdir(), "portal-guard-"));
  const guard = new GuardSupervisor(dataFolder, { disk, clock, processes: systemProcesses() });
  const within = (ms: number) => ({ stopAtMs: clock.now() + ms, killAtMs: clock.now() + ms });
  await guard.watch({ ...within(600_000), member });
  const { pid } = JSON.parse(readFileSync(join(dataFolder, "guard.json"), "utf8"));
  onTestFinished(() => {
    process.kill(pid, "SIGKILL");
    rmSync(dataFolder, { recursive: true, force: true });
  });
  const read = (name: string) => readFileSync(`/proc/${pid}/${name}`, "utf8");
  // The shell's only child is `sleep`.
  await expect.poll(async () => (await systemProcesses().table()).byParent.has(pid)).toBe(true);
  expect(read("cmdline")).toMatch(/^\/bin\/sh\0/);
  await guard.watch({ ...within(next.leftMs), member: next.member });
  await expect.poll(() => read("cmdline").split("\0")[0]).toBe(process.execPath);
});
