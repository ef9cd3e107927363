// Tests what an instance reports after the kernel's OOM killer has acted in its control group.
import { expect, test } from "vitest";
import type { ControlGroup } from "../../../io/process/control-groups.ts";
import { InstanceWorld } from "./testing/instance-world.ts";

async function afterKill(hasExceededLimit: boolean) {
  const world = new InstanceWorld();
  const group: Partial<ControlGroup> = {
    add: async () => {},
    remove: async () => {},
    kill: () => {},
    pids: async () => [],
    outOfMemoryKills: async () => 1,
    hasExceededLimit: async () => hasExceededLimit,
  };
  const open = () => group as ControlGroup;
  world.controlGroups = {
    create: async (name) => Object.assign(open(), { path: `/groups/${name}` }),
    open,
  };
  const { instance } = await world.create({ resources: { memoryBytesMax: 100 << 20 } });
  instance.start();
  await world.advance(2_000);
  return { world, instance };
}

test.for([
  ["more memory than its limit of 100 MiB", true],
  ["the machine ran out of memory", false],
] as const)("a killed instance reports: %s", async ([message, hasExceededLimit]) => {
  const { world, instance } = await afterKill(hasExceededLimit);
  world.processes.started[0]?.end({ signal: "SIGKILL" });
  await world.advance(50);
  expect(instance.facts.message).toContain(message);
});

test("a killed child is reported once, and is not blamed for a later exit", async () => {
  const { world, instance } = await afterKill(false);
  await instance.sample();
  await instance.sample();
  expect(world.warnings).toEqual([expect.stringContaining("lack of memory")]);
  expect(instance.facts.phase).toBe("running");
  world.processes.started[0]?.end({ exitCode: 3 });
  await world.advance(50);
  expect(instance.facts.message).toContain("code 3");
});
