import fc from "fast-check";
import { expect, test } from "vitest";
import { byLength } from "../../../test/support/length.ts";
import { applyWorkers } from "../control/apply-workers.ts";
import { restartWorker, rollBackWorker } from "../control/worker-changes.ts";
import { keys } from "../model/keys.ts";
import { PlanWorld, specOf, type TestSpec } from "./testing/plan-world.ts";

const release = { name: "release", kind: "job" } as const;
const web = { name: "web", count: 2, dependsOn: ["release"] };
const hourMs = 3_600_000;

function open(...specs: TestSpec[]) {
  const world = new PlanWorld();
  world.agent("a");
  world.agent("b");
  for (const spec of specs) {
    if (spec.kind === "job") world.fates.set(spec.name, "done");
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
    world.fates.set("release/2", "starting");
    world.worker(release);
    world.worker(spec);
    world.run(2, hourMs);
    expect(world.view("web")).toMatchObject({ status: "updating", ready: 2, generation: 2 });
    world.fates.set("release/2", "crashed");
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

test("a blocked generation does not start in place of a lost or drained instance, and can be rolled back", async () => {
  const world = open(release, web);
  world.fates.set("release/2", "crashed");
  world.worker(release);
  world.worker({ ...web, count: 3, priority: 1 });
  world.agent("c");
  world.loseAgent("a");
  world.put(keys.drain("b"), { since: 0, by: "test" });
  world.run(2);
  expect(generations(world, "web")).toEqual([1]);
  await rollBackWorker(world.author, "web");
  world.run();
  expect(world.view("web")).toMatchObject({ status: "running", ready: 3, spec: { priority: 0 } });
});

test("an update pauses while a dependency is unmet", () => {
  const world = open(release, { ...web, count: 3 });
  world.worker({ ...web, count: 3 });
  world.settle();
  world.fates.set("release/2", "crashed");
  world.worker(release);
  world.run(2, hourMs);
  expect(generations(world, "web").sort()).toEqual([1, 1, 2]);
});

test("a running job is not replaced while its dependency is unmet", () => {
  const report = { name: "report", kind: "job", dependsOn: ["release"] } satisfies TestSpec;
  const world = open(release);
  world.worker(report);
  world.settle();
  world.fates.set("release/2", "crashed");
  world.worker(release);
  world.worker(report);
  world.run(1);
  expect(generations(world, "report")).toEqual([1]);
});

test("a schedule starts no run while its dependency is unmet, and then makes up one", () => {
  const schedule = { cron: "* * * * *", overlap: "allow" } as const;
  const world = open();
  world.fates.set("release", "crashed");
  world.worker(release);
  world.worker({ name: "tick", kind: "job", schedule, dependsOn: ["release"] });
  world.run(3, 60_000);
  expect(generations(world, "tick")).toEqual([]);
  expect(world.plan().lookAgainMs).toBeGreaterThan(world.nowMs + 1_000);
  world.fates.set("release", "done");
  world.worker(release);
  world.settle();
  expect(generations(world, "tick")).toEqual([1]);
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
  world.fates.set("api/2", "failed");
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
  world.fates.set("release/2", "crashed");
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
  world.fates.set("setup", "exited");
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
        world.fates.set("release/2", "crashed");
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
    { numRuns: byLength({ short: 10, full: 40 }) },
  );
});
