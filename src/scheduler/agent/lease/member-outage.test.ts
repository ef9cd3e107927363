// Tests the agent and the planner while the only member is down. See lease-watchdog.ts.

import { expect, test } from "vitest";
import { PlannerLoop } from "../../planner/planner-loop.ts";
import { keys } from "../../shared/model/keys.ts";
import { type WorkerSpecInput, workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { putJson } from "../../shared/store/store.ts";
import { AgentWorld } from "../testing/agent-world.ts";

/** Sets up one agent with a service, beside a member whose leases expire during an outage. */
async function oneMachine(settings: Partial<WorkerSpecInput> = {}) {
  const world = new AgentWorld();
  const member = { term: 2, isDown: false, hasLearners: false };
  world.localMember = {
    find: async () => ({
      term: member.term,
      addresses: [{ port: 2379 }],
      hasLearners: member.hasLearners,
    }),
    isDown: async () => member.isDown,
  };
  // With a user, the planner does not also wait for a period of anonymous access.
  const running = await world.start({ user: "agent" });
  await world.registered(running);
  const put = (key: string, value: object) => world.store.commit([], [putJson(key, value)]);
  const spec = workerSpecSchema.parse({ name: "demo", run: { command: ["demo"] }, ...settings });
  put(keys.worker("demo"), { spec, generation: 1, stopped: false, changedAt: 0, changedBy: "" });
  world.order(spec);
  await world.clock.until(() => world.processes.living.length === 1);
  const store = Object.assign(world.store.client(), {
    async readSoleMember() {
      if (member.isDown) throw new Error("connection refused");
      return { term: member.term, peerUrls: [], clientUrls: [], hasLearners: member.hasLearners };
    },
  });
  new PlannerLoop({ name: "planner" }, { store, clock: world.clock }).start();
  const record = world.json(keys.agent("one"));
  const pids = () => world.processes.living.map(({ pid }) => pid);
  return {
    ...{ world, running, member, pids, before: pids() },
    owner: () => world.json(keys.claim("demo", "0"))?.agent,
    join() {
      put(keys.agent("two"), { ...record, name: "two", identity: "two" });
      put(keys.access("two"), { user: "agent" });
    },
    /** Leaves the agent cut off. */
    async outage(ms: number) {
      member.isDown = true;
      for (const client of [running.client, store]) client.cut();
      await world.clock.advance(ms);
      member.isDown = false;
      member.term++;
      store.heal();
    },
  };
}

test.each([8_000, 15_000, 21_000, 90_000])("a worker survives two outages of %d ms", async (ms) => {
  const { world, running, outage, pids, before } = await oneMachine();
  for (let round = 0; round < 2; round++) {
    await outage(ms);
    running.client.heal();
    await world.clock.advance(25_000);
    expect(pids()).toEqual(before);
    expect(world.json(keys.state("one", "demo", "0"))?.pid).toBe(before[0]);
  }
});

test("an agent that restarts with the member adopts its worker, although the lease expired", async () => {
  const { world, running, outage, pids, before } = await oneMachine();
  await outage(40_000);
  running.kill();
  await world.registered(await world.start({ user: "agent" }));
  await world.clock.advance(30_000);
  expect(pids()).toEqual(before);
});

test("an agent that joins gets the slot only after the worker has stopped, even if the member flaps", async () => {
  const { world, outage, join, owner, pids, before } = await oneMachine();
  await outage(40_000);
  join();
  for (let round = 0; round < 4; round++) {
    await world.clock.advance(9_000);
    await outage(1_500);
  }
  expect([owner(), pids()]).toEqual(["one", before]);
  await world.clock.until(() => owner() !== "one");
  expect(pids()).toEqual([]);
});

test("failover takes one TTL if the member is running, even after an earlier restart", async () => {
  const { world, running, outage, join, owner, pids } = await oneMachine();
  await outage(1_000);
  running.client.heal();
  await world.clock.advance(15_000);
  running.client.cut();
  join();
  await world.clock.advance(21_000);
  expect([owner(), pids()]).toEqual(["two", []]);
});

test("an agent that knows another agent stops its worker", async () => {
  const { world, outage, join, pids } = await oneMachine();
  join();
  await world.clock.advance(100);
  await outage(20_000);
  expect(pids()).toEqual([]);
});

test("the agent beside the only voter keeps its worker and its slot if the other server has a learner", async () => {
  const { world, running, member, outage, join, owner, pids, before } = await oneMachine();
  join();
  member.hasLearners = true;
  await world.clock.advance(11_000);
  await outage(90_000);
  await world.clock.advance(5_000);
  running.client.heal();
  await world.clock.advance(60_000);
  expect([owner(), pids()]).toEqual(["one", before]);
});

test("a service with kept data keeps its process and its slot while its agent is cut off", async () => {
  const { world, running, join, owner, pids, before } = await oneMachine({ keep: ["uploads"] });
  join();
  await world.clock.advance(1_000);
  running.client.cut();
  await world.clock.advance(60_000);
  running.client.heal();
  await world.clock.advance(30_000);
  expect([owner(), pids()]).toEqual(["one", before]);
});
