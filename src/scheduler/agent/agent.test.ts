import { expect, test } from "vitest";
import { isShort } from "../../../test/support/length.ts";
import { delay } from "../../io/time/delay.ts";
import { keys, prefixes } from "../shared/model/keys.ts";
import { workerSpecSchema } from "../shared/model/worker-spec.ts";
import { NameTakenError } from "./lease/registration.ts";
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

test("resumes the lease and adopts the processes after the agent is killed", async () => {
  const world = new AgentWorld();
  const first = await world.start();
  world.order(service);
  world.order(service, "1");
  await world.clock.until(() => world.processes.living.length === 2);
  const pids = world.processes.living.map(({ pid }) => pid);
  const record = world.store.read([keys.agent("one")]).entries[0];
  first.kill();
  await world.clock.advance(3_000);
  const second = await world.start();
  await world.registered(second);
  await world.clock.advance(25_000);
  expect(world.processes.living.map(({ pid }) => pid)).toEqual(pids);
  expect(world.store.read([keys.agent("one")]).entries[0]?.createRevision).toBe(
    record?.createRevision,
  );
  expect(second.lines).toContain("registered again as one");
  expect(world.json(keys.state("one", "demo", "1"))).toMatchObject({
    phase: "running",
    pid: pids[1],
  });
});

test("stops instances whose orders were stopped or deleted while the agent was down", async () => {
  const world = new AgentWorld();
  const first = await world.start();
  world.order(service);
  world.order(service, "1");
  world.order(service, "2");
  await world.clock.until(() => world.processes.living.length === 3);
  first.kill();
  world.change("demo", "0", { stop: true });
  world.store.commit(
    [],
    [{ delete: keys.order("one", "demo", "1") }, { delete: keys.claim("demo", "1") }],
  );
  await world.start();
  await world.clock.until(() => world.json(keys.claim("demo", "0")) === undefined);
  await world.clock.until(() => world.processes.living.length === 1);
  expect(world.processes.find("demo", "2")).toBeDefined();
  expect(world.processes.started).toBe(3);
});

test("stops workers before the lease expires, and restarts them if contact returns in time", async () => {
  const world = new AgentWorld();
  const { client, lines } = await world.start();
  world.processes.stopTakesMs = 1_000;
  world.order(service);
  world.order({ ...service, name: "stubborn", whenCutOff: "run-on" });
  await world.clock.until(() => world.processes.living.length === 2);
  client.cut();
  await world.clock.until(() => world.processes.living.length === 1);
  expect(world.json(keys.agent("one"))).toBeDefined();
  expect(world.processes.living[0]?.worker).toBe("stubborn");
  expect(lines).toContain(
    "the cluster is unreachable: stopping workers before they are reassigned",
  );
  client.heal();
  await world.clock.until(() => world.processes.living.length === 2);
  expect(world.processes.started).toBe(3);
});

test("registers again after the lease expires, and follows the current orders", async () => {
  const world = new AgentWorld();
  const { client } = await world.start();
  world.processes.stopTakesMs = 60_000;
  world.order(service);
  world.order({ ...service, name: "other", whenCutOff: "run-on" });
  await world.clock.until(() => world.processes.living.length === 2);
  client.cut();
  await world.clock.until(() => world.json(keys.agent("one")) === undefined);
  expect(world.processes.living.map(({ worker }) => worker)).toEqual(["other"]);
  // The planner releases the lost agent's slots.
  const gone = ["demo", "other"].flatMap((name) => [
    keys.order("one", name, "0"),
    keys.claim(name, "0"),
  ]);
  world.store.commit(
    [],
    gone.map((key) => ({ delete: key })),
  );
  world.order({ ...service, name: "next" });
  client.heal();
  await world.clock.until(() => world.processes.find("next", "0") !== undefined);
  await world.clock.until(() => world.processes.living.length === 1);
  expect(world.json(keys.agent("one"))).toBeDefined();
});

