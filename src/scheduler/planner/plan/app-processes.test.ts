// Deploys apps as the commands do, and checks what the planner makes of them.

import { describe, expect, test } from "vitest";
import { rollBackWorker } from "../../commands/workers/roll-back.ts";
import { runSchedule } from "../../commands/workers/run-schedule.ts";
import { restartWorker, scaleWorker, stopWorker } from "../../shared/changes/worker-changes.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { agentFeatures } from "../../shared/model/worker-spec.ts";
import { AppWorld, codeOf, deployed, mailer, nightly, run } from "../testing/app-world.ts";

const allOn = (code: number) => `shop:${code} shop.mailer:${code} shop.nightly:${code}`;

test("only the sites of an app are compressed by default", async () => {
  const api = { run, site: { domains: ["api.test"] } };
  const raw = { run, site: { domains: ["raw.test"], compress: false } };
  const world = new AppWorld();
  world.agent("a");
  await world.apply({ name: "plain", site: { domains: ["plain.test"] } });
  await world.deploy(1, { site: { domains: ["shop.test"] }, processes: {} });
  const compress = (name: string) =>
    world.orders.find(({ order }) => order.worker === name)?.order.spec.site?.compress;
  expect([compress("plain"), compress("shop")]).toEqual([undefined, true]);
  for (const name of ["shop", "shop.api", "shop.raw"]) {
    const address = `https://${name.replace("shop.", "")}.test`;
    world.put(keys.listener(name, "a"), {
      machine: "a",
      addresses: [{ address }],
      revision: 0,
      busy: [],
    });
  }
  await world.deploy(2, { site: { domains: ["shop.test"] }, processes: { api, raw } });
  expect([compress("shop.api"), compress("shop.raw")]).toEqual([true, false]);
});

test("static files need an agent with Caddy, and no agent of an earlier release", async () => {
  const world = new AppWorld();
  const site = { domains: ["shop.test"], static: { "/static": "out" } };
  world.agent("a");
  await world.deploy(1, { site, processes: undefined });
  expect(world.explain("shop")).toContain("needs Caddy for static files");
  world.agent("b", { features: [...agentFeatures, "caddy"] });
  world.run();
  expect(world.placed).toEqual(["shop/0@b:1"]);
  world.agent("old", { version: "0.3.0", features: ["site"] });
  const deploy = world.deploy(2, { site, processes: undefined });
  await expect(deploy).rejects.toThrow("0.3.0, which does not support these `site` settings");
});

test("a response timeout is refused while an agent of 0.4.0 is registered", async () => {
  const world = new AppWorld();
  world.agent("old", { version: "0.4.0", features: ["site", "partOf"] });
  const api = { run, site: { domains: ["api.test"], responseTimeoutMs: 5_000 } };
  const deploy = world.deploy(1, { processes: { api } });
  await expect(deploy).rejects.toThrow("0.4.0, which does not support `responseTimeoutMs`");
});

