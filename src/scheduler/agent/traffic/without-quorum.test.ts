// Tests a web process and the routes to it when leases expire.

import { expect, test } from "vitest";
import { keys } from "../../shared/model/keys.ts";
import type { WorkerSpecInput } from "../../shared/model/worker-spec.ts";
import { putJson } from "../../shared/store/store.ts";
import { AgentWorld } from "../testing/agent-world.ts";

const run = { command: ["run"] };
const web: WorkerSpecInput = {
  name: "web",
  run,
  expose: { port: 80 },
  update: { order: "start-first" },
};

async function cutOff() {
  const world = new AgentWorld();
  const running = await world.start();
  world.order(web);
  world.order({ name: "queue", run });
  await world.clock.advance(1_000);
  running.client.cut();
  await world.clock.advance(60_000);
  return { world, running, pid: () => world.processes.find("web", "0")?.pid };
}

test("only the web process keeps running, and it is restarted and routed after a crash", async () => {
  const { world, running } = await cutOff();
  world.processes.killWhere(() => true);
  await world.clock.advance(2_000);
  const record = running.routes.flat().at(-1)?.record;
  expect(record?.state).toBe("ready");
  expect(world.processes.living).toMatchObject([{ worker: "web", ports: { http: record?.port } }]);
});

test("an agent that starts after its lease has expired adopts the web process", async () => {
  const { world, running, pid } = await cutOff();
  const before = pid();
  running.kill();
  await world.start();
  await world.clock.advance(5_000);
  expect(world.json(keys.state("one", "web", "0"))).toMatchObject({ pid: before, ready: true });
});

test("a web process that was replaced meanwhile is drained and gets its grace period", async () => {
  const { world, running, pid } = await cutOff();
  for (const process of world.processes.living) process.stopTakesMs = 5_000;
  world.store.commit(
    [],
    [{ delete: keys.order("one", "web", "0") }, { delete: keys.claim("web", "0") }],
  );
  running.client.heal();
  const state = () => world.json(keys.endpoint("one", "web", "0"))?.state;
  await world.clock.until(() => state() === "draining");
  await world.clock.advance(4_000);
  expect(pid()).toBeDefined();
  await world.clock.until(() => pid() === undefined && state() === undefined);
});

test("the route to another machine outlives that agent's lease, but not the claim", async () => {
  const world = new AgentWorld();
  const { routes } = await world.start();
  const key = keys.endpoint("two", "web", "0");
  const place = { machine: "two", host: "two.test", port: 14_000, site: {}, keys: [] };
  const fencingToken = world.order(web, "0", "two");
  const record = { ...place, generation: 1, fencingToken, state: "ready", runsOn: true };
  for (const change of [
    putJson(key, record),
    { delete: key },
    { delete: keys.claim("web", "0") },
  ]) {
    world.store.commit([], [change]);
    await world.clock.advance(1_000);
  }
  expect(routes.flat().map((route) => route.record)).toEqual([
    record,
    { ...record, isSuspect: true },
    undefined,
  ]);
});
