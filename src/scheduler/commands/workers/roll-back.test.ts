import { expect, test } from "vitest";
import { PlanWorld, type TestSpec } from "../../planner/testing/plan-world.ts";
import { replaceWorker, restartWorker } from "../../shared/changes/worker-changes.ts";
import { readWorkerHistory } from "../../shared/changes/worker-history.ts";
import { keys } from "../../shared/model/keys.ts";
import { markKeyOf } from "../../shared/model/token-marks.ts";
import { agentFeatures, type WorkerSpec } from "../../shared/model/worker-spec.ts";
import { editWorker, latestDeploy, rollBackWorker } from "./roll-back.ts";

const code = (digit: number) => ({
  artifact: { sha256: String(digit).repeat(64), url: "https://example.com/app.tgz" },
});

/** Returns a world in which the first code runs. `change` replaces fields of the current settings. */
function open(first: Partial<TestSpec> = {}) {
  const world = new PlanWorld();
  world.agent("a");
  const spec = () => world.record("web")?.spec as WorkerSpec;
  const change = (
    fields: Partial<TestSpec>,
    outcome: "ready" | "failed" | "starting" = "ready",
  ) => {
    world.outcomes.set(`web/${(world.record("web")?.generation ?? 0) + 1}`, outcome);
    world.worker({ ...spec(), name: "web", ...fields });
    world.run();
  };
  const rollBack = async (generation?: number) => {
    await rollBackWorker(world.author, "web", generation);
    world.run();
    return spec();
  };
  const wanted = async () =>
    latestDeploy((await readWorkerHistory(world.author.store, "web")).revisions, spec()).spec;
  change({ ...code(1), update: { healthyMs: 0 }, ...first });
  return { world, spec, change, rollBack, wanted };
}

test("a rollback restarts the previous code with the current secrets", async () => {
  const { world, change, rollBack } = open({
    secrets: { KEY: "leaked", GONE: "revoked" },
    environment: { PLAIN: "visible" },
  });
  change({ ...code(2), secrets: { KEY: "leaked", PLAIN: "hidden" }, environment: {} });
  change({ secrets: { KEY: "fresh", PLAIN: "hidden" } });
  const { artifact, secrets, environment } = await rollBack();
  expect({ artifact }).toEqual(code(1));
  expect([secrets, environment]).toEqual([{ KEY: "fresh", PLAIN: "hidden" }, {}]);
  expect(world.placed).toEqual(["web/0@a:4"]);
});

test("a rollback undoes the settings of the deploy, and keeps later ones that are not about its code", async () => {
  const { change, rollBack } = open({ environment: { VERSION: "1" } });
  change({ ...code(2), environment: { VERSION: "2" } });
  change({ environment: { VERSION: "2", LOG: "debug" }, run: { shell: "new" } });
  expect(await rollBack()).toMatchObject({
    environment: { VERSION: "1", LOG: "debug" },
    run: { command: ["run"] },
  });
});

test("a rollback restores the dump command of the earlier code, and never ends the dumps", async () => {
  const { change, rollBack } = open();
  change({ ...code(2), dumpCommand: "./old" });
  change({ ...code(3), dumpCommand: "./new" });
  expect(await rollBack()).toMatchObject({ ...code(2), dumpCommand: "./old" });
  expect(await rollBack()).toMatchObject({ ...code(1), dumpCommand: "./old" });
});

test("a token's dump command stays isolated after a rollback to an operator's code", async () => {
  const { world, change, rollBack } = open();
  world.agent("b", { features: [...agentFeatures, "isolation"] });
  const ofToken = { isolated: true, dumpCommand: "./dump" };
  world.put(markKeyOf("web"), {});
  change({ ...code(2), ...ofToken });
  await rollBack();
  expect(world.json(keys.order("b", "web", "0"))).toMatchObject({
    spec: { ...code(1), ...ofToken },
  });
});

test("a rollback undoes a token's deploy that no agent can isolate", async () => {
  const { spec, change, rollBack } = open();
  const before = spec();
  change({ ...code(2), isolated: true, dumpCommand: "./dump" });
  expect(await rollBack()).toEqual(before);
});

test("repeated rollbacks go further back, and skip code that never succeeded", async () => {
  const { change, rollBack } = open();
  change(code(2));
  change(code(3), "failed");
  change(code(4), "starting");
  change(code(5));
  expect(await rollBack()).toMatchObject(code(2));
  expect(await rollBack()).toMatchObject(code(1));
  await expect(rollBack()).rejects.toThrow("no earlier code");
});