describe("a deploy", () => {
  test("runs the release command, then updates the main worker, and then the processes", async () => {
    const world = await deployed({ releaseCommand: "migrate" });
    world.outcomes.set("shop/2", "starting").set("shop.mailer/2", "starting");
    const change = await world.deploy(2);
    await world.finishRelease();
    expect(world.code).toBe("shop:2 shop.mailer:1 shop.nightly:1");
    expect(world.explain("shop.nightly")).toContain("once shop runs generation 2");
    world.outcomes.delete("shop/2");
    world.run();
    expect([world.code, world.outcome(change)]).toEqual([allOn(2), "pending"]);
    expect(world.explain("shop")).toBe(
      "Waiting for shop.mailer: shop.mailer/0 on agent a: it is starting.",
    );
    world.outcomes.clear();
    world.run();
    expect(world.outcome(change)).toBe("succeeded");
    expect(JSON.stringify(world.orders)).not.toContain("processes");
  });

  test("leaves the processes alone if the release command fails", async () => {
    const world = await deployed({ releaseCommand: "migrate" });
    await world.deploy(2);
    await world.finishRelease(false);
    expect(world.deployment?.state).toBe("rolled-back");
    expect(world.placed).toEqual(["shop.mailer/0@a:1", "shop/0@a:1"]);
  });

  test("is rolled back as a whole if a process fails, with one alert and its last words", async () => {
    const world = await deployed({ processes: { mailer: { run, count: 2 }, nightly } });
    world.alertsSince = 0;
    world.outcomes.set("shop.mailer/2", "restarting");
    const change = await world.deploy(2);
    expect([world.code, world.outcome(change)]).toEqual([allOn(1), "rolled-back"]);
    expect(world.deployment).toMatchObject({
      state: "rolled-back",
      message: expect.stringContaining("shop.mailer failed: shop.mailer/1 on agent a"),
      lastWords: { instance: "shop.mailer/1", lines: ["words of 2"] },
    });
    // The instance that the failed update never reached keeps running.
    expect(world.placed).toEqual(["shop.mailer/0@a:1", "shop.mailer/1@a:3", "shop/0@a:3"]);
    expect(world.keysUnder(prefixes.alerts)).toEqual([expect.stringContaining("rolled-back-shop")]);
  });

  test("deletes a removed process only once the others have succeeded", async () => {
    const world = await deployed();
    world.outcomes.set("shop.mailer/2", "starting");
    await world.deploy(2, { processes: { mailer } });
    expect(world.record("shop.nightly")).toBeDefined();
    world.outcomes.clear();
    world.run();
    expect(world.code).toBe("shop:2 shop.mailer:2");
    expect(world.keysUnder(prefixes.all).join()).not.toContain("nightly");
  });

  test("that is rolled back takes away the process that it has added", async () => {
    const world = await deployed();
    world.outcomes.set("shop.extra", "restarting");
    await world.deploy(2, { processes: { mailer, nightly, extra: mailer } });
    expect([world.code, world.deployment?.state]).toEqual([allOn(1), "rolled-back"]);
    expect(world.keysUnder(prefixes.all).join()).not.toContain("extra");
  });

  test.each([
    ["service", mailer],
    ["schedule", nightly],
    ["job", { run, kind: "job" as const }],
  ])("is rolled back if a %s cannot be placed", async (_, process) => {
    const world = await deployed();
    const extra = { ...process, placement: { labels: { gpu: "yes" } } };
    await world.deploy(2, { processes: { mailer, nightly, extra } });
    expect(world.explain("shop")).toMatch(/Waiting for shop.extra: .*not labelled gpu=yes/);
    world.run(8, 60_000);
    expect(world.code).toBe(allOn(1));
    expect(world.deployment?.message).toContain("not labelled gpu=yes");
  });

  test("waits for a job, and is rolled back without running the old job again", async () => {
    const world = new AppWorld();
    world.agent("a");
    world.settings = { processes: { seed: { run, kind: "job" } } };
    const first = await world.deploy(1);
    expect(world.outcome(first)).toBe("pending");
    world.outcomes.set("shop.seed/1", "done").set("shop.seed/2", "crashed");
    world.run();
    await world.deploy(2);
    expect([world.code, world.deployment?.state]).toEqual(["shop:1 shop.seed:1", "rolled-back"]);
    expect(world.placed).toEqual(["shop/0@a:3"]);
  });

  test("that is the first one fails without a rollback, and the next one tries again", async () => {
    const world = new AppWorld();
    world.agent("a");
    world.outcomes.set("shop.mailer/1", "restarting");
    expect(world.outcome(await world.deploy(1))).toBe("failed");
    expect(world.placed).toContain("shop/0@a:1");
    await restartWorker(world.author, "shop");
    world.run();
    expect(world.deployment?.state).toBe("succeeded");
  });

  test("during another one is rolled back to the release before both", async () => {
    const world = await deployed();
    world.outcomes.set("shop.mailer/2", "starting");
    await world.deploy(2);
    world.outcomes.set("shop.mailer", "restarting").set("shop.mailer/2", "restarting");
    await world.apply({ name: "shop", artifact: codeOf(2), processes: { mailer } });
    world.outcomes.set("shop.mailer/4", "ready");
    world.run();
    expect([world.code, world.deployment?.state]).toEqual([allOn(1), "rolled-back"]);
  });

  test("completes whichever single action each plan commits", async () => {
    for (const pick of [0, 1, -1]) {
      const world = await deployed();
      await world.apply({
        name: "shop",
        artifact: codeOf(2),
        processes: { mailer, extra: mailer },
      });
      const plans = [];
      for (let round = 0; round < 60; round++) {
        const { actions } = world.plan();
        const action = actions.at(pick) ?? actions[0];
        if (action) world.commitAction(action);
        plans.push(...actions);
        world.runAgents();
        world.pass(1_000);
      }
      // Actions that arrive late must change nothing.
      for (const action of plans) world.commitAction(action);
      world.run();
      expect(world.code).toBe("shop:2 shop.extra:2 shop.mailer:2");
      expect(world.deployment).toMatchObject({ generation: 2, state: "succeeded" });
    }
  });

  test("updates a process after the one it depends on, also if it names its own app", async () => {
    const processes = { mailer: { run, dependsOn: ["shop", "shop.cache"] }, cache: mailer };
    const world = await deployed({ processes });
    world.outcomes.set("shop.cache/2", "starting");
    await world.deploy(2);
    expect(world.placed).toContain("shop.mailer/0@a:1");
    world.outcomes.clear();
    world.run();
    expect(world.deployment).toMatchObject({ generation: 2, state: "succeeded" });
  });
});

