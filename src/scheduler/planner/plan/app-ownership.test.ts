// Tests which workers belong to an app: how it takes them over, gives them back and deletes them,
// and which changes to them are refused.

import { describe, expect, test } from "vitest";
import type { CreateRequest } from "../../commands/api/worker-requests.ts";
import { rollBackWorker } from "../../commands/workers/roll-back.ts";
import { deleteWorker, restartWorker, scaleWorker } from "../../shared/changes/worker-changes.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { AppWorld, codeOf, deployed, mailer, nightly, run } from "../testing/app-world.ts";

const allOn = (code: number) => `shop:${code} shop.mailer:${code} shop.nightly:${code}`;

describe("taking over and deleting", () => {
  async function withWorker(more: Partial<CreateRequest> = {}) {
    // A site has the same rollback window as an app.
    const world = await deployed({ processes: undefined, update: { rollBackWindowMs: 600_000 } });
    await world.apply({ name: "shop.mailer", artifact: codeOf(7), count: 2, ...more });
    world.run();
    return world;
  }

  test("a site becomes an app without a restart, and takes over a worker with its count", async () => {
    const world = await withWorker();
    await world.deploy(1, { processes: { mailer } });
    expect(world.placed).toEqual(["shop.mailer/0@a:2", "shop.mailer/1@a:2", "shop/0@a:1"]);
    expect(world.record("shop.mailer")?.spec).toMatchObject({ partOf: "shop", dataOf: "shop" });
  });

  test("a failed takeover gives the worker back", async () => {
    const world = await withWorker();
    world.outcomes.set("shop.mailer/2", "restarting");
    await world.deploy(2, { processes: { mailer, nightly } });
    expect([world.code, world.deployment?.state]).toEqual(["shop:1 shop.mailer:7", "rolled-back"]);
    await world.apply({ name: "shop.mailer", artifact: codeOf(8) });
  });

  test("so does a rollback that keeps newer secrets, but a later removal deletes it", async () => {
    const world = await withWorker();
    await world.deploy(1, { processes: {} });
    const secrets = { KEY: "secrets/shop/KEY@1" };
    await world.deploy(2, { processes: { mailer }, secrets });
    await rollBackWorker(world.author, "shop");
    world.run();
    expect(world.code).toBe("shop:1 shop.mailer:7");
    await world.deploy(2, { processes: { mailer }, secrets });
    await world.deploy(2, { processes: {}, secrets });
    expect(world.code).toBe("shop:2");
  });

  test.each([
    ["its secrets SMTP", { secrets: { SMTP: "secrets/shop.mailer/SMTP" } }],
    ["its kept data in spool", { keep: ["spool"] }],
  ])("a takeover is refused if the worker would lose %s", async (loss, fields) => {
    const world = await withWorker(fields);
    await expect(world.deploy(2, { processes: { mailer } })).rejects.toThrow(loss);
  });

  test("the processes are deleted with the app", async () => {
    const world = await deployed();
    const deleted = await deleteWorker(world.author, "shop");
    world.idle.add("a");
    world.settle();
    world.store.commit(
      [],
      [keys.claim("shop", "0"), keys.order("a", "shop", "0")].map((key) => ({ delete: key })),
    );
    expect(world.outcome({ deleted })).toBe("pending");
    world.idle.clear();
    world.run();
    expect(world.outcome({ deleted })).toBe("succeeded");
    expect(world.keysUnder(prefixes.all).join()).not.toContain("shop.");
  });

  test("an app that is created again at once inherits no process", async () => {
    const world = await deployed();
    await scaleWorker(world.author, "shop.mailer", 3);
    await deleteWorker(world.author, "shop");
    await world.deploy(2, { releaseCommand: "migrate" });
    expect([world.code, world.placed]).toEqual(["shop:2", ["shop/0@a:1", "shop/release@a:2"]]);
    await world.finishRelease();
    expect([world.code, world.record("shop.mailer")?.spec.count]).toEqual([allOn(2), 1]);
  });
});

describe("refusals", () => {
  test("a process can be operated, but not changed, rolled back, deleted or imitated", async () => {
    const world = await deployed();
    await world.deploy(2);
    const { author } = world;
    const refusal = "it is a process of the app shop";
    await expect(world.apply({ name: "shop.mailer" })).rejects.toThrow(refusal);
    await expect(rollBackWorker(author, "shop.mailer")).rejects.toThrow(refusal);
    await expect(deleteWorker(author, "shop.mailer")).rejects.toThrow(refusal);
    await expect(world.apply({ name: "other", partOf: "shop" })).rejects.toThrow("planner sets it");
    await restartWorker(author, "shop.mailer");
    world.run();
    expect(world.placed).toEqual(["shop.mailer/0@a:3", "shop/0@a:2"]);
  });

  test("a specification without `processes` does not delete them", async () => {
    const world = await deployed();
    await expect(world.apply({ name: "shop" })).rejects.toThrow("which has mailer, nightly");
  });

  test("an app is not created beside an agent of an earlier release", async () => {
    const world = new AppWorld();
    world.agent("old", { version: "0.3.0", features: ["artifact"] });
    await expect(world.deploy(1)).rejects.toThrow("agent old runs Portal 0.3.0");
  });

  test("the address of a process is reserved before the planner has written it", async () => {
    const world = new AppWorld();
    const [site, expose] = [{ domains: ["api.test"] }, { port: 8080 }];
    await world.apply({ name: "shop", processes: { api: { run, site, expose } } });
    await expect(world.apply({ name: "b", site })).rejects.toThrow('a domain of "shop.api"');
    await expect(world.apply({ name: "b", processes: { c: { run, expose } } })).rejects.toThrow(
      '"b.c" cannot use port 8080: it is the stable address of "shop.api"',
    );
  });

  const many = Object.fromEntries(Array.from({ length: 33 }, (_, at) => [`p${at}`, mailer]));
  test.each<[string, Partial<CreateRequest>]>([
    ["at most 32 processes", { processes: many }],
    ["name: must not contain a dot", { name: "a.b", processes: {} }],
    ["must not contain a dot", { processes: { "a.b": mailer } }],
    ["choose a shorter one", { processes: { ["a".repeat(60)]: mailer } }],
    ["cannot name shop.mailer", { dependsOn: ["shop.mailer"], processes: { mailer } }],
    ["processes.a.schedule.cron", { processes: { a: { run, schedule: { cron: "x" } } } }],
    [
      "processes.a.environment.KEY: is also in the app's secrets",
      { secrets: { KEY: "k" }, processes: { a: { run, environment: { KEY: "v" } } } },
    ],
    [
      "processes.a: uses port 8080, which shop uses too",
      { expose: { port: 8080 }, processes: { a: { run, expose: { port: 8080 } } } },
    ],
    [
      "shop.a would be too large",
      { environment: { A: "a".repeat(100_000) }, processes: { a: { run, count: 1_000 } } },
    ],
  ])("an invalid app is refused: %s", async (message, request) => {
    await expect(new AppWorld().apply({ name: "shop", ...request })).rejects.toThrow(message);
  });
});
