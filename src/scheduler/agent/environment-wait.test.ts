import { expect, test } from "vitest";
import { keys } from "../model/keys.ts";
import { AgentWorld } from "./testing/agent-world.ts";

const job = {
  name: "job",
  kind: "job" as const,
  run: { command: ["job"] },
  secrets: { PASSWORD: "secrets/db" },
  timeLimitMs: 10_000,
};
const resultKey = keys.result("job", "0", 1);

test.each([
  ["does not exist", []],
  ["contains a zero byte", [{ put: "secrets/db", value: "a\0" }]],
])("a job fails at its time limit if the key of its secret %s", async (text, changes) => {
  const world = new AgentWorld();
  await world.start();
  world.store.commit([], changes);
  world.order(job);
  await world.clock.advance(9_000);
  expect(world.json(resultKey)).toBeUndefined();
  await world.clock.advance(5_000);
  expect(world.json(resultKey)).toMatchObject({
    succeeded: false,
    message: expect.stringMatching(`^did not start within its time limit of 10 s: .*${text}`),
  });
  expect(world.json(keys.claim("job", "0"))).toBeUndefined();
  expect(world.processes.started).toBe(0);
});

test("a job without a time limit keeps waiting for its secret", async () => {
  const world = new AgentWorld();
  await world.start();
  world.order({ ...job, timeLimitMs: undefined });
  await world.clock.advance(30_000);
  world.store.commit([], [{ put: "secrets/db", value: "hidden" }]);
  await world.clock.until(() => world.processes.living.length === 1);
  expect(world.json(resultKey)).toBeUndefined();
});

test("a restarted agent adopts a job whose secret was deleted, and keeps its claim", async () => {
  const world = new AgentWorld();
  const first = await world.start();
  world.store.commit([], [{ put: "secrets/db", value: "hidden" }]);
  world.order(job);
  await world.clock.until(() => world.processes.living.length === 1);
  first.kill();
  world.store.commit([], [{ delete: "secrets/db" }]);
  await world.start();
  await world.clock.advance(15_000);
  expect(world.json(keys.state("one", "job", "0"))).toMatchObject({ phase: "running" });
  expect(world.json(resultKey)).toBeUndefined();
  expect(world.processes.started).toBe(1);
});
