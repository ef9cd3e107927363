import { expect, test } from "vitest";
import type { WorkerSpec } from "../model/worker-spec.ts";
import { PlanWorld, type TestSpec } from "../planner/testing/plan-world.ts";
import { latestDeploy, rollBackWorker } from "./roll-back.ts";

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
  const wanted = async () => (await latestDeploy(world.author.store, spec())).spec;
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

test("a rollback abandons an update in progress, but not the replacement of a secret", async () => {
  const { world, change, rollBack } = open();
  change(code(2));
  change({ environment: { A: "1" } }, "starting");
  expect(await rollBack()).toMatchObject(code(2));
  change({ secrets: { KEY: "fresh" } }, "starting");
  expect(await rollBack()).toMatchObject({ ...code(1), secrets: { KEY: "fresh" } });
  expect(world.placed).toEqual(["web/0@a:6"]);
});

test("an automatic rollback names the secret that it restores", () => {
  const { world, change } = open({ secrets: { KEY: "leaked" } });
  change({ secrets: { KEY: "fresh" } }, "failed");
  expect(world.events.join()).toContain("the rollback reverts secrets.KEY");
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
