import { expect, test, vi } from "vitest";
import { keys } from "../../shared/model/keys.ts";
import type { WorkerSpecInput } from "../../shared/model/worker-spec.ts";
import { AgentWorld } from "../testing/agent-world.ts";

const job: WorkerSpecInput = { name: "mail", kind: "job", run: { command: ["mail"] } };
const scheduled = { ...job, schedule: { cron: "0 3 * * *" } };
const slot = "at-1767225600";
const result = keys.result("mail", slot, 1);

async function begin(spec: WorkerSpecInput) {
  const world = new AgentWorld();
  const running = await world.start();
  world.order(spec, slot);
  await world.clock.until(() => world.processes.started === 1);
  return { world, running };
}

async function afterReboot(spec: WorkerSpecInput): Promise<AgentWorld> {
  const { world, running } = await begin(spec);
  running.kill();
  world.processes.endWhere(() => true);
  world.bootId = "next";
  await world.registered(await world.start());
  await world.clock.advance(1_000);
  return world;
}

test("a scheduled run that a reboot has interrupted fails instead of starting again", async () => {
  const world = await afterReboot(scheduled);
  expect(world.processes.started).toBe(1);
  expect(world.json(result)).toMatchObject({
    succeeded: false,
    message: expect.stringContaining("was interrupted"),
  });
});

test.each([job, { ...scheduled, whenCutOff: "run-on" as const }])(
  "%j starts again after a reboot",
  async (spec) => expect((await afterReboot(spec)).processes.started).toBe(2),
);

test("a scheduled run that a partition has stopped does not start again", async () => {
  const { world, running } = await begin(scheduled);
  running.client.cut();
  await world.clock.until(() => world.processes.living.length === 0);
  running.client.heal();
  await world.clock.until(() => world.json(result) !== undefined);
  expect(world.processes.started).toBe(1);
});

test("a restarted agent adopts a scheduled run", async () => {
  const { world, running } = await begin(scheduled);
  running.kill();
  await world.start();
  await world.clock.advance(5_000);
  expect([world.processes.living.length, world.json(result)]).toEqual([1, undefined]);
});

test("a run starts if the response to its mark was lost", async () => {
  const world = new AgentWorld();
  const { client } = await world.start();
  const commit = client.commit.bind(client);
  let losses = 1;
  vi.spyOn(client, "commit").mockImplementation(async (conditions, changes) => {
    const response = await commit(conditions, changes);
    if (JSON.stringify(conditions).includes("/claims/") && losses-- > 0) throw new Error("lost");
    return response;
  });
  world.order(scheduled, slot);
  await world.clock.until(() => world.processes.started === 1);
  expect(losses).toBeLessThan(1);
});
