import fc from "fast-check";
import { expect, test } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import { rollBackWorker } from "../../commands/workers/roll-back.ts";
import { applyWorkers } from "../../shared/changes/apply-workers.ts";
import { restartWorker, stopWorker } from "../../shared/changes/worker-changes.ts";
import { keys } from "../../shared/model/keys.ts";
import { PlanWorld, specOf, type TestSpec } from "../testing/plan-world.ts";

const release = { name: "release", kind: "job" } as const;
const web = { name: "web", count: 2, dependsOn: ["release"] };
const hourMs = 3_600_000;

function open(...specs: TestSpec[]) {
  const world = new PlanWorld();
  world.agent("a");
  world.agent("b");
  for (const spec of specs) {
    if (spec.kind === "job") world.outcomes.set(spec.name, "done");
    world.worker(spec);
  }
  world.run(2);
  return world;
}

const generations = (world: PlanWorld, name: string) =>
  world.orders.filter(({ order }) => order.worker === name).map(({ order }) => order.generation);

test.each(["stop-first", "start-first"] as const)(
  "old instances serve until the new job has succeeded (%s)",
  async (order) => {
    const spec = { ...web, update: { order } };
    const world = open(release, spec);
    world.outcomes.set("release/2", "starting");
    world.worker(release);
    world.worker(spec);
    world.run(2, hourMs);
    expect(world.view("web")).toMatchObject({ status: "updating", ready: 2, generation: 2 });
    world.outcomes.set("release/2", "crashed");
    world.run(2, hourMs);
    expect(generations(world, "web")).toEqual([1, 1]);
    expect(world.view("web")).toMatchObject({
      status: "degraded",
      problems: ["Generation 2 is blocked: it depends on release, which has failed"],
    });
    await restartWorker(world.author, "release");
    world.run();
    expect(generations(world, "web")).toEqual([2, 2]);
    expect(world.view("web")).toMatchObject({
      status: "running",
      deployment: { state: "succeeded" },
    });
  },
);

/** Deploys a new generation of the service behind a release job that fails. */
function block(world: PlanWorld, spec: TestSpec): void {
  world.outcomes.set("release/2", "crashed");
  world.worker(release);
  world.worker({ ...spec, priority: 1 });
  world.settle();
}

function replaceAgents(world: PlanWorld): void {
  world.loseAgent("a");
  world.loseAgent("b");
  world.agent("c");
}

test.each(["stop-first", "start-first"] as const)(
  "the old generation replaces lost and drained instances while the update is blocked (%s)",
  async (order) => {
    const spec = { ...web, update: { order } };
    const world = open(release, spec);
    block(world, spec);
    replaceAgents(world);
    world.run(2);
    expect(world.placed).toEqual(["web/0@c:1", "web/1@c:1"]);
    world.agent("d");
    world.put(keys.drain("c"), { since: 0, by: "test" });
    world.run(4);
    expect(world.orders).toMatchObject(
      Array(2).fill({ agent: "d", order: { generation: 1, spec: { priority: 0 } } }),
    );
    await restartWorker(world.author, "release");
    world.run(4);
    expect(generations(world, "web")).toEqual([2, 2]);
  },
);

test("the old generation is kept through further blocked updates, even if it never became healthy", () => {
  const world = open(release);
  world.worker(web);
  world.settle();
  block(world, web);
  replaceAgents(world);
  world.worker({ ...web, count: 3 });
  world.settle();
  expect(generations(world, "web")).toEqual([1, 1, 1]);
});

test("an old instance that its agent gives up is replaced after a delay, unless its restart policy forbids that", () => {
  const once = { ...web, name: "once", restart: { policy: "never" } } satisfies TestSpec;
  const world = open(release, web, once);
  block(world, web);
  world.worker(once);
  world.outcomes.set("web/1/0", "failed").set("once/1/0", "failed");
  world.settle();
  world.outcomes.clear();
  expect(generations(world, "web")).toEqual([1]);
  replaceAgents(world);
  world.run(3);
  expect(world.placed).toEqual(["once/1@c:1", "web/0@c:1", "web/1@c:1"]);
});

