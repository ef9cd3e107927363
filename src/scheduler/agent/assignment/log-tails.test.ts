import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { AgentWorld } from "../testing/agent-world.ts";
import { LogTails } from "./log-tails.ts";

const service = { name: "web", run: { command: ["web"] } };
const tailKey = keys.tail("web", "0", "one");

test("a log's tail remains in the store after its agent is lost", async () => {
  const world = new AgentWorld();
  const { kill } = await world.start();
  world.order(service);
  await world.clock.until(() => world.json(tailKey) !== undefined);
  kill();
  await world.clock.until(() => world.json(keys.agent("one")) === undefined);
  expect(world.json(tailKey)).toMatchObject({ lines: ["generation 1"] });
});

test("stores a stopped service's tail before releasing its claim, and keeps it despite many jobs", async () => {
  const world = new AgentWorld();
  await world.start();
  world.order(service);
  await world.clock.until(() => world.processes.living.length === 1);
  world.change("web", "0", { stop: true });
  await world.clock.until(() => world.json(keys.claim("web", "0")) === undefined);
  expect(world.json(tailKey)).toMatchObject({ end: "well" });
  for (let slot = 0; slot < 120; slot++)
    world.order({ ...service, name: "job", kind: "job" }, `${slot}`);
  await world.clock.until(() => world.processes.living.length === 120);
  for (let slot = 0; slot < 120; slot++) world.processes.exit("job", `${slot}`, 0);
  await world.clock.until(() => world.keysUnder(prefixes.orders).length === 0);
  await world.clock.until(() => world.keysUnder(prefixes.tails).length === 100);
  expect(world.json(tailKey)).toBeDefined();
  expect(await world.disk.list("/data/instances/web")).toEqual(["0"]);
});

test("limits the tail writes of noisy instances, also after a store outage", async () => {
  const { clock, disk, store } = new AgentWorld();
  await disk.makeFolder("/data");
  const client = store.client();
  const tails = new LogTails("one", {
    clock,
    disk,
    store: client,
    folder: { path: "/data" },
    log: silentLogger,
  });
  const readTail = async () => ({ lines: [`${clock.now()}`.padEnd(4_000)] });
  for (let slot = 0; slot < 30; slot++)
    tails.follow({ worker: "web", slot: `${slot}` }, { readTail });
  client.cut();
  await clock.advance(10_000);
  client.heal();
  await clock.advance(120_000);
  expect(store.read([prefixes.tails]).entries).toHaveLength(30);
  expect(store.eventsAfter(1, prefixes.tails).length).toBeLessThan(135);
});
