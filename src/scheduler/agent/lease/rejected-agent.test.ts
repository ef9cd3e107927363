// Tests an agent that the store rejects, because authentication was enabled or its user was
// deleted. See lease-watchdog.ts.

import { expect, test } from "vitest";
import { drainAgent } from "../../commands/cluster/drain-agent.ts";
import { PlannerLoop } from "../../planner/planner-loop.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { keys } from "../../shared/model/keys.ts";
import { workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { AgentWorld, type RunningAgent } from "../testing/agent-world.ts";

const service = { name: "demo", run: { command: ["demo"] } };

/** Sets up an agent with one worker, and a planner that the store always accepts. */
async function worldWith(user?: string) {
  const world = new AgentWorld();
  const running = await world.start(user === undefined ? {} : { user });
  await world.registered(running);
  const record = { spec: workerSpecSchema.parse(service), generation: 1, stopped: false };
  const value = JSON.stringify({ ...record, changedAt: 0, changedBy: "test" });
  world.store.commit([], [{ put: keys.worker("demo"), value }]);
  const token = world.order(service);
  await world.clock.until(() => world.processes.living.length === 1);
  const store = world.store.client({ user: "planner" });
  const planner = new PlannerLoop({ name: "planner" }, { store, clock: world.clock });
  planner.start();
  return { world, running, token, pid: world.processes.living[0]?.pid };
}

/** Registers a second agent that connects as `user` and could take over the work. */
async function otherAgent(world: AgentWorld, user: string): Promise<void> {
  const record = { ...world.json(keys.agent("one")), name: "two", identity: "two" };
  world.store.commit(
    [],
    [
      { put: keys.agent("two"), value: JSON.stringify(record) },
      { put: keys.access("two"), value: JSON.stringify({ user }) },
    ],
  );
  await world.clock.advance(100);
}

const pids = (world: AgentWorld) => world.processes.living.map(({ pid }) => pid);
const isRegistered = (world: AgentWorld) => world.json(keys.agent("one")) !== undefined;
const ownerOf = (world: AgentWorld) => world.json(keys.claim("demo", "0"))?.agent;
const rejections = ({ lines }: RunningAgent) => lines.filter((line) => line.includes("rejects"));

test("workers keep running and are not reassigned while authentication locks out an anonymous agent", async () => {
  const { world, running, token, pid } = await worldWith();
  await otherAgent(world, "somebody");
  world.store.users = new Set(["planner"]);
  await world.clock.until(() => !isRegistered(world));
  await world.clock.advance(60_000);
  expect(pids(world)).toEqual([pid]);
  expect(ownerOf(world)).toBe("one");
  expect(rejections(running)).toEqual([expect.stringContaining("--user")]);
  world.store.users = undefined;
  await world.clock.until(() => world.json(keys.state("one", "demo", "0")) !== undefined);
  await world.clock.advance(40_000);
  expect(pids(world)).toEqual([pid]);
  expect(world.processes.find("demo", "0")?.fencingToken).toBe(token);
});

test("a rejected agent that is restarted with a user adopts its workers", async () => {
  const { world, running, pid } = await worldWith();
  await otherAgent(world, "somebody");
  world.store.users = new Set(["planner", "agent"]);
  await world.clock.until(() => !isRegistered(world));
  await world.clock.advance(60_000);
  running.kill();
  await world.clock.advance(5_000);
  await world.registered(await world.start({ user: "agent" }));
  await world.clock.advance(40_000);
  expect(pids(world)).toEqual([pid]);
});

test("workers keep running when the user that all agents share is deleted", async () => {
  const { world, running, pid } = await worldWith("agents");
  await otherAgent(world, "agents");
  world.store.users = new Set(["planner"]);
  world.store.commit([], [{ delete: keys.agent("two") }]);
  await world.clock.until(() => !isRegistered(world));
  await world.clock.advance(60_000);
  expect(pids(world)).toEqual([pid]);
  expect(rejections(running)).toHaveLength(1);
  // The other agent gets a new user first. The first agent's claims must still be kept.
  const [record, access] = [{ name: "two" }, { user: "new", refusedAs: "agents" }];
  world.store.commit(
    [],
    [
      { put: keys.access("two"), value: JSON.stringify(access) },
      { put: keys.agent("two"), value: JSON.stringify(record) },
    ],
  );
  await world.clock.advance(30_000);
  expect(ownerOf(world)).toBe("one");
  world.store.users = new Set(["planner", "agents"]);
  await world.clock.until(() => isRegistered(world));
  await world.clock.advance(5_000);
  expect(pids(world)).toEqual([pid]);
});

test("the only agent keeps its workers and claims while it is rejected", async () => {
  const { world, pid } = await worldWith("agent");
  world.store.users = new Set(["planner"]);
  await world.clock.until(() => !isRegistered(world));
  await world.clock.advance(60_000);
  expect(pids(world)).toEqual([pid]);
  world.store.users = new Set(["planner", "agent"]);
  await world.clock.until(() => isRegistered(world));
  await world.clock.advance(5_000);
  expect(pids(world)).toEqual([pid]);
  expect(ownerOf(world)).toBe("one");
});

test("a rejected agent stops its workers before an agent with another user takes over", async () => {
  const { world, running } = await worldWith("one");
  await otherAgent(world, "two");
  world.store.users = new Set(["planner", "two"]);
  await world.clock.until(() => world.processes.living.length === 0);
  expect(isRegistered(world)).toBe(true);
  expect(ownerOf(world)).toBe("one");
  await world.clock.until(() => ownerOf(world) === "two");
  expect(rejections(running)[0]).toContain("stop before they are reassigned");
});

test("reassigns a dead agent's work with or without authentication", async () => {
  for (const users of [undefined, new Set(["planner", "agent"])]) {
    const { world, running } = await worldWith("agent");
    await otherAgent(world, "agent");
    world.store.users = users;
    running.kill();
    await world.clock.until(() => ownerOf(world) === "two");
    expect(world.processes.living).toEqual([]);
  }
});

test("draining a rejected agent that has died reassigns its work", async () => {
  const { world, running } = await worldWith();
  await otherAgent(world, "somebody");
  world.store.users = new Set(["planner"]);
  running.kill();
  await world.clock.until(() => !isRegistered(world));
  await world.clock.advance(30_000);
  expect(ownerOf(world)).toBe("one");
  const store = world.store.client({ user: "planner" });
  const events = { write: async () => undefined } as unknown as Author["events"];
  void drainAgent({ store, by: "test", now: () => 0, events }, "one", "");
  await world.clock.until(() => ownerOf(world) === "two");
});

test("shutting down a rejected agent stops or leaves its workers, as requested", async () => {
  for (const [mode, left] of [
    ["stop-workers", 0],
    ["leave-workers", 1],
  ] as const) {
    const { world, running } = await worldWith();
    world.store.users = new Set(["planner"]);
    await world.clock.until(() => !isRegistered(world));
    let hasEnded = false;
    void running.agent.end(mode).then(() => {
      hasEnded = true;
    });
    await world.clock.until(() => hasEnded);
    await world.clock.advance(3_000);
    expect(world.processes.living).toHaveLength(left);
  }
});