test.each(["blocked", "unchanged"])(
  "a service that was stopped does not start behind a failed job (%s)",
  async (state) => {
    const world = open(release, web);
    await stopWorker(world.author, "web", true);
    world.settle();
    world.outcomes.set("release/2", "crashed");
    world.worker(release);
    if (state === "blocked") world.worker(web, { stopped: true });
    await stopWorker(world.author, "web", false);
    world.run(2);
    expect(world.placed).toEqual([]);
  },
);

test("services that lose all instances behind a failed job return in the order of their dependencies", () => {
  const world = open(release, web, { name: "front", dependsOn: ["web"] });
  block(world, web);
  replaceAgents(world);
  world.outcomes.set("web", "starting");
  world.run(2);
  expect(world.placed).toEqual(["web/0@c:1", "web/1@c:1"]);
  world.outcomes.delete("web");
  world.settle();
  expect(generations(world, "front")).toEqual([1]);
});

test("services that came to depend on each other return after losing all instances", () => {
  const world = open({ name: "api" }, { name: "web", dependsOn: ["api"] });
  world.worker({ name: "api", dependsOn: ["web"] });
  world.run(2);
  replaceAgents(world);
  world.settle();
  expect(world.placed).toEqual(["api/0@c:2", "web/0@c:1"]);
});

test("a service deployed by an earlier planner returns although a job has failed since", () => {
  const world = open(release, web);
  const key = keys.deployment("web");
  world.put(key, { ...world.json<object>(key), serving: undefined, dependencies: undefined });
  world.outcomes.set("release/2", "crashed");
  world.worker(release);
  world.loseAgent("a");
  world.loseAgent("b");
  world.store.commit(
    [],
    world.orders.flatMap(({ agent, order: { worker, slot } }) => [
      { delete: keys.order(agent, worker, slot) },
      { delete: keys.claim(worker, slot) },
    ]),
  );
  world.agent("c");
  world.settle();
  expect(generations(world, "web")).toEqual([1, 1]);
});

test("a paused update can be rolled back while its dependency has failed", async () => {
  const spec = { ...web, update: { order: "start-first" } } satisfies TestSpec;
  const world = open(release, spec);
  world.outcomes.set("web/2", "starting");
  world.worker({ ...spec, priority: 1 });
  world.settle();
  world.outcomes.set("release/2", "crashed");
  world.worker(release);
  world.run(2);
  expect(generations(world, "web")).toEqual([1, 1, 2]);
  await rollBackWorker(world.author, "web");
  world.run(2);
  expect(generations(world, "web")).toEqual([1, 1]);
  replaceAgents(world);
  world.run(2);
  expect(world.view("web")).toMatchObject({ status: "running", ready: 2, spec: { priority: 0 } });
});

test("an update pauses while a dependency is unmet", () => {
  const world = open(release, { ...web, count: 3 });
  world.worker({ ...web, count: 3 });
  world.settle();
  world.outcomes.set("release/2", "crashed");
  world.worker(release);
  world.run(2, hourMs);
  expect(generations(world, "web").sort()).toEqual([1, 1, 2]);
});

test("a running job is not replaced while its dependency is unmet", () => {
  const report = { name: "report", kind: "job", dependsOn: ["release"] } satisfies TestSpec;
  const world = open(release);
  world.worker(report);
  world.settle();
  world.outcomes.set("release/2", "crashed");
  world.worker(release);
  world.worker(report);
  world.run(1);
  expect(generations(world, "report")).toEqual([1]);
});

test("a schedule starts no run while its dependency is unmet, and then makes up one", () => {
  const schedule = { cron: "* * * * *", overlap: "allow" } as const;
  const world = open();
  world.outcomes.set("release", "crashed");
  world.worker(release);
  world.worker({ name: "tick", kind: "job", schedule, dependsOn: ["release"] });
  world.run(3, 60_000);
  expect(generations(world, "tick")).toEqual([]);
  expect(world.view("tick")?.status).toBe("degraded");
  expect(world.plan().replanAtMs).toBeGreaterThan(world.nowMs + 1_000);
  world.outcomes.set("release", "done");
  world.worker(release);
  world.settle();
  expect(generations(world, "tick")).toEqual([1]);
});

test("a schedule that has run continues after its setup job is deleted", () => {
  const schedule = { cron: "* * * * *" };
  const tick = { name: "tick", kind: "job", schedule, dependsOn: ["release"] } satisfies TestSpec;
  const world = open(release, tick);
  world.run(1, 60_000);
  world.store.commit([], [{ delete: keys.worker("release") }]);
  world.run(2, 60_000);
  expect(world.view("tick")?.runs).toHaveLength(3);
  world.worker(tick);
  world.run(2, 60_000);
  expect(world.view("tick")).toMatchObject({ status: "degraded", runs: { length: 3 } });
  expect(world.explain("tick")).toContain("it depends on release, which does not exist");
});