const unsuccessful = {
  secret: { secrets: { KEY: "typo" } },
  variable: { environment: { A: "typo" } },
  deploy: { ...code(3), secrets: { KEY: "typo" } },
};

test.each(
  Object.entries(unsuccessful).flatMap(([what, fields]) => [
    [what, "starting", fields] as const,
    [what, "failed", fields] as const,
  ]),
)("a rollback undoes only a %s that is %s", async (_what, outcome, fields) => {
  const update = { healthyMs: 0, order: "start-first", rollBack: false } as const;
  const { world, spec, change, rollBack } = open({ update, secrets: { KEY: "good" } });
  change(code(2));
  const [running, placed] = [spec(), world.placed];
  change(fields, outcome);
  expect(await rollBack()).toEqual(running);
  expect(world.placed).toEqual(placed);
});

test("a rollback of an unfinished deploy keeps a secret that was replaced after it", async () => {
  const { change, rollBack } = open({ secrets: { KEY: "leaked" } });
  change(code(2), "starting");
  change({ secrets: { KEY: "fresh" } }, "starting");
  expect(await rollBack()).toMatchObject({ ...code(1), secrets: { KEY: "fresh" } });
});

test("an automatic rollback names the secret that it restores", () => {
  const { world, change } = open({ secrets: { KEY: "leaked" } });
  change({ secrets: { KEY: "fresh" } }, "failed");
  expect(world.events.join()).toContain("the rollback reverts secrets.KEY");
});

test("a worker warns about a restored secret until that secret changes", async () => {
  const { world, spec, change } = open({ secrets: { KEY: "leaked", OTHER: "same" } });
  const warning = expect.stringMatching(/secrets KEY\. .*worker set web --secret-file/);
  change({ ...code(2), secrets: { KEY: "fresh", OTHER: "same" } }, "failed");
  expect(world.view("web")).toMatchObject({ status: "running", warning });
  await restartWorker(world.author, "web");
  world.run();
  expect(world.view("web")?.problems).toEqual([warning]);
  world.outcomes.set("web/5", "failed");
  await replaceWorker(world.author, { ...spec(), environment: { A: "1" } });
  world.run();
  expect(world.view("web")).toMatchObject({ generation: 6, warning });
  await replaceWorker(world.author, { ...spec(), secrets: { KEY: "fresh" } });
  world.run();
  expect(world.view("web")?.problems).toEqual([]);
});

test("setting a running value overrides a failed deploy, and restarts nothing", async () => {
  const { world, change, wanted } = open({ secrets: { KEY: "good" }, environment: { A: "1" } });
  change(
    { ...code(2), keep: ["data"], secrets: { KEY: "typo", A: "a" }, environment: {} },
    "failed",
  );
  const { placed } = world;
  const set = (fields: string[], others = {}) =>
    editWorker(world.author, "web", (spec) => ({ spec: { ...spec, ...others }, fields }));
  expect((await set(["secrets.KEY"])).isNew).toBe(true);
  expect((await set(["secrets.KEY"])).isNew).toBe(false);
  world.run();
  expect(world.placed).toEqual(placed);
  expect(world.view("web")).toMatchObject({ status: "running", problems: [] });
  await set(["environment.A", "priority"], { priority: 7 });
  const { keep, secrets, environment, priority } = await wanted();
  expect([keep, secrets, environment, priority]).toEqual([
    ["data"],
    { KEY: "good" },
    { A: "1" },
    7,
  ]);
});

test("the settings of a failed deploy yield to later changes, unless those fail too", async () => {
  const { change, wanted, spec } = open({ environment: { OLD: "1" } });
  const secrets = { A: "a", B: "b" };
  change({ ...code(2), keep: ["data"], secrets, environment: {} }, "failed");
  expect(spec().secrets).toEqual({});
  change({ environment: { OLD: "1", A: "plain" } });
  change({ keep: ["wrong"] }, "failed");
  expect(await wanted()).toEqual({
    ...spec(),
    ...code(2),
    keep: ["data"],
    secrets: { B: "b" },
    environment: { A: "plain" },
  });
});

test("a change that fails on top of an unfinished deploy does not lose that deploy", async () => {
  const { change, wanted, spec } = open();
  change({ ...code(2), keep: ["data"] }, "starting");
  change({ secrets: { KEY: "fresh" } }, "failed");
  expect(spec()).toMatchObject(code(1));
  expect(await wanted()).toMatchObject({ keep: ["data"], secrets: { KEY: "fresh" } });
});
