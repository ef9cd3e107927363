import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { PlanWorld, specOf, type TestSpec } from "../../planner/testing/plan-world.ts";
import { keys } from "../../shared/model/keys.ts";
import { markKeyOf } from "../../shared/model/token-marks.ts";
import { putJson } from "../../shared/store/store.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { AgentWorld } from "../testing/agent-world.ts";
import { resolveVariables } from "./environment.ts";
import { KeyWatches } from "./key-watches.ts";

const key = "secrets/shop/A@0123456789ab";
const secrets = { A: key };
const shop = specOf({ name: "shop" });

function open() {
  const world = new PlanWorld();
  let last = 0;
  /** Adds a generation, and returns a function that resolves its variables. */
  const add = (fields: Partial<TestSpec> = {}, by = "anna", reason = "changed") => {
    const [spec, generation] = [specOf({ name: "shop", ...fields }), ++last];
    world.put(keys.revision(spec.name, generation), { spec, generation, at: 0, by, reason });
    return (user?: string) =>
      resolveVariables({ spec: { ...spec, user }, generation }, world.author.store);
  };
  return { world, add, mark: () => world.put(markKeyOf("shop"), {}) };
}

test("only an app's user runs the generations that follow its mark", async () => {
  const { add, mark } = open();
  const earlier = add();
  mark();
  for (const start of [add(), add({ name: "shop.mail" })]) {
    await expect(start()).rejects.toThrow("--isolate-apps");
    await expect(start("nobody")).rejects.toThrow("--isolate-apps");
    await start("portal-app-shop");
  }
  await earlier();
  await add({ name: "shop2" })();
});

test("a newer secret reaches neither an older generation nor another app", async () => {
  const { world, add, mark } = open();
  const starts = [add({ secrets }), add({ name: "blog", configuration: secrets })];
  mark();
  world.put(key, 1);
  for (const start of starts) await expect(start()).rejects.toThrow(`may have written ${key}`);
});

test("without a mark, the history shows a token's secret until it is replaced", async () => {
  const { world, add } = open();
  world.put(key, 1);
  const first = add();
  add({ secrets, isolated: true }, "token 1");
  const leaked = add({ secrets }, "planner", "rolled back to 1");
  const process = add({ name: "shop.mail", partOf: "shop", secrets });
  await add()();
  await first();
  for (const start of [leaked, process, add({ secrets }, "anna", "rolled back to 3")])
    await expect(start()).rejects.toThrow("has set secrets.A of shop");
  // The finding outlasts the history, until the operator removes the mark.
  world.store.commit([], [{ delete: keys.revision("shop", 2) }]);
  await expect(leaked()).rejects.toThrow("a deploy token has changed shop");
  world.store.commit([], [{ delete: markKeyOf("shop") }]);
  expect(await leaked()).toEqual({ A: "1" });
});

test("without a mark, a token's restart or a change that was undone stops nothing", async () => {
  const { add } = open();
  const environment = { MODE: "fast" };
  await add({}, "token 1", "restarted")();
  await add({}, "token 1", "restarted")();
  add({ environment, isolated: true }, "token 1");
  await add({}, "planner", "rolled back to 1")();
  await add({ environment })();
});

test("an agent fails the orders of a marked app that an earlier planner sends it", async () => {
  const world = new AgentWorld();
  world.store.commit([], [putJson(markKeyOf("shop"), {})]);
  await world.registered(await world.start());
  world.order(shop);
  world.order({ ...shop, name: "shop.job", kind: "job" });
  const message = expect.stringContaining("a deploy token has changed shop");
  const state = () => world.json(keys.state("one", "shop", "0"));
  await world.clock.until(() => state()?.phase === "failed");
  expect(state()).toMatchObject({ message });
  expect(world.json(keys.result("shop.job", "0", 1))).toMatchObject({ succeeded: false, message });
  expect(world.processes.started).toBe(0);
});

test("a running instance ignores an imported secret that is created again", async () => {
  const store = new MemoryStore(systemClock);
  const watches = new KeyWatches({ store: store.client(), clock: systemClock, log: silentLogger });
  const seen: unknown[] = [];
  store.commit(
    [],
    [
      { put: key, value: "1" },
      { put: "other", value: "1" },
    ],
  );
  watches.follow({ A: key, B: "other" }, { A: "0", B: "0" }, (values) => seen.push(values));
  await expect.poll(() => seen).toEqual([{ A: "0", B: "1" }]);
  store.commit([], [{ put: key, value: "2" }]);
  await expect.poll(() => seen.slice(1)).toEqual([{ A: "2", B: "1" }]);
  await watches.close();
});