test("the guard kills a paused agent's workers before the lease expires", async () => {
  const world = new AgentWorld();
  const { clock } = await world.start();
  world.order(service);
  await world.clock.until(() => world.processes.living.length === 1);
  clock.stop();
  await world.clock.until(() => world.processes.living.length === 0);
  expect(world.json(keys.agent("one"))).toBeDefined();
  await world.clock.until(() => world.json(keys.agent("one")) === undefined);
  clock.resume();
  await world.clock.until(() => world.processes.living.length === 1);
});

test("rejects the name of a live agent, and waits for the name of a dead one", async () => {
  const world = new AgentWorld();
  const first = await world.start();
  await world.registered(first);
  const second = await world.start({}, "/other");
  const refusal = expect(second.agent.ended).rejects.toThrow(NameTakenError);
  await world.clock.advance(20_000);
  await refusal;
  first.kill();
  const third = await world.start({}, "/other");
  await world.clock.until(() => third.lines.includes("registered as one"));
  expect(world.json(keys.agent("one"))).toMatchObject({ identity: "identity of /other" });
});

test("shutdown either leaves the workers running, or stops them and deregisters", async () => {
  const world = new AgentWorld();
  const first = await world.start();
  world.order(service);
  await world.clock.until(() => world.processes.living.length === 1);
  const left = first.agent.end("leave-workers");
  await world.clock.advance(100);
  await left;
  expect(world.processes.living).toHaveLength(1);
  const second = await world.start();
  await world.registered(second);
  const ended = second.agent.end("stop-workers");
  await world.clock.advance(1_000);
  await ended;
  expect(world.processes.living).toEqual([]);
  expect(world.json(keys.agent("one"))).toBeUndefined();
  expect(world.json(keys.claim("demo", "0"))).toBeDefined();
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

test("does not treat its orders as deleted when it cannot read them", async () => {
  const world = new AgentWorld();
  const first = await world.start();
  world.order({ ...service, whenCutOff: "run-on" });
  await world.clock.until(() => world.processes.living.length === 1);
  first.kill();
  const second = await world.start();
  second.client.read = () => Promise.reject(new Error("too much is asked"));
  await world.registered(second);
  world.store.commit([], [{ delete: keys.agent("one") }]);
  await world.clock.until(() => second.lines.some((line) => line.startsWith("the lease is lost")));
  await world.clock.advance(5_000);
  expect(world.processes.living).toHaveLength(1);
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

test("logs the instances that delay its shutdown", async () => {
  const world = new AgentWorld();
  const running = await world.start();
  world.processes.stopTakesMs = 45_000;
  world.order({ ...service, stop: { timeoutMs: 60_000 } });
  await world.clock.until(() => world.processes.living.length === 1);
  void running.agent.end("stop-workers");
  await world.clock.advance(40_000);
  expect(running.lines).toContain("still waiting for 1 of the instances to stop: demo/0");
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

test("does not treat its orders as deleted when it is cut off before reading them", async () => {
  const world = new AgentWorld();
  const { client, lines } = await world.start();
  world.order({ ...service, whenCutOff: "run-on" });
  await world.clock.until(() => world.processes.living.length === 1);
  client.read = () => Promise.reject(new Error("too much is asked"));
  world.store.commit([], [{ delete: keys.agent("one") }]);
  const isRegistered = () => lines.filter((line) => line === "registered as one").length === 2;
  await world.clock.until(isRegistered);
  client.cut();
  await world.clock.advance(14_500);
  client.heal();
  await world.clock.until(() => lines.includes("the cluster is reachable again"));
  await world.clock.advance(1_000);
  expect(world.processes.living).toHaveLength(1);
});

test("stops workers before their dependencies when it shuts down", async () => {
  const world = new AgentWorld();
  world.processes.stopTakesMs = 2_000;
  const { agent } = await world.start();
  const needs = { db: [], api: ["db"], web: ["api"], other: [] };
  for (const [name, dependsOn] of Object.entries(needs))
    world.order({ ...service, name, dependsOn });
  await world.clock.until(() => world.processes.living.length === 4);
  void agent.end("stop-workers");
  for (const left of ["api db", "db", ""]) {
    const living = () => world.processes.living.map(({ worker }) => worker);
    await world.clock.until(() => living().sort().join(" ") === left);
  }
  await world.clock.until(() => world.json(keys.agent("one")) === undefined);
});
