import { expect, test } from "vitest";
import { workerView } from "../../commands/view/worker-view.ts";
import { rollBackWorker } from "../../commands/workers/roll-back.ts";
import { keys } from "../../shared/model/keys.ts";
import type { WorkerRecord } from "../../shared/model/records.ts";
import { ClusterState } from "../state/cluster-state.ts";
import { PlanWorld, type ScriptedOutcome, type TestSpec } from "../testing/plan-world.ts";

const hourMs = 3_600_000;

function open(fate: ScriptedOutcome, spec: Partial<TestSpec> = {}) {
  const world = new PlanWorld();
  world.agent("a");
  world.outcomes.set("web", fate);
  world.worker({ name: "web", ...spec });
  const after = (ms: number) => {
    world.settle();
    world.pass(ms);
    world.settle();
    return workerView(world.cluster, "web", world.nowMs);
  };
  after(0);
  return { world, after };
}

test.each<[string, (record: WorkerRecord) => WorkerRecord]>([
  ["stopped", (record) => ({ ...record, stopped: true })],
  ["scaled to 0", (record) => ({ ...record, spec: { ...record.spec, count: 0 } })],
])(
  "the deployment of a worker that is %s pauses, and gets a new deadline when it resumes",
  (_, halt) => {
    const { world, after } = open("starting");
    const before = world.record("web") as WorkerRecord;
    world.change("web", halt);
    expect(after(hourMs)?.deployment?.state).toBe("stopped");
    world.change("web", () => before);
    expect(after(1_000)?.deployment?.state).toBe("rolling");
    expect(after(hourMs)?.deployment?.state).toBe("failed");
  },
);

test("waiting for another worker does not use up the deadline", () => {
  const { world, after } = open("starting", { dependsOn: ["database"] });
  after(hourMs);
  world.worker({ name: "database" });
  expect(after(1_000)).toMatchObject({
    deployment: { state: "rolling" },
    instances: [{ agent: "a" }],
  });
});

test("keeps a failed instance's last lines until its successor is ready", () => {
  const { world, after } = open("failed");
  expect(world.placed).toEqual([]);
  expect(after(0)?.lastWords).toEqual({ instance: "web/0", lines: ["words of 1"] });
  world.outcomes.clear();
  after(60_000);
  expect(after(60_000)?.lastWords).toBeUndefined();
});

test("keeps the failed generation's last lines after a rollback", () => {
  const { world, after } = open("ready");
  after(10_000);
  world.outcomes.set("web/2", "restarting");
  world.worker({ name: "web", priority: 1 });
  expect(after(10_000)).toMatchObject({
    deployment: { state: "rolled-back" },
    lastWords: { lines: ["words of 2"] },
  });
});

test("an on-failure service that exits with code 0 is done, and its deployment succeeds", () => {
  const { world, after } = open("starting", { restart: { policy: "on-failure" } });
  const key = keys.state("a", "web", "0");
  world.idle.add("a");
  world.put(key, { ...world.json<object>(key), phase: "stopping", isDone: true });
  expect(after(hourMs)).toMatchObject({ status: "done", deployment: { state: "succeeded" } });
});

const startFirst = { name: "web", count: 3, update: { order: "start-first" } } as const;

function serving() {
  const world = new PlanWorld();
  world.agent("a");
  world.worker(startFirst);
  world.run();
  return world;
}

test("rolls back after the first failure, even if the plan that saw it only stopped the instance", () => {
  const world = serving();
  world.outcomes.set("web/2", "failed");
  world.worker({ ...startFirst, priority: 1 });
  world.step();
  world.runAgents();
  // The planner dies after committing the stop.
  const stops = world.plan().actions.filter(({ event }) => event?.kind === "stop");
  expect(stops.map((action) => world.commitAction(action))).toEqual([true]);
  world.runAgents();
  world.outcomes.clear();
  world.step();
  world.step();
  expect(world.record("web")).toMatchObject({ generation: 3, sameAs: 1 });
});

test("starts a broken generation only once, and keeps the serving instances through repeated rollbacks", () => {
  const world = serving();
  const before = world.orders;
  world.events.length = 0;
  for (const generation of [2, 4, 6]) {
    world.outcomes.set(`web/${generation}`, "failed");
    world.worker({ ...startFirst, priority: generation });
    world.run();
    expect(world.view("web")).toMatchObject({
      status: "running",
      deployment: { state: "rolled-back", takesBack: generation },
    });
    expect(world.orders).toEqual(before);
  }
  expect(world.events.filter((event) => event.includes("is placed"))).toHaveLength(3);
});

test("a manual rollback to an earlier rollback keeps the instances that it had kept", async () => {
  const world = serving();
  const before = world.orders;
  for (const generation of [2, 4]) {
    world.outcomes.set(`web/${generation}`, "starting");
    world.worker({ ...startFirst, priority: generation });
    world.run();
    await rollBackWorker(world.author, "web");
    world.run();
    expect(world.orders).toEqual(before);
  }
});

