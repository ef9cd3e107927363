import { expect, test } from "vitest";
import { resourceExhausted } from "../../../io/testing/memory-processes.ts";
import { InstanceWorld } from "./testing/instance-world.ts";

const job = { kind: "job", timeLimitMs: 2_000 } as const;
const exceeded = { succeeded: false, message: "was stopped at its time limit of 2 s" };

async function start() {
  const world = new InstanceWorld();
  const started = await world.create(job);
  started.instance.start();
  return { world, ...started };
}

test("stops a hung job at its limit, and does not restart it", async () => {
  const { world, instance, outcome } = await start();
  await world.advance(1_900);
  expect(world.processes.living).toHaveLength(1);
  await world.during(instance.ended);
  expect(outcome()).toMatchObject(exceeded);
  expect(world.processes.started).toHaveLength(1);
  expect(world.processes.living).toEqual([]);
});

test("covers all attempts together", async () => {
  const { world, instance, outcome } = await start();
  await world.advance(500);
  world.processes.started[0]?.end({ exitCode: 1 });
  await world.advance(1_000);
  world.processes.started[1]?.end({ exitCode: 1 });
  await world.during(instance.ended, 400);
  expect(outcome()?.message).toBe("exited with code 1; its time limit allows no further restart");
});

test("covers attempts that cannot create a process", async () => {
  const world = new InstanceWorld();
  world.processes.fault = () => resourceExhausted("ENOSPC: no space left on device");
  const { instance, outcome } = await world.create({ ...job, timeLimitMs: 25_000 });
  instance.start();
  await world.advance(25_000);
  expect(outcome()?.message).toMatch(/on device; its time limit allows no further restart$/);
});

test("starts again after a requested restart", async () => {
  const { world, instance, outcome } = await start();
  await world.advance(1_500);
  instance.restart(1);
  await world.advance(1_500);
  expect(world.processes.living).toHaveLength(1);
  await world.during(instance.ended, 1_000);
  expect(outcome()).toMatchObject(exceeded);
});

test.each([
  ["stops a job that is still running", false, exceeded],
  ["keeps the result of a job that finished in time", true, { succeeded: true }],
])("an agent that returns after the limit %s", async (_, isFinished, expected) => {
  const { world, leave } = await start();
  await world.advance(500);
  leave();
  if (isFinished) world.processes.started[0]?.end({ exitCode: 0 });
  await world.advance(2_000);
  const { instance, outcome } = await world.create(job);
  await world.during(instance.adopt());
  await world.during(instance.ended, 1_000);
  expect(outcome()).toMatchObject(expected);
});
