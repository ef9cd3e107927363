import { expect, test } from "vitest";
import { keys } from "../../shared/model/keys.ts";
import type { DeploymentRecord, DrainRecord, WorkerRecord } from "../../shared/model/records.ts";
import { PlanWorld } from "../testing/plan-world.ts";

const scaled =
  (count: number) =>
  (record: WorkerRecord): WorkerRecord => ({ ...record, spec: { ...record.spec, count } });
const deployment = (world: PlanWorld, name: string) =>
  world.json<DeploymentRecord>(keys.deployment(name));
const drain = { since: 0, by: "test", reason: "" } satisfies DrainRecord;

test("spreads instances across agents, or packs one agent after another", () => {
  const world = new PlanWorld();
  for (const name of ["a", "b", "c"]) world.agent(name);
  world.worker({ name: "wide", count: 4 });
  world.settle();
  expect(world.placed.map((text) => text.slice(0, 8)).sort()).toHaveLength(4);
  expect(new Set(world.placed.map((text) => text.split("@")[1]))).toEqual(
    new Set(["a:1", "b:1", "c:1"]),
  );
  const packed = new PlanWorld();
  for (const name of ["a", "b", "c"]) packed.agent(name);
  const resources = { cpu: 2 };
  packed.worker({ name: "tight", count: 4, resources, placement: { strategy: "pack" } });
  packed.settle();
  expect(packed.placed).toEqual(["tight/0@a:1", "tight/1@a:1", "tight/2@b:1", "tight/3@b:1"]);
});

test("places by labels, capacity and anti-affinity, and explains failures", () => {
  const world = new PlanWorld();
  world.agent("a", { labels: { disk: "ssd" } });
  world.agent("b");
  world.worker({ name: "fast", placement: { labels: { disk: "ssd" } } });
  world.worker({ name: "alone", count: 3, placement: { apartFrom: ["alone"] } });
  world.worker({ name: "shy", placement: { apartFrom: ["fast"] } });
  world.worker({ name: "big", resources: { cpu: 5 } });
  world.worker({ name: "odd", placement: { labels: { gpu: "yes" } } });
  world.settle();
  expect(world.placed).toEqual(["alone/0@b:1", "alone/1@a:1", "fast/0@a:1", "shy/0@b:1"]);
  expect(world.explain("alone")).toContain(
    "alone/2 cannot be placed: 0 of 2 agents are eligible: 2 have a conflict with",
  );
  expect(world.explain("big")).toContain("2 lack free capacity for 5 cores");
  expect(world.explain("odd")).toContain("2 are not labelled gpu=yes");
  expect(world.explain("fast")).toBe("");
});

test("stops the highest slots on scale-down, and all slots on stop or delete", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.worker({ name: "demo", count: 4 });
  world.settle();
  world.change("demo", scaled(2));
  world.settle();
  expect(world.placed).toEqual(["demo/0@a:1", "demo/1@a:1"]);
  world.change("demo", (record) => ({ ...record, stopped: true }));
  world.settle();
  expect(world.placed).toEqual([]);
  world.change("demo", (record) => ({ ...record, stopped: false }));
  world.settle();
  expect(world.placed).toHaveLength(2);
  world.store.commit([], [{ delete: keys.worker("demo") }]);
  world.settle();
  const left = world.store.read(["scheduler/"]).entries.map(({ key }) => key);
  expect(left).toEqual([keys.agent("a"), keys.revision("demo", 1)]);
});

test("releases a lost agent's slots only while its key is missing", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.agent("b");
  world.worker({ name: "demo", count: 2 });
  world.settle();
  world.loseAgent("a");
  const { actions } = world.plan();
  world.agent("a"); // The agent returns before the plan is committed.
  expect(actions.map((action) => world.commitAction(action))).not.toContain(true);
  world.loseAgent("a");
  world.settle();
  expect(world.placed).toEqual(["demo/0@b:1", "demo/1@b:1"]);
  expect(world.events.join()).toMatch(/demo\/. was lost with agent a and will be rescheduled/);
});

test("preempts as few instances as necessary, lowest priority first", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.agent("b");
  world.worker({ name: "low", count: 2, priority: -5, resources: { cpu: 2 } });
  world.worker({ name: "middle", count: 2, resources: { cpu: 2 } });
  world.settle();
  expect(world.placed).toHaveLength(4);
  world.worker({ name: "high", priority: 10, resources: { cpu: 2 } });
  expect(world.step()).toBe(true);
  expect(world.explain("high")).toMatch(
    /Waiting for capacity on agent ., where other instances are stopping/,
  );
  expect(world.step()).toBe(false); // No further instance is preempted during the wait.
  world.settle();
  expect(world.placed.map((text) => text.split("/")[0])).toEqual([
    "high",
    "low",
    "middle",
    "middle",
  ]);
  expect(world.explain("low")).toContain("free capacity for 2 cores");
});