test("a worker with an artifact is placed only on agents that support artifacts", () => {
  const world = new PlanWorld();
  world.agent("old", { features: undefined });
  world.worker({ name: "web", count: 2, artifact: { sha256: "a".repeat(64) } });
  world.settle();
  expect(world.explain("web")).toContain("the only agent needs a newer Portal for artifact");
  world.agent("new");
  world.settle();
  expect(world.placed).toEqual(["web/0@new:1", "web/1@new:1"]);
});

test("a worker that needs its standard input open avoids agents that would close it", () => {
  const world = new PlanWorld();
  world.agent("old", { features: undefined });
  world.worker({ name: "open", stdin: "open" });
  world.worker({ name: "empty", stdin: "empty" });
  world.settle();
  expect(world.placed).toEqual(["empty/0@old:1"]);
});

function reportListener(world: PlanWorld, agent: string, machine: string, code?: string): void {
  const error = code && { code, message: code };
  const addresses = [{ address: "127.0.0.1:80", error }];
  world.put(keys.listener("web", agent), { machine, addresses, revision: 0, busy: [] });
}

test("rolls back an update whose address no agent can open, without stopping an old instance", () => {
  const world = serving();
  const before = world.orders;
  world.worker({
    ...startFirst,
    update: { ...startFirst.update, healthyMs: 0 },
    expose: { port: 80 },
  });
  reportListener(world, "a", "here", "EADDRINUSE");
  world.run();
  expect(world.view("web")?.deployment).toMatchObject({
    state: "rolled-back",
    message: expect.stringContaining("agent a cannot listen on 127.0.0.1:80: the port is in use"),
  });
  expect(world.orders).toEqual(before);
});

test("an agent that cannot listen is on standby only if its machine has another listener", () => {
  const world = serving();
  reportListener(world, "a", "here");
  reportListener(world, "b", "here", "EADDRINUSE");
  world.worker({ ...startFirst, expose: { port: 80 } });
  world.run();
  expect(world.view("web")).toMatchObject({
    status: "running",
    addresses: [{ state: "listening" }, { state: "standby" }],
  });
  reportListener(world, "b", "there", "EADDRINUSE");
  expect(world.view("web")).toMatchObject({
    status: "degraded",
    problems: [expect.stringContaining("agent b cannot listen")],
  });
});

test("reports instances on a loopback address once another machine listens", () => {
  const world = serving();
  const key = keys.state("a", "web", "0");
  world.put(key, { ...world.json<object>(key), host: "127.0.0.1" });
  reportListener(world, "a", "here");
  expect(world.view("web")?.problems).toEqual([]);
  reportListener(world, "b", "there");
  expect(world.view("web")?.problems).toEqual([expect.stringContaining("--advertise-host")]);
});

test("a manual rollback after an automatic one skips the generation that failed", async () => {
  const world = serving();
  world.outcomes.set("web/3", "failed");
  for (const priority of [2, 3]) {
    world.worker({ ...startFirst, priority });
    world.run();
  }
  expect(world.record("web")).toMatchObject({ generation: 4, sameAs: 2 });
  expect((await rollBackWorker(world.author, "web")).record.sameAs).toBe(1);
});

test("blames a crash loop on the last exit, not on the first check of the next process", () => {
  const world = serving();
  world.outcomes.set("web/2", "starting");
  world.worker({ ...startFirst, priority: 1 });
  world.settle();
  const key = keys.state("a", "web", "3");
  world.put(key, { ...world.json<object>(key), pid: 7, restarts: 3, exitCode: 1 });
  world.step();
  expect(world.view("web")?.deployment?.message).toContain("exited with code 1, after 3 restarts");
});

test("rolls back a program that cannot be started as soon as it has been tried three more times", () => {
  const world = serving();
  world.outcomes.set("web/2", "starting");
  world.worker({ ...startFirst, priority: 1 });
  world.settle();
  const key = keys.state("a", "web", "3");
  const backoff = { phase: "backoff", message: "no file; restarting", backoffCause: "no file" };
  const state = { ...world.json<object>(key), ...backoff };
  const changeTo = (restarts: number) => {
    world.put(key, { ...state, restarts });
    return world.store.read([key]).entries.map((entry) => ({ type: "put" as const, entry }));
  };
  const cluster = new ClusterState();
  cluster.apply(changeTo(2), 0);
  expect(cluster.apply(changeTo(3), 0)).toBe(true);
  world.step();
  expect(world.view("web")?.deployment?.message).toContain("no file, after 3 restarts");
});

test("ignores a failure to listen on an address that the worker no longer has", () => {
  const world = serving();
  reportListener(world, "a", "here", "EADDRINUSE");
  expect(world.view("web")).toMatchObject({ status: "running", problems: [] });
});

test("does not advise stop-first for instances that cannot leave a drained agent", () => {
  const world = serving();
  world.put(keys.drain("a"), { since: 0, by: "test" });
  world.run();
  expect(world.explain("web")).toContain("drained");
  expect(world.explain("web")).not.toContain("stop-first");
});

test("explains why a job has failed", () => {
  const { world } = open("crashed", { kind: "job" });
  const key = keys.result("web", "0", 1);
  world.put(key, { ...world.json<object>(key), message: "exited with code 3" });
  expect(world.explain("web")).toContain("has failed: exited with code 3;");
});