describe("the rollback window", () => {
  const windowed = () => deployed({ update: { rollBackWindowMs: 600_000 } });

  test("covers a process that starts to crash", async () => {
    const world = await windowed();
    await world.deploy(2);
    world.report("shop.mailer", "0", { restarts: 2, exitCode: 1, lastLines: ["boom"] });
    world.run();
    expect(world.code).toBe(allOn(1));
    expect(world.deployment?.lastWords).toEqual({ instance: "shop.mailer/0", lines: ["boom"] });
  });

  test("ignores clean exits, and a process that the release has not changed", async () => {
    const world = await windowed();
    await world.deploy(2);
    world.report("shop.mailer", "0", { restarts: 5, exitCode: 0 });
    await world.deploy(2, { processes: { mailer } });
    world.report("shop.mailer", "0", { restarts: 9, exitCode: 1 });
    expect(world.deployment).toMatchObject({ generation: 3, state: "succeeded" });
  });
});

describe("counts and partial changes", () => {
  test("a changed count replaces no instance, and a changed process only its own", async () => {
    const world = await deployed();
    await world.deploy(1, { processes: { mailer: { run, count: 2 }, nightly } });
    expect(world.placed).toEqual(["shop.mailer/0@a:1", "shop.mailer/1@a:1", "shop/0@a:1"]);
    await world.deploy(1, { processes: { mailer: { run: { shell: "b" }, count: 1 }, nightly } });
    expect(world.placed).toEqual(["shop.mailer/0@a:2", "shop/0@a:1"]);
    expect(world.record("shop.nightly")?.generation).toBe(1);
    await rollBackWorker(world.author, "shop");
    world.run();
    expect(world.placed).toEqual(["shop.mailer/0@a:3", "shop.mailer/1@a:3", "shop/0@a:1"]);
  });

  test("an operator's count stays, until a deploy of new code lists another one", async () => {
    const world = await deployed({ processes: { mailer, listed: { run, count: 2 } } });
    const counts = () => ["mailer", "listed"].map((it) => world.record(`shop.${it}`)?.spec.count);
    for (const name of ["shop.mailer", "shop.listed"]) await scaleWorker(world.author, name, 3);
    await world.deploy(1, { secrets: { KEY: "secrets/shop/KEY@1" } });
    expect(counts()).toEqual([3, 3]);
    await world.deploy(2);
    expect(counts()).toEqual([3, 2]);
  });
});

