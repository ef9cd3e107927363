import { expect, test } from "vitest";
import { readClusterState } from "../../planner/state/cluster-state.ts";
import { PlanWorld } from "../../planner/testing/plan-world.ts";
import { keys } from "../../shared/model/keys.ts";
import { appViewSchema } from "../api/app-api.ts";
import { appViews, readApp } from "./app-view.ts";

const code = (digit: string) => ({ sha256: digit.repeat(64) });
const run = { shell: "run" };
const read = async (world: PlanWorld, name = "shop") =>
  appViewSchema.parse(await readApp(world.author.store, name, world.now.wallMs));

test("shows an app's processes and the names of its secrets, but no temporary job", async () => {
  const world = new PlanWorld();
  world.agent("a");
  const processes = { mailer: { run }, nightly: { run, schedule: { cron: "0 3 * * *" } } };
  world.worker({
    name: "shop",
    artifact: code("1"),
    secrets: { KEY: "secrets/shop/KEY" },
    processes,
  });
  world.worker({ name: "shop-exec-0a1b2c", kind: "job" });
  world.worker({ name: "shopping" });
  world.run(12);
  expect(await read(world)).toMatchObject({
    status: "running",
    deployment: { state: "succeeded" },
    secrets: ["KEY"],
    processes: [
      { name: "shop" },
      { name: "shop.mailer" },
      { name: "shop.nightly", nextRunAt: expect.any(Number) },
    ],
  });
  const apps = appViews(await readClusterState(world.author.store), 0);
  expect(apps.map(({ name }) => name)).toEqual(["shop", "shopping"]);
  await expect(read(world, "blog")).rejects.toThrow('There is no app "blog"');
});

test("the release has the author of its deploy, also after other changes and a rollback", async () => {
  const world = new PlanWorld();
  const commit = { id: "a".repeat(40), isModified: false };
  const history = [
    ["1", { by: "anna", commit }],
    ["1", { by: "secret changer" }],
    ["2", { by: "ben" }],
    ["1", { by: "planner", restores: [2] }],
  ] as const;
  for (const [at, [digit, more]] of history.entries()) {
    world.worker({ name: "shop", artifact: code(digit) });
    const key = keys.revision("shop", at + 1);
    world.put(key, { ...world.json<object>(key), at, ...more });
  }
  expect((await read(world)).release).toEqual({ id: "111111111111", commit, at: 0, by: "anna" });
});

test("separate workers form an app, with a note if their code differs", async () => {
  const world = new PlanWorld();
  world.worker({ name: "shop", artifact: code("1") });
  world.worker({ name: "shop.job", artifact: code("1") });
  expect((await read(world)).note).toBeUndefined();
  world.worker({ name: "shop", artifact: code("2") });
  expect((await read(world)).note).toContain("shop has 222222222222, shop.job has 111111111111");
});

test("a site that several machines serve has a warning while it runs on only one", async () => {
  const world = new PlanWorld();
  const site = { domains: ["a.test"] };
  const report = { addresses: [{ address: "https://a.test" }], revision: 0, busy: [] };
  const noteWith = async (agents: string[], count: number) => {
    for (const agent of agents) {
      world.agent(agent);
      world.put(keys.listener("shop", agent), { ...report, machine: agent });
    }
    world.worker({ name: "shop", site, count });
    world.run(12);
    return (await read(world)).processes[0]?.problems.find((it) => it.includes("only on"));
  };
  expect(await noteWith(["a"], 1)).toBeUndefined();
  expect(await noteWith(["b"], 1)).toMatch(/runs only on [ab].*count: 2/);
  expect(await noteWith([], 2)).toBeUndefined();
});

test("an app whose kept data is on a lost machine names it, and the way to start elsewhere", async () => {
  const world = new PlanWorld();
  world.agent("a");
  world.worker({ name: "shop", keep: ["data"] });
  world.run(12);
  world.agent("b");
  world.put(keys.access("a"), { user: "agent" });
  world.put(keys.access("b"), { user: "agent" });
  world.loseAgent("a");
  world.settle();
  const problems = (await read(world)).processes[0]?.problems.join();
  expect(problems).toMatch(/its data is on agent a, which is offline.*portal data restore shop/);
});

test("each domain has the best state that an agent reports", async () => {
  const world = new PlanWorld();
  const domains = ["a.test", "b.test", "c.test", "http://d.test", "e.test"];
  world.worker({ name: "shop", site: { domains } });
  const report = (agent: string, addresses: object[]) =>
    world.put(keys.listener("shop", agent), { machine: agent, addresses, revision: 0, busy: [] });
  report("one", [
    { address: "https://a.test", warning: "none" },
    { address: "https://b.test", warning: "none" },
    { address: "https://c.test", warning: "late", expiresAt: 5 },
    { address: "http://d.test" },
  ]);
  report("two", [
    { address: "https://a.test", expiresAt: 9 },
    { address: "https://b.test", warning: "none (refused)" },
  ]);
  expect((await read(world)).domains[1]?.message).toBe("none (refused)");
  expect((await read(world)).domains.map(({ state, expiresAt }) => [state, expiresAt])).toEqual([
    ["secure", 9],
    ["pending", undefined],
    ["expiring", 5],
    ["plain", undefined],
    ["closed", undefined],
  ]);
});

test("an app shows no backup from before it existed, and none that lacks its data", async () => {
  const world = new PlanWorld();
  world.agent("a");
  const backUp = (...workers: string[]) => {
    const trial = { at: 7, workers, hasStore: true };
    world.put(keys.backup("a"), { startedAt: 8, succeededAt: 8, trial });
  };
  const times = async (name: string) => {
    const { backedUpAt, restoreTestedAt } = await read(world, name);
    return [backedUpAt, restoreTestedAt].join();
  };
  // This backup has an earlier app of the same name.
  backUp("shop");
  world.worker({ name: "shop", keep: ["data"] });
  world.worker({ name: "site" });
  world.put(keys.data("shop"), { agent: "a", identity: "a" });
  expect([await times("shop"), await times("site")]).toEqual([",", ","]);
  backUp("blog");
  expect([await times("shop"), await times("site")]).toEqual([",", ",7"]);
  backUp("blog", "shop");
  expect(await times("shop")).toBe("8,7");
});

test("the time of a deploy stays when its rollback window closes", async () => {
  const world = new PlanWorld();
  world.agent("a");
  for (const _ of [1, 2]) {
    world.worker({ name: "shop", update: { rollBack: true, rollBackWindowMs: 600_000 } });
    world.run();
  }
  const { fallback, ...closed } = (await read(world)).deployment ?? {};
  expect(fallback).toBeDefined();
  world.run(1, 600_000);
  expect((await read(world)).deployment).toEqual(closed);
});
