// Property tests with random workers and agent failures. Planning must converge, respect capacity
// and anti-affinity, and explain every missing instance.

import fc from "fast-check";
import { expect, test } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import { keys } from "../../shared/model/keys.ts";
import { PlanWorld, type ScriptedOutcome, type TestSpec } from "../testing/plan-world.ts";

const names = ["a", "b", "c", "d"];
const agents = ["m1", "m2", "m3"];

const spec = fc.record({
  name: fc.constantFrom(...names),
  count: fc.integer({ min: 0, max: 4 }),
  priority: fc.integer({ min: 0, max: 2 }),
  resources: fc.record({ cpu: fc.constantFrom(0, 1, 2, 3) }),
  placement: fc.record({
    labels: fc.constantFrom({}, {}, { disk: "ssd" }),
    strategy: fc.constantFrom("spread" as const, "pack" as const),
    apartFrom: fc.subarray(names, { maxLength: 1 }),
  }),
  update: fc.record({
    order: fc.constantFrom("stop-first" as const, "start-first" as const),
    maxParallel: fc.integer({ min: 1, max: 3 }),
  }),
});
const step = fc.oneof(
  { weight: 4, arbitrary: spec.map((input) => ({ kind: "worker" as const, input })) },
  {
    weight: 3,
    arbitrary: fc.constantFrom(...agents).map((name) => ({ kind: "agent" as const, name })),
  },
  {
    weight: 1,
    arbitrary: fc.constantFrom(...agents).map((name) => ({ kind: "lose" as const, name })),
  },
  {
    weight: 1,
    arbitrary: fc.constantFrom(...agents).map((name) => ({ kind: "drain" as const, name })),
  },
  {
    weight: 1,
    arbitrary: fc.constantFrom(...names).map((name) => ({ kind: "delete" as const, name })),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("fate" as const),
      name: fc.constantFrom(...names),
      fate: fc.constantFrom<ScriptedOutcome>("ready", "ready", "starting", "failed", "restarting"),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.integer({ min: 1, max: 700 }).map((s) => ({ kind: "pass" as const, s })),
  },
);
type Step = typeof step extends fc.Arbitrary<infer One> ? One : never;

function take(world: PlanWorld, one: Step): void {
  switch (one.kind) {
    case "worker":
      return world.worker(one.input satisfies TestSpec);
    case "agent":
      return world.agent(one.name, { labels: one.name === "m1" ? { disk: "ssd" } : {} });
    case "lose":
      return world.loseAgent(one.name);
    case "drain": {
      const key = keys.drain(one.name);
      if (world.json(key)) world.store.commit([], [{ delete: key }]);
      else world.put(key, { since: 0, by: "test" });
      return;
    }
    case "delete":
      world.store.commit([], [{ delete: keys.worker(one.name) }]);
      return;
    case "fate":
      world.outcomes.set(one.name, one.fate);
      return;
    case "pass":
      world.pass(one.s * 1_000);
  }
}

/** Asserts that no machine is overcommitted or violates `apartFrom`. */
function checkMachines(world: PlanWorld): void {
  for (const name of agents) {
    const specs = world.orders.filter(({ agent }) => agent === name).map(({ order }) => order.spec);
    const cpu = specs.reduce((sum, { resources }) => sum + resources.cpu, 0);
    expect(cpu, `cores on ${name}`).toBeLessThanOrEqual(4);
    for (const [i, one] of specs.entries()) {
      const others = specs.filter((_, j) => j !== i).map((other) => other.name);
      const enemies = one.placement.apartFrom.filter((other) => others.includes(other));
      expect(enemies, `${one.name} on ${name}`).toEqual([]);
    }
  }
}

test("plans converge, respect capacity and explain missing instances", () => {
  fc.assert(
    fc.property(fc.array(step, { minLength: 3, maxLength: 40 }), (steps) => {
      const world = new PlanWorld();
      for (const one of steps) {
        take(world, one);
        world.settle();
        checkMachines(world);
      }
      for (const name of names) {
        const record = world.record(name);
        if (!record) {
          expect(world.placed.filter((text) => text.startsWith(`${name}/`))).toEqual([]);
          continue;
        }
        const ready = world.orders.filter(({ order }) => order.worker === name).length;
        if (ready < record.spec.count) expect(world.explain(name)).not.toBe("");
      }
    }),
    { numRuns: scaled(60) },
  );
});

test("updates and drains never take down more instances than allowed", () => {
  const sizes = fc.record({
    count: fc.integer({ min: 1, max: 8 }),
    maxParallel: fc.integer({ min: 1, max: 4 }),
    order: fc.constantFrom("stop-first" as const, "start-first" as const),
    agents: fc.integer({ min: 1, max: 3 }),
    drained: fc.boolean(),
  });
  fc.assert(
    fc.property(sizes, ({ count, maxParallel, order, agents: machines, drained }) => {
      const world = new PlanWorld();
      for (const name of agents.slice(0, machines)) world.agent(name);
      const update = { order, maxParallel };
      world.worker({ name: "demo", count, update });
      world.settle();
      world.pass(5_000);
      world.settle();
      if (drained) world.put(keys.drain("m1"), { since: 0, by: "test" });
      else world.worker({ name: "demo", count, update });
      const least = order === "start-first" ? count : count - maxParallel;
      for (let second = 0; second < 45; second++) {
        for (let turn = 0; turn < 3; turn++) {
          world.step();
          const serving = world.orders.filter(({ agent, order: { slot, stop, generation } }) => {
            const state = world.json<{ ready: boolean; generation: number }>(
              keys.state(agent, "demo", slot),
            );
            return !stop && state?.ready && state.generation === generation;
          });
          expect(serving.length).toBeGreaterThanOrEqual(Math.max(0, least));
          world.runAgents();
        }
        world.pass(1_000);
      }
      const isDone = drained
        ? machines === 1 || !world.placed.some((text) => text.includes("@m1"))
        : world.placed.every((text) => text.endsWith(":2"));
      expect(isDone, world.placed.join()).toBe(true);
      expect(world.placed).toHaveLength(count);
    }),
    { numRuns: scaled(30) },
  );
});
