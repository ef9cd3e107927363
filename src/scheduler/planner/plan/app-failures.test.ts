// Checks what the planner undoes, keeps and retries when a change of an app fails.

import { expect, test } from "vitest";
import { stopWorker } from "../../shared/changes/worker-changes.ts";
import { AppWorld, mailer } from "../testing/app-world.ts";

const secretsOf = (version: number) => ({ secrets: { KEY: `secrets/shop/KEY@${version}` } });

function worldWith(settings: AppWorld["settings"] = {}): AppWorld {
  const world = new AppWorld();
  world.agent("a");
  Object.assign(world.settings, settings);
  return world;
}

test("a late crash does not restore a secret whose change has succeeded", async () => {
  const world = worldWith({ update: { rollBackWindowMs: 600_000 } });
  await world.deploy(1, secretsOf(1));
  await world.deploy(1, secretsOf(2));
  world.report("shop.mailer", "0", { restarts: 2, exitCode: 1 });
  world.run();
  expect(world.record("shop.mailer")?.spec).toMatchObject(secretsOf(2));
  expect(world.deployment).toMatchObject({ generation: 2, state: "succeeded" });
});

test("a secret that fails at once is restored, and the hint names `portal secrets`", async () => {
  const world = worldWith();
  await world.deploy(1, secretsOf(1));
  world.outcomes.set("shop/2", "restarting");
  await world.deploy(1, secretsOf(2));
  expect(world.record("shop")?.spec).toMatchObject(secretsOf(1));
  expect(JSON.stringify(world.view("shop"))).toContain("portal secrets set --app shop KEY");
});

test("a deploy says how long the instances of a process must stay ready", async () => {
  const world = worldWith({ processes: { mailer: { ...mailer, update: { healthyMs: 90_000 } } } });
  await world.deploy(1);
  expect(world.explain("shop")).toContain(
    "Waiting for shop.mailer: its new instances must stay ready for 90 s.",
  );
});

test("a first deploy whose build fails is not built again until the worker changes", async () => {
  const world = worldWith({ buildCommand: "make" });
  world.outcomes.set("shop", "starting");
  await world.deploy(1);
  const failBuild = () => {
    world.report("shop", "0", { phase: "failed", message: "the build command failed: code 1" });
    world.run(8, 60_000);
  };
  failBuild();
  expect([world.placed, world.deployment?.state]).toEqual([[], "failed"]);
  expect(world.explain("shop")).toContain("deploy again to retry");
  for (const stopped of [true, false]) await stopWorker(world.author, "shop", stopped);
  world.run();
  expect(world.placed).toEqual(["shop/0@a:1"]);
  failBuild();
  world.outcomes.clear();
  expect(world.outcome(await world.deploy(2))).toBe("succeeded");
});

test("an app without a site has a rollback window, which ignores clean exits", async () => {
  const world = worldWith({ processes: {} });
  await world.deploy(1);
  await world.deploy(2);
  world.report("shop", "0", { restarts: 2, exitCode: 0 });
  expect(world.code).toBe("shop:2");
  world.report("shop", "0", { restarts: 3, exitCode: 1 });
  expect(world.code).toBe("shop:1");
});

test("a secret that is set during a failing release command does not repeat it", async () => {
  const world = worldWith({ releaseCommand: "migrate" });
  await world.deploy(1, secretsOf(1));
  await world.finishRelease();
  await world.deploy(2, secretsOf(1));
  await world.deploy(2, secretsOf(2));
  await world.finishRelease(false);
  expect(world.placed).toEqual(["shop.mailer/0@a:2", "shop/0@a:4"]);
  expect(world.deployment?.state).toBe("rolled-back");
  expect(world.record("shop")?.spec).toMatchObject(secretsOf(2));
  await world.deploy(2, secretsOf(2));
  expect(world.placed).toContain("shop/release@a:5");
});

test("a secret that is set after a release command has failed retries it", async () => {
  const world = worldWith({ releaseCommand: "migrate" });
  await world.deploy(1, secretsOf(1));
  await world.finishRelease(false);
  await world.deploy(1, secretsOf(2));
  expect(world.placed).toEqual(["shop/release@a:2"]);
});