describe("stopped workers", () => {
  test("the processes are released and rolled back while the main worker is stopped", async () => {
    const world = await deployed({ releaseCommand: "migrate" });
    await stopWorker(world.author, "shop", true);
    const change = await world.deploy(2);
    expect([world.outcome(change), world.view("shop")?.deployment?.state]).toEqual([
      "pending",
      "rolling",
    ]);
    expect(world.code).toBe("shop:2 shop.mailer:1 shop.nightly:1");
    await world.finishRelease();
    expect([world.code, world.outcome(change)]).toEqual([allOn(2), "succeeded"]);
    world.outcomes.set("shop.mailer/3", "restarting");
    const failing = await world.deploy(3);
    await world.finishRelease();
    expect([world.code, world.outcome(failing)]).toEqual([allOn(2), "rolled-back"]);
    expect(world.placed).toEqual(["shop.mailer/0@a:4"]);
  });

  test("a stopped process gets the release, and stays stopped", async () => {
    const world = await deployed();
    await stopWorker(world.author, "shop.mailer", true);
    expect(world.outcome(await world.deploy(2))).toBe("succeeded");
    expect([world.code, world.placed]).toEqual([allOn(2), ["shop/0@a:2"]]);
  });

  test("nothing runs while the whole app is stopped, and no old code starts afterwards", async () => {
    const world = await deployed({ releaseCommand: "migrate" });
    for (const name of ["shop", "shop.mailer", "shop.nightly"])
      await stopWorker(world.author, name, true);
    expect(world.outcome(await world.deploy(2))).toBe("succeeded");
    expect(world.placed).toEqual([]);
    await stopWorker(world.author, "shop.mailer", false);
    world.run();
    expect(world.placed).toEqual(["shop/release@a:2"]);
    await world.finishRelease();
    expect(world.placed).toEqual(["shop.mailer/0@a:2"]);
  });
});

describe("schedules", () => {
  const runs = (world: AppWorld) =>
    world.orders.flatMap(({ order }) =>
      order.spec.schedule ? order.spec.artifact?.sha256[0] : [],
    );

  test("a run in progress finishes with its code, but it retries with the new code", async () => {
    const world = await deployed();
    await runSchedule(world.author, "shop.nightly");
    expect(world.outcome(await world.deploy(2))).toBe("succeeded");
    expect(runs(world)).toEqual(["1"]);
    world.outcomes.set("shop.nightly/1", "restarting");
    world.run();
    expect(runs(world)).toEqual(["2"]);
  });

  test("a deploy waits for a run that is about to start the old code", async () => {
    const world = await deployed();
    world.outcomes.set("shop.nightly", "starting");
    await runSchedule(world.author, "shop.nightly");
    const change = await world.deploy(2);
    expect(world.outcome(change)).toBe("pending");
    world.outcomes.clear();
    world.run();
    expect(world.outcome(change)).toBe("succeeded");
  });

  test("a main worker that is a schedule waits for the release command, and loses no run", async () => {
    const schedule = { cron: "5 * * * *" };
    const settings = { kind: "job" as const, schedule, releaseCommand: "migrate" };
    const world = await deployed(settings);
    const change = await world.deploy(2);
    world.run(4, 60_000);
    expect([runs(world), world.outcome(change)]).toEqual([[], "pending"]);
    await world.finishRelease(false);
    expect([runs(world), world.outcome(change)]).toEqual([["1"], "rolled-back"]);
    // The results of many runs must not displace that of the release command.
    world.outcomes.set("shop/3", "done");
    world.run(14, 3_600_000);
    expect(world.events.filter((it) => it.includes("release command of"))).toHaveLength(2);
  });
});
