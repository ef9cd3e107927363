import { expect, test } from "vitest";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { placeConsole } from "../../commands/console/place-console.ts";
import { removeMark } from "../../commands/workers/app-remains.ts";
import { editWorker, rollBackWorker } from "../../commands/workers/roll-back.ts";
import { PlanWorld, specOf } from "../../planner/testing/plan-world.ts";
import { prepareSecrets } from "../../shared/changes/import-secrets.ts";
import {
  type Author,
  createWorker,
  deleteWorker,
  restartWorker,
} from "../../shared/changes/worker-changes.ts";
import { consoleFeature } from "../../shared/model/console.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { orderRecordSchema } from "../../shared/model/records.ts";
import { markKeyOf } from "../../shared/model/token-marks.ts";
import { agentFeatures } from "../../shared/model/worker-spec.ts";
import { recordsUnder } from "../../shared/store/record.ts";
import { putJson, type Store } from "../../shared/store/store.ts";
import { TokenScope } from "./token-scope.ts";
import { commitAs } from "./write-rules.ts";

const features = [...agentFeatures, consoleFeature];
const isolating = { features: [...features, "isolation"] };
const update = { healthyMs: 0 };
const app = specOf({ name: "shop", update, processes: { mail: { run: { shell: "x" }, update } } });
const mark = markKeyOf("shop");

/** An operator's app runs on the agent "a", which does not isolate. */
function open() {
  const world = new PlanWorld();
  world.agent("a", { features });
  world.worker(app);
  world.run();
  const { store } = world.author;
  const caller = {
    store,
    scope: new TokenScope("shop"),
    by: "token 1",
    workerWrites: new SerialQueue(),
  };
  const remote: Store = { ...store, commit: (...steps) => commitAs(caller, ...steps) };
  const token: Author = { ...world.author, store: remote, imposed: { isolated: true } };
  const secrets = { A: "secrets/shop/A" };
  const change = () =>
    editWorker(token, "shop", (it) => ({ spec: { ...it, secrets }, fields: [] }));
  const orders = (agent: string) =>
    recordsUnder(world.store.read([`${prefixes.orders}${agent}/`]).entries, "", orderRecordSchema);
  return { world, token, change, orders };
}

test("a token can restart an app that no agent could isolate, but cannot change it", async () => {
  const { world, token, change } = open();
  await restartWorker(token, "shop");
  const { save } = await prepareSecrets(token.store, "shop", { A: "1" });
  const addWorker = () => createWorker(token, specOf({ name: "shop.other" }));
  for (const act of [change, save, addWorker])
    await expect(act()).rejects.toThrow("--isolate-apps");
  world.agent("b", isolating);
  world.put(keys.data("shop"), { agent: "a", identity: "a" });
  await expect(change()).rejects.toThrow("--isolate-apps");
  world.loseAgent("a");
  await expect(change()).rejects.toThrow("--isolate-apps");
  expect(world.json(mark)).toBeUndefined();
});

test.each(["automatic", "manual"])("an app stays isolated after its %s rollback", async (kind) => {
  const { world, change, orders } = open();
  world.agent("b", isolating);
  if (kind === "automatic") world.outcomes.set("shop/2", "failed");
  await change();
  world.run();
  if (kind === "manual") await rollBackWorker(world.author, "shop", 1);
  world.run();
  expect(world.record("shop")?.generation).toBe(3);
  expect(orders("a")).toEqual([]);
  expect(orders("b").map(({ spec }) => spec.isolated)).toEqual([true, true]);
  world.loseAgent("b");
  world.run();
  expect(orders("a")).toEqual([]);
  expect(world.explain("shop")).toContain("a deploy token has changed shop");
  await expect(placeConsole(world.author.store, "shop", false)).rejects.toThrow("--isolate-apps");
});

test("a full batch of secrets marks the app, and the mark lasts while anything remains", async () => {
  const { world, token } = open();
  world.agent("b", isolating);
  const values = Object.fromEntries(Array.from({ length: 50 }, (_, at) => [`A${at}`, "1"]));
  const { secrets, save } = await prepareSecrets(token.store, "shop", values);
  await save();
  for (const step of [{ delete: mark }, putJson(mark, {})])
    await expect(token.store.commit([], [step])).rejects.toThrow("may not change");
  await deleteWorker(token, "shop");
  world.run();
  await removeMark(world.author.store, "shop");
  expect(world.json(mark)).toEqual({ by: "token 1" });
  for (const key of Object.values(secrets)) world.store.commit([], [{ delete: key }]);
  await removeMark(world.author.store, "shop");
  expect(world.json(mark)).toBeUndefined();
});

test("a token cannot erase the history of an earlier release's token without a mark", async () => {
  const { world, token } = open();
  const key = keys.revision("shop", 2);
  const spec = { ...app, isolated: true };
  world.put(key, { spec, generation: 2, at: 0, by: "token 1", reason: "changed" });
  const erase = () => token.store.commit([], [{ delete: key }]);
  await expect(erase()).rejects.toThrow("--isolate-apps");
  world.agent("b", isolating);
  await erase();
  expect(world.json(mark)).toBeDefined();
});
