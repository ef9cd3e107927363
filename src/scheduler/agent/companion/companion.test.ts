import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { MemoryProcesses } from "../../../io/testing/memory-processes.ts";
import { Companion } from "./companion.ts";

async function openMachine() {
  const clock = new ManualClock();
  const disk = new MemoryDisk(1);
  const processes = new MemoryProcesses({ clock, disk });
  await disk.makeFolder("/data");
  const hung = new Set<number>();
  const probe = async () => {
    const [serving] = processes.living.filter(({ isReleased }) => isReleased);
    if (serving && hung.has(serving.pid)) throw new Error("no response");
    return serving?.pid;
  };
  const prepare = async () => ({ command: ["helper"] });
  const options = { name: "helper", title: "the helper", dataFolder: "/data", probe, prepare };
  const startAgent = () => new Companion(options, { clock, disk, processes, log: silentLogger });
  return { clock, disk, processes, hung, startAgent };
}

test("adopts the companion of an earlier agent, and replaces it after ten failed probes", async () => {
  const { processes, hung, startAgent } = await openMachine();
  const first = await startAgent().ensure();
  const companion = startAgent();
  expect(await companion.ensure()).toBe(first);
  hung.add(first);
  for (let probe = 1; probe < 10; probe++)
    await expect(companion.ensure()).rejects.toThrow("no response");
  const second = await companion.ensure();
  expect(second).not.toBe(first);
  expect(processes.living.map(({ pid }) => pid)).toEqual([second]);
});

test("backs off while the companion exits at once, and names its log", async () => {
  const { clock, processes, startAgent } = await openMachine();
  processes.program = (started) => started.end({ exitCode: 1 });
  const companion = startAgent();
  for (let tick = 0; tick < 100; tick++, clock.advance(50))
    await expect(companion.ensure()).rejects.toThrow(/did not start; see .*helper.log/);
  expect(processes.started).toHaveLength(5);
});

test("starts and kills the companion on a full disk", async () => {
  const { disk, processes, startAgent } = await openMachine();
  disk.capacityBytes = 0;
  const companion = startAgent();
  await companion.ensure();
  await companion.kill();
  expect(processes.living).toEqual([]);
});

test("signals a process that the companion has named only with the companion's rights", async () => {
  const { processes, startAgent } = await openMachine();
  const { pid } = await processes.spawn({ command: ["other"], environment: {}, outputPath: "" });
  const users: unknown[] = [];
  processes.command = ({ user }) => ({ exitCode: users.push(user) });
  const companion = startAgent();
  await companion.adopt(pid, 1_234);
  await companion.kill();
  await startAgent().kill();
  expect([users, processes.living[0]?.signals]).toEqual([[1_234, 1_234], []]);
});