test("a run of a schedule's earlier generation does not count", () => {
  const tick = { name: "tick", kind: "job", schedule: { cron: "* * * * *" } } as const;
  const world = open(tick, { ...web, dependsOn: ["tick"] });
  world.run(2, 60_000);
  world.worker(tick);
  world.worker({ ...web, dependsOn: ["tick"] });
  world.settle();
  expect(generations(world, "web")).toEqual([1, 1]);
  world.run(2, 60_000);
  expect(generations(world, "web")).toEqual([2, 2]);
});

test("an update stays blocked when its dependency's update is rolled back", async () => {
  const spec = { ...web, dependsOn: ["api"] };
  const world = open({ name: "api" }, spec);
  world.worker({ name: "api", priority: 1 });
  world.worker(spec);
  // The new api is ready for a moment before it fails.
  world.run(1, 1_000);
  world.outcomes.set("api/2", "failed");
  world.run();
  expect(world.view("api")?.deployment?.state).toBe("rolled-back");
  expect(generations(world, "web")).toEqual([1, 1]);
  expect(world.explain("web")).toContain("api, whose update was rolled back");
  await restartWorker(world.author, "web");
  world.run();
  expect(generations(world, "web")).toEqual([3, 3]);
});

test("rolling back the failed job does not release the update that waits for it", async () => {
  const world = open(release, web);
  world.outcomes.set("release/2", "crashed");
  world.worker({ ...release, priority: 1 });
  world.worker(web);
  world.settle();
  await rollBackWorker(world.author, "release");
  world.run(2);
  expect(world.view("release")?.status).toBe("done");
  expect(generations(world, "web")).toEqual([1, 1]);
});

test("a service that has finished cleanly counts as met, and a deleted indirect dependency is ignored", () => {
  const setup = {
    name: "setup",
    dependsOn: ["release"],
    restart: { policy: "never" },
  } satisfies TestSpec;
  const world = open(release, setup);
  world.outcomes.set("setup", "exited");
  world.store.commit([], [{ delete: keys.worker("release") }]);
  world.settle();
  world.worker({ ...web, dependsOn: ["setup"] });
  world.settle();
  expect(generations(world, "web")).toEqual([1, 1]);
});

test("no new generation starts behind a failed job, in any file order and at any point of the deploy", async () => {
  const link = fc.record({
    kind: fc.constantFrom("service", "job"),
    order: fc.constantFrom("stop-first", "start-first"),
    isInFile: fc.boolean(),
    position: fc.nat(9),
  });
  await fc.assert(
    fc.asyncProperty(
      fc.array(link, { minLength: 1, maxLength: 3 }),
      fc.nat(9),
      async (links, position) => {
        // Each worker depends on the one before it, and the first one on the release job.
        const chain = links.map(({ kind, order, ...others }, index) => {
          const dependsOn = [index === 0 ? "release" : `w${index - 1}`];
          return { ...others, spec: { name: `w${index}`, kind, dependsOn, update: { order } } };
        });
        const world = open(release, ...chain.map(({ spec }) => spec));
        const file = [{ spec: release, position, isInFile: true }, ...chain]
          .filter(({ isInFile }) => isInFile)
          .sort((a, b) => a.position - b.position)
          .map(({ spec }) => ({ spec: specOf({ ...spec, priority: 1 }) }));
        world.outcomes.set("release/2", "crashed");
        const before = world.events.length;
        const { author } = world;
        const { commit } = author.store;
        author.store.commit = async (conditions, changes) => {
          const result = await commit(conditions, changes);
          world.settle();
          return result;
        };
        await applyWorkers(author, file);
        world.run(2);
        const started = () => world.events.slice(before).filter((event) => /^w\d\//.test(event));
        expect(started()).toEqual([]);
        await restartWorker(world.author, "release");
        world.run(4);
        for (const { spec } of chain) {
          expect(world.view(spec.name)?.status).toBe(spec.kind === "job" ? "done" : "running");
        }
      },
    ),
    { numRuns: scaled(40) },
  );
});
