// Tests what becomes of the workers when an agent registers, loses its lease, dies or shuts down.

import { expect, test } from "vitest";
import { keys } from "../shared/model/keys.ts";
import { NameTakenError } from "./lease/registration.ts";
import { AgentWorld } from "./testing/agent-world.ts";

const service = { name: "demo", run: { command: ["demo"] } };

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
