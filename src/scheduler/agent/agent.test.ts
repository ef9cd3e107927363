// Tests how an agent executes its orders. agent-lifecycle.test.ts covers its lease and its shutdown.

import { expect, test } from "vitest";
import { isShort } from "../../../test/support/length.ts";
import { delay } from "../../io/time/delay.ts";
import { keys, prefixes } from "../shared/model/keys.ts";
import { workerSpecSchema } from "../shared/model/worker-spec.ts";
import { AgentWorld } from "./testing/agent-world.ts";

const service = { name: "demo", run: { command: ["demo"] } };
const job = { ...service, name: "job", kind: "job" as const };

test("runs an order, reports its state, and deletes the order, claim and state after a stop", async () => {
  const world = new AgentWorld();
  await world.start();
  const revision = world.order({ ...service, environment: { COLOR: "red" } });
  await world.clock.until(() => world.json(keys.state("one", "demo", "0")) !== undefined);
  expect(world.json(keys.agent("one"))).toMatchObject({ name: "one", cpus: 4 });
  expect(world.json(keys.state("one", "demo", "0"))).toMatchObject({
    phase: "running",
    ready: true,
  });
  expect(world.processes.find("demo", "0")?.environment).toMatchObject({
    COLOR: "red",
    PORTAL_WORKER: "demo",
    PORTAL_SLOT: "0",
    PORTAL_AGENT: "one",
    PORTAL_FENCING_TOKEN: String(revision),
  });
  world.change("demo", "0", { stop: true });
  await world.clock.until(() => world.json(keys.order("one", "demo", "0")) === undefined);
  expect(world.processes.living).toEqual([]);
  expect(world.keysUnder(prefixes.all)).toEqual([keys.agent("one")]);
});

test("an agent with an empty data directory does not run an order whose final exit is recorded", async () => {
  const world = new AgentWorld();
  const once = { ...service, restart: { policy: "never" as const } };
  const recordExit = (slot: string) => {
    const setback = { generation: 1, count: 1, agent: "one", at: 0, final: { succeeded: true } };
    world.store.commit([], [{ put: keys.setback("demo", slot), value: JSON.stringify(setback) }]);
  };
  world.order(once, "0");
  recordExit("0");
  // These two records belong to an earlier order and to an earlier generation.
  recordExit("1");
  world.order(once, "1");
  world.order(once, "2", "one", { generation: 2 });
  recordExit("2");
  await world.start();
  await world.clock.advance(5_000);
  expect(world.processes.living.map(({ slot }) => slot).sort()).toEqual(["1", "2"]);
  expect(world.json(keys.claim("demo", "0"))).toBeUndefined();
});

test("keeps the claim until all processes have exited", async () => {
  const world = new AgentWorld();
  await world.start();
  world.processes.stopTakesMs = 5_000;
  world.order(service);
  await world.clock.until(() => world.processes.living.length === 1);
  world.change("demo", "0", { stop: true });
  await world.clock.advance(4_000);
  expect(world.processes.living).toHaveLength(1);
  expect(world.json(keys.claim("demo", "0"))).toBeDefined();
  await world.clock.until(() => world.json(keys.claim("demo", "0")) === undefined);
  expect(world.processes.living).toEqual([]);
});

test("reports the state of a new order for a slot whose previous report was lost", async () => {
  const world = new AgentWorld();
  const { client, clock } = await world.start();
  const commit = client.commit.bind(client);
  const stateKey = keys.state("one", "demo", "0");
  let lost = 0;
  client.commit = async (conditions, changes) => {
    if (lost > 0 || !changes.some((change) => "put" in change && change.put === stateKey)) {
      return commit(conditions, changes);
    }
    lost++;
    await delay(clock, 3_000);
    throw new Error("no reply");
  };
  world.order(service);
  await world.clock.until(() => lost > 0);
  world.change("demo", "0", { stop: true });
  await world.clock.until(() => world.json(keys.claim("demo", "0")) === undefined);
  world.order(service);
  await world.clock.until(() => world.processes.started === 2);
  await world.clock.until(() => world.json(stateKey)?.phase === "running");
  expect(world.json(stateKey)?.pid).toBe(world.processes.find("demo", "0")?.pid);
});