test("moves services off a drained agent once there is capacity elsewhere", () => {
  const world = new PlanWorld();
  world.agent("a", { cpus: 2 });
  world.worker({ name: "demo", count: 2, resources: { cpu: 1 } });
  world.outcomes.set("job", "starting");
  world.worker({ name: "job", kind: "job" });
  world.settle();
  world.put(keys.drain("a"), drain);
  world.settle();
  expect(world.placed).toEqual(["demo/0@a:1", "demo/1@a:1", "job/0@a:1"]);
  expect(world.explain("demo")).toContain(
    "cannot leave its drained agent: the only agent is drained",
  );
  world.agent("b", { cpus: 2 });
  world.settle();
  world.pass(5_000);
  world.settle();
  expect(world.placed).toEqual(["demo/0@b:1", "demo/1@b:1", "job/0@a:1"]);
});

test("replaces instances one at a time, each after the previous one is healthy", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.worker({ name: "demo", count: 3 });
  world.settle();
  world.pass(5_000);
  world.settle();
  expect(deployment(world, "demo")).toMatchObject({ state: "succeeded", goodGeneration: 1 });
  world.worker({ name: "demo", count: 3 });
  for (let replaced = 1; replaced <= 3; replaced++) {
    world.settle();
    expect(world.placed.filter((text) => text.endsWith(":2"))).toHaveLength(replaced);
    expect(world.plan().replanAtMs).toBe(world.nowMs + 5_000);
    world.pass(5_000);
  }
  world.settle();
  expect(deployment(world, "demo")).toMatchObject({ state: "succeeded", healthy: 3 });
});

test("start-first runs the successor beside the old instance and never drops below the count", () => {
  const world = new PlanWorld();
  world.agent("a");
  const update = { order: "start-first" as const };
  world.worker({ name: "demo", count: 2, update });
  world.settle();
  world.worker({ name: "demo", count: 2, update });
  for (let seconds = 0; seconds < 30; seconds++) {
    world.settle();
    const { length } = world.placed;
    expect(length).toBeGreaterThanOrEqual(2);
    expect(length).toBeLessThanOrEqual(3);
    world.pass(1_000);
  }
  expect(world.placed.map((text) => text.split(":")[1])).toEqual(["2", "2"]);
});

test("start-first without spare capacity suggests stop-first, which then succeeds", () => {
  const world = new PlanWorld();
  world.agent("a");
  const change = (order: "start-first" | "stop-first") => {
    world.worker({ name: "demo", placement: { apartFrom: ["demo"] }, update: { order } });
    world.settle();
  };
  change("start-first");
  change("start-first");
  expect(world.explain("demo")).toMatch(/the only agent has a conflict.*stop-first can reuse/s);
  change("stop-first");
  expect(world.placed).toEqual(["demo/0@a:3"]);
});

test("rolls back a failed generation and keeps the instances that were not updated", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.worker({ name: "demo", count: 3, environment: { V: "good" } });
  world.settle();
  world.pass(5_000);
  world.settle();
  world.outcomes.set("demo/2", "restarting");
  world.worker({ name: "demo", count: 3, environment: { V: "bad" } });
  world.settle();
  const record = world.record("demo");
  expect(record).toMatchObject({ generation: 3, sameAs: 1, spec: { environment: { V: "good" } } });
  expect(world.placed.map((text) => text.split(":")[1]).sort()).toEqual(["1", "1", "3"]);
  world.pass(5_000);
  world.settle();
  expect(deployment(world, "demo")).toMatchObject({ state: "rolled-back", takesBack: 2 });
  expect(deployment(world, "demo")?.message).toMatch(/generation 2 has failed: demo\/. on agent a/);
  expect(deployment(world, "demo")?.history.at(-1)).toMatchObject({
    generation: 2,
    state: "failed",
  });
  expect(world.explain("demo")).toContain("It was rolled back: generation 2 has failed");
});

