import { expect, test } from "vitest";
import { PlanWorld, specOf, type TestSpec } from "../../planner/testing/plan-world.ts";
import { applyWorkers } from "../changes/apply-workers.ts";
import { createWorker } from "../changes/worker-changes.ts";
import { cutOffPolicy } from "./cut-off-policy.ts";
import { processSpecs } from "./processes.ts";
import { needsGeneration } from "./spec-changes.ts";

const web: TestSpec = { name: "web", expose: { port: 80 }, update: { order: "start-first" } };

test.each<[Partial<TestSpec>, string]>([
  [{}, "serve-on"],
  [{ keep: ["data"] }, "serve-on"],
  [{ keep: ["data"], whenCutOff: "stop" }, "pinned"],
  [{ whenCutOff: "stop" }, "stop"],
  [{ whenCutOff: "run-on" }, "run-on"],
  [{ update: { order: "stop-first" } }, "stop"],
  [{ update: { order: "stop-first" }, keep: ["data"] }, "pinned"],
  [{ update: { order: "stop-first" }, keep: ["data"], site: {} }, "serve-on"],
  [{ expose: undefined }, "stop"],
  [{ kind: "job" }, "stop"],
  [{ schedule: { cron: "* * * * *" } }, "stop"],
])("a web process with %o has the policy %s", (fields, policy) => {
  expect(cutOffPolicy(specOf({ ...web, ...fields }))).toBe(policy);
});

test("each process of an app has its own policy", () => {
  const run = { command: ["run"] };
  const processes = { queue: { run }, api: { run, expose: { port: 81 } } };
  const specs = processSpecs(specOf({ ...web, whenCutOff: "run-on", processes }));
  expect(specs.map(cutOffPolicy)).toEqual(["stop", "serve-on"]);
});

test("writing `stop` restarts only a worker whose default differs", () => {
  const restarts = (it: TestSpec) =>
    needsGeneration(specOf({ ...it, whenCutOff: "stop" }), specOf(it));
  expect([web, { name: "queue" }].map(restarts)).toEqual([true, false]);
});

test("the file of a worker from 0.4.0 is unchanged, and gets the default with its next change", async () => {
  const world = new PlanWorld();
  const job: TestSpec = { name: "migrate", kind: "job" };
  const site = { ...web, dependsOn: ["migrate"] };
  for (const it of [job, site]) world.worker({ ...it, whenCutOff: "stop" });
  const apply = (it: TestSpec) =>
    applyWorkers(world.author, [{ spec: specOf(it) }, { spec: specOf(job), isReleaseJob: true }]);
  expect(await createWorker(world.author, specOf(site))).toMatchObject({ isNew: false });
  expect(await apply(site)).toMatchObject([{ isNew: false }, { isNew: false }]);
  await apply({ ...site, count: 2 });
  expect(world.record("web")).toMatchObject({ generation: 1, spec: { whenCutOff: "stop" } });
  await apply({ ...site, environment: { A: "1" } });
  expect(world.record("web")?.spec).not.toHaveProperty("whenCutOff");
});