test("stores a finished job's result once, even if the commit's response is lost", async () => {
  const world = new AgentWorld();
  const { client } = await world.start();
  world.order(job);
  await world.clock.until(() => world.processes.living.length === 1);
  const commit = client.commit.bind(client);
  let lost = 0;
  client.commit = async (conditions, changes) => {
    const result = await commit(conditions, changes);
    if (changes.some((change) => "delete" in change) && ++lost > 0) throw new Error("no reply");
    return result;
  };
  world.processes.exit("job", "0", 0);
  await world.clock.until(() => world.json(keys.claim("job", "0")) === undefined);
  await world.clock.advance(5_000);
  expect(world.json(keys.result("job", "0", 1))).toMatchObject({
    succeeded: true,
    exitCode: 0,
    agent: "one",
  });
  expect(world.keysUnder(prefixes.all)).toEqual([keys.agent("one"), keys.result("job", "0", 1)]);
  expect(lost).toBeGreaterThan(0);
});

test("does not rerun a finished job whose order is still in a lagging view", async () => {
  const world = new AgentWorld();
  const { client, clock, lines } = await world.start();
  let isLate = false;
  const watch = client.watch.bind(client);
  client.watch = async function* (prefix, revision, signal) {
    for await (const events of watch(prefix, revision, signal)) {
      while (isLate) await delay(clock, 100);
      yield events;
    }
  };
  world.order(job);
  await world.clock.until(() => world.processes.living.length === 1);
  isLate = true;
  world.processes.exit("job", "0", 0);
  await world.clock.until(() => world.json(keys.claim("job", "0")) === undefined);
  client.cut();
  await world.clock.until(() => lines.some((line) => line.includes("stopping workers")));
  client.heal();
  await world.clock.until(() => lines.includes("the cluster is reachable again"));
  await world.clock.advance(1_000);
  expect(world.processes.started).toBe(1);
});

test("does not delete a newer order when it finishes the one that was replaced", async () => {
  const world = new AgentWorld();
  const { client } = await world.start();
  world.order(service);
  await world.clock.until(() => world.processes.living.length === 1);
  client.cut();
  world.store.commit(
    [],
    [{ delete: keys.order("one", "demo", "0") }, { delete: keys.claim("demo", "0") }],
  );
  const revision = world.order(service);
  client.heal();
  await world.clock.until(() => world.processes.find("demo", "0")?.fencingToken === revision);
  await world.clock.advance(2_000);
  expect(world.json(keys.order("one", "demo", "0"))).toBeDefined();
  expect(world.processes.started).toBe(2);
});

test("waits for the key of a missing secret, and reports it in the instance's state", async () => {
  const world = new AgentWorld();
  await world.start();
  world.order({ ...service, secrets: { PASSWORD: "secrets/db" } });
  world.store.commit([], [{ put: "secrets/db-of-others", value: "no" }]);
  await world.clock.until(() => world.json(keys.state("one", "demo", "0")) !== undefined);
  expect(world.json(keys.state("one", "demo", "0"))?.message).toContain("secrets/db");
  expect(world.processes.living).toEqual([]);
  world.store.commit([], [{ put: "secrets/db", value: "hidden" }]);
  await world.clock.until(() => world.processes.living.length === 1);
  expect(world.processes.living[0]?.environment.PASSWORD).toBe("hidden");
});

test("performs a requested restart only once, even if the agent is killed afterwards", async () => {
  const world = new AgentWorld();
  const first = await world.start();
  world.order(service);
  await world.clock.until(() => world.processes.living.length === 1);
  world.change("demo", "0", { restarts: 1 });
  await world.clock.until(() => world.processes.started === 2);
  first.kill();
  await world.start();
  await world.clock.advance(5_000);
  expect(world.processes.started).toBe(2);
});