test("an unplaceable generation stops no instances and is rolled back at its deadline", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.worker({ name: "demo", count: 2 });
  world.settle();
  world.pass(5_000);
  world.settle();
  world.worker({ name: "demo", count: 2, resources: { cpu: 64 } });
  world.settle();
  expect(world.placed).toEqual(["demo/0@a:1", "demo/1@a:1"]);
  expect(world.explain("demo")).toContain("cannot be replaced: the only agent lacks free capacity");
  world.pass(300_000);
  world.settle();
  expect(world.record("demo")).toMatchObject({ generation: 3, sameAs: 1 });
  expect(world.placed).toEqual(["demo/0@a:1", "demo/1@a:1"]);
});

test("reschedules a failed instance on another agent with exponential backoff", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.agent("b");
  world.outcomes.set("demo", "failed");
  world.worker({ name: "demo" });
  world.step();
  const agents = [world.placed[0]?.slice(7, 8)];
  for (const seconds of [10, 20, 40]) {
    world.settle();
    expect(world.placed).toEqual([]);
    expect(world.explain("demo")).toContain(
      `demo/0 will be rescheduled within ${seconds} s: it failed on agent`,
    );
    world.pass(seconds * 1_000 - 1);
    expect(world.step()).toBe(false);
    world.pass(1);
    expect(world.step()).toBe(true);
    agents.push(world.placed[0]?.slice(7, 8));
  }
  expect(["abab", "baba"]).toContain(agents.join(""));
});

test("starts a worker once its dependencies are ready or done, and never in a cycle", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.outcomes.set("db", "starting").set("migrate", "starting");
  world.worker({ name: "web", dependsOn: ["db", "migrate"] });
  world.worker({ name: "db" });
  world.worker({ name: "migrate", kind: "job", dependsOn: ["db"] });
  world.worker({ name: "x", dependsOn: ["y"] });
  world.worker({ name: "y", dependsOn: ["x"] });
  world.worker({ name: "z", dependsOn: ["nobody"] });
  world.settle();
  expect(world.placed).toEqual(["db/0@a:1"]);
  expect(world.explain("web")).toContain("it depends on db, which is not ready yet");
  expect(world.explain("x")).toContain("x needs y needs x, which is a dependency cycle");
  expect(world.explain("z")).toContain("nobody, which does not exist");
  world.outcomes.set("db", "ready");
  world.settle();
  expect(world.placed).toEqual(["db/0@a:1", "migrate/0@a:1"]);
  world.outcomes.set("migrate", "done");
  world.settle();
  expect(world.placed).toEqual(["db/0@a:1", "web/0@a:1"]);
});

test("a job runs once for each generation, and the results of the last ten runs are kept", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.outcomes.set("job", "done").set("job/3", "crashed");
  for (let run = 1; run <= 15; run++) {
    world.worker({ name: "job", kind: "job", count: 2 });
    world.settle();
    expect(world.placed).toEqual([]);
    if (run === 3)
      expect(world.explain("job")).toContain("job/1 has failed; `portal worker restart");
  }
  const results = world.store.read(["scheduler/results/"]).entries;
  expect(results).toHaveLength(12);
  expect(results.at(-1)?.key).toBe(keys.result("job", "1", 15));
});

test("ignores a worker whose record cannot be parsed", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.worker({ name: "demo" });
  world.settle();
  world.put(keys.worker("demo"), { ...world.record("demo"), spec: { future: true } });
  expect(world.step()).toBe(false);
  expect(world.explain("demo")).toContain("from a newer version");
});

test("unrelated keys and oversized workers do not affect other workers", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.worker({ name: "demo" });
  world.settle();
  const note = `${keys.worker("demo")}/note`;
  world.put(note, "ask anna");
  world.settle();
  world.store.commit([], [{ delete: note }]);
  world.put(keys.worker(".."), world.record("demo"));
  world.put(keys.worker("copy"), world.record("demo"));
  // The first worker's order exceeds a transaction, and the second worker's orders together exceed
  // the limit.
  world.worker({ name: "huge", run: { command: Array(10).fill("a".repeat(100_000)) } });
  world.worker({ name: "many", count: 10_000, environment: { A: "a".repeat(10_000) } });
  world.worker({ name: "later" });
  world.settle();
  expect(world.placed).toEqual(["demo/0@a:1", "later/0@a:1"]);
  expect(world.explain("many")).toContain("too large");
});

test("stops and replaces a corrupted order", () => {
  const world = new PlanWorld();
  world.agent("a");
  world.worker({ name: "demo" });
  world.settle();
  world.put(keys.order("a", "demo", "0"), "oops");
  world.settle();
  expect(world.placed).toEqual(["demo/0@a:1"]);
});
