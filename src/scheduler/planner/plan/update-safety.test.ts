import { Readable } from "node:stream";
import { expect, test } from "vitest";
import { splitArchive } from "../../shared/artifacts/shared-chunks.ts";
import { storeSplitArchive } from "../../shared/artifacts/stored-artifacts.ts";
import { createWorker, restartWorker } from "../../shared/changes/worker-changes.ts";
import { keys } from "../../shared/model/keys.ts";
import { PlanWorld, specOf, type TestSpec } from "../testing/plan-world.ts";

const update = { rollBackWindowMs: 120_000 };

function updated(spec: Partial<TestSpec>) {
  const world = new PlanWorld();
  world.agent("a");
  for (const priority of [0, 1]) {
    world.worker({ name: "web", priority, ...spec });
    world.run();
  }
  expect(world.view("web")?.deployment?.state).toBe("succeeded");
  return world;
}

function report(world: PlanWorld, facts: object) {
  const key = keys.state("a", "web", "0");
  world.idle.add("a");
  world.put(key, { ...world.json<object>(key), ...facts });
  world.run(2);
}

test.each([
  ["restarting", "always"],
  ["failed", "always"],
  ["failed", "never"],
] as const)("rolls back a %s instance with policy %s within the window", (outcome, policy) => {
  const world = updated({ update, restart: { policy } });
  world.outcomes.set("web/2", outcome);
  world.run();
  expect(world.view("web")?.deployment).toMatchObject({ state: "rolled-back", takesBack: 2 });
  expect(world.record("web")?.spec.priority).toBe(0);
});

test("tolerates one crash within the window, but not two", () => {
  const world = updated({ update });
  report(world, { restarts: 1 });
  expect(world.record("web")?.generation).toBe(2);
  report(world, { restarts: 2 });
  expect(world.record("web")?.generation).toBe(3);
});

test.each([{}, { rollBackWindowMs: 10_000 }, { ...update, rollBack: false }])(
  "does not roll back outside a window: %j",
  (update) => {
    const world = updated({ update });
    report(world, { restarts: 5 });
    expect(world.view("web")?.deployment).toMatchObject({ state: "succeeded", generation: 2 });
  },
);

test("a deployment waits until readiness is confirmed", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.worker({ name: "web" });
  world.settle();
  report(world, { isUnconfirmed: true });
  expect(world.view("web")?.deployment?.state).toBe("rolling");
  report(world, { isUnconfirmed: undefined });
  expect(world.view("web")?.deployment?.state).toBe("succeeded");
});

test.each([2, 3])("start-first updates keep an instance on each of %i agents", (count) => {
  const world = new PlanWorld();
  for (const name of ["a", "b", "c"].slice(0, count)) world.agent(name);
  for (const maxParallel of [1, 1, 2, 1, 2]) {
    world.worker({ name: "web", count, update: { order: "start-first", maxParallel } });
    for (let round = 0; round < 20; round++) {
      world.step();
      world.runAgents();
      world.pass(6_000);
      expect(new Set(world.orders.map(({ agent }) => agent)).size).toBe(count);
    }
    expect(world.view("web")?.deployment?.state).toBe("succeeded");
  }
});

test("a check with a status is not given to an agent that would ignore it", () => {
  const world = new PlanWorld();
  world.agent("a", { features: ["ports"] });
  world.worker({ name: "web", checks: { ready: { probe: { http: "/", status: 200 } } } });
  expect(world.explain("web")).toContain("a newer Portal");
});

test("a check's header cannot contain a line break", () => {
  const probe = { http: "/", headers: { Host: "a\r\nB: c" } };
  expect(() => specOf({ name: "web", checks: { ready: { probe } } })).toThrow("printable ASCII");
});

test.each(["stop-first", "start-first"] as const)(
  "a larger %s update preempts lower priorities",
  (order) => {
    const world = new PlanWorld();
    world.agent("a");
    world.worker({ name: "batch", resources: { cpu: 2 } });
    for (const cpu of [1, 3]) {
      world.worker({ name: "web", priority: 1, resources: { cpu }, update: { order } });
      world.run();
    }
    expect(world.placed).toEqual([expect.stringMatching(/^web\/.@a:2$/)]);
  },
);

test("a stop-first update does not preempt its own instances", () => {
  const world = new PlanWorld();
  world.agent("a");
  for (const cpu of [2, 3]) {
    world.worker({ name: "web", count: 2, priority: cpu, resources: { cpu } });
    world.run();
  }
  expect(world.placed).toEqual(["web/0@a:1", "web/1@a:1"]);
});

test.each([true, undefined])(
  "the deadline allows for an installation (hangs: %s)",
  (isInstalling) => {
    const world = new PlanWorld();
    world.agent("a");
    world.worker({ name: "web", update: { deadlineMs: 60_000 } });
    world.settle();
    report(world, { ready: false, isInstalling: true });
    world.run(1, 300_000);
    report(world, { isInstalling });
    expect(world.view("web")?.deployment?.state).toBe("rolling");
    world.run(1, isInstalling ? 600_000 : 60_000);
    expect(world.view("web")?.deployment?.state).toBe("failed");
  },
);

test("shared chunks are not given to an agent that cannot read them", async () => {
  const world = new PlanWorld();
  const split = await splitArchive(Readable.from([Buffer.alloc(1024)]));
  const { sha256 } = await storeSplitArchive(world.author.store, split);
  await createWorker(world.author, specOf({ name: "web", count: 2, artifact: { sha256 } }));
  world.agent("a", { features: ["artifact"] });
  expect(world.explain("web")).toContain("a newer Portal");
  world.agent("b", { features: ["artifact", "sharedChunks"] });
  world.run();
  world.outcomes.set("web/2", "failed");
  await restartWorker(world.author, "web");
  world.run();
  expect(world.view("web")?.deployment?.state).toBe("rolled-back");
  expect(world.orders.map(({ agent }) => agent)).toEqual(["b", "b"]);
});

test("an isolated worker names the flag that its agent lacks", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.worker({ name: "web", isolated: true });
  expect(world.explain("web")).toContain("the only agent needs --isolate-apps");
});

test.each(["spread", "pack"] as const)(
  "with %s, new code starts on the agent that can see what the old code has written",
  (strategy) => {
    const world = new PlanWorld();
    const deploy = (digit: string) => {
      const artifact = { sha256: digit.repeat(64) };
      const update = { order: "start-first" } as const;
      world.worker({ name: "web", artifact, update, placement: { strategy } });
      world.run();
    };
    world.agent("a", { features: ["artifact"] });
    deploy("1");
    world.agent("b", { features: ["artifact"], labels: { big: "yes" } });
    const placement = { labels: { big: "yes" } };
    if (strategy === "pack") world.worker({ name: "batch", resources: { cpu: 1 }, placement });
    world.run();
    deploy("2");
    expect(world.placed).toContainEqual(expect.stringMatching(/^web\/.@a:2$/));
  },
);