test.skipIf(isShort)(
  "leaks no timers or states after 1,000 orders, and keeps only 100 directories",
  async () => {
    const world = new AgentWorld();
    const { clock } = await world.start();
    await world.clock.advance(1_000);
    const timers = clock.timers;
    for (let round = 0; round < 20; round++) {
      for (let slot = 0; slot < 50; slot++) world.order(job, String(round * 50 + slot));
      await world.clock.until(() => world.processes.living.length === 50);
      for (let slot = 0; slot < 50; slot++)
        world.processes.exit("job", String(round * 50 + slot), 0);
      await world.clock.until(() => world.keysUnder(prefixes.orders).length === 0);
    }
    await world.clock.advance(1_000);
    expect(world.processes.started).toBe(1_000);
    expect(clock.timers).toBeLessThanOrEqual(timers + 1);
    expect(await world.disk.list("/data/instances/job")).toHaveLength(100);
    expect(world.keysUnder(prefixes.states)).toEqual([]);
  },
);

test("does not store one generation's outcome as the result of the next", async () => {
  const world = new AgentWorld();
  await world.start();
  world.order(service);
  await world.clock.until(() => world.processes.living.length === 1);
  world.processes.exit("demo", "0", 1);
  await world.clock.advance(1_000);
  const spec = workerSpecSchema.parse({ ...service, kind: "job" });
  world.change("demo", "0", { spec, generation: 2 });
  await world.clock.until(() => world.processes.living.length === 1);
  expect(world.json(keys.result("demo", "0", 2))).toBeUndefined();
});

test("ignores an order whose contents name a different slot than its key", async () => {
  const world = new AgentWorld();
  await world.start();
  world.order(service);
  await world.clock.until(() => world.processes.living.length === 1);
  const pid = world.processes.find("demo", "0")?.pid;
  const value = JSON.stringify(world.json(keys.order("one", "demo", "0")));
  world.store.commit([], [{ put: keys.order("one", "other", "0"), value }]);
  await world.clock.advance(2_000);
  expect(world.processes.find("demo", "0")?.pid).toBe(pid);
});

test("runs every worker as the user in workersAs", async () => {
  const world = new AgentWorld();
  const users: (string | undefined)[] = [];
  const { createInstance } = world.processes;
  Object.assign(world.processes, {
    createInstance: (...[options, host]: Parameters<typeof createInstance>) => {
      users.push(options.spec.user);
      return createInstance(options, host);
    },
  });
  await world.start({ workersAs: "nobody" });
  world.order(service);
  world.order({ ...service, user: "root" }, "1");
  await world.clock.until(() => world.processes.living.length === 2);
  expect(users).toEqual(["nobody", "nobody"]);
});

test("reports an instance that is being replaced under its old generation", async () => {
  const world = new AgentWorld();
  await world.start();
  world.processes.stopTakesMs = 5_000;
  world.order(service);
  await world.clock.until(() => world.json(keys.state("one", "demo", "0"))?.phase === "running");
  world.change("demo", "0", { generation: 2 });
  await world.clock.advance(2_000);
  const state = () => world.json(keys.state("one", "demo", "0"));
  expect(state()).toMatchObject({ phase: "stopping", generation: 1 });
  await world.clock.until(() => state()?.phase === "running");
  expect(state()).toMatchObject({ generation: 2 });
});

test("reopens the socket when a worker changes to another user", async () => {
  const world = new AgentWorld();
  await world.start();
  world.order(service);
  await world.clock.until(() => world.processes.living.length === 1);
  const spec = workerSpecSchema.parse({ ...service, user: "ann" });
  world.change("demo", "0", { generation: 2, spec });
  await world.clock.until(() => world.json(keys.state("one", "demo", "0"))?.generation === 2);
  expect(world.channels).toEqual(["agent", "ann"]);
});

test("runs an order from a newer planner, ignoring unknown fields", async () => {
  const world = new AgentWorld();
  await world.start();
  const spec = workerSpecSchema.parse(service);
  const newer = { ...spec, hue: "red", resources: { ...spec.resources, gpus: 1 } };
  world.order(service, "0", "one", { spec: newer });
  await world.clock.until(() => world.processes.living.length === 1);
  world.change("demo", "0", { stop: true });
  await world.clock.until(() => world.json(keys.claim("demo", "0")) === undefined);
});
