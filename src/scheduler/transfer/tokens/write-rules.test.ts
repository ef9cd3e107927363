// Checks that a deploy token gains nothing by listing a worker under `processes`.

import { expect, test } from "vitest";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import type { CreateRequest } from "../../commands/api/worker-requests.ts";
import { deploy as deployAs } from "../../commands/deploy/deploy.ts";
import { PlanWorld, specOf, type TestSpec } from "../../planner/testing/plan-world.ts";
import { keys } from "../../shared/model/keys.ts";
import type { WorkerRecord } from "../../shared/model/records.ts";
import { putJson } from "../../shared/store/store.ts";
import { TokenScope } from "./token-scope.ts";
import { commitAs } from "./write-rules.ts";

const run = { command: ["run"] };
const artifact = { url: "https://code.test/shop.tgz", sha256: "0".repeat(64) };

function open(mayDropOrder = false) {
  const world = new PlanWorld();
  const site = { domains: ["api.test"] };
  world.worker({ name: "blog", processes: { api: { run, site, expose: { port: 8001 } } } });
  const { store } = world.author;
  const caller = {
    store,
    scope: new TokenScope("shop"),
    by: "token",
    workerWrites: new SerialQueue(),
    mayDropOrder,
  };
  const put = (record: WorkerRecord) =>
    commitAs(caller, [], [putJson(keys.worker(record.spec.name), record)]);
  const deploy = (fields: Partial<TestSpec>) => {
    const spec = specOf({ name: "shop", isolated: true, ...fields });
    const generation = (world.record(spec.name)?.generation ?? 0) + 1;
    return put({ spec, generation, stopped: false, changedAt: 0, changedBy: "" });
  };
  /** Lets the planner write the processes, which it does at once if the main worker has no instances. */
  const release = async (processes: TestSpec["processes"]) => {
    await deploy({ count: 0, processes });
    world.settle();
    return world.record("shop.a") as WorkerRecord;
  };
  return { world, put, deploy, release };
}

test.each<[string, object]>([
  ["`processes.a.priority`", { priority: 1 }],
  ["`processes.a.configuration`", { configuration: { KEY: "secrets/blog/KEY" } }],
  ["`processes.a.dependsOn`", { dependsOn: ["blog"] }],
  ["`processes.a.expose`", { expose: { port: 443 } }],
  ["`processes.a.publish`", { publish: { to: ["grpc"] } }],
  ["`processes.a.checks`", { checks: { ready: { probe: { tcp: "other.invalid:80" } } } }],
  ["api.test", { site: { domains: ["api.test"] } }],
  ["port 8001", { expose: { port: 8001 } }],
  ["1001 instances", { count: 1_000 }],
])("a process is refused for %s", async (message, fields) => {
  await expect(open().deploy({ processes: { a: { run, ...fields } } })).rejects.toThrow(message);
});

test("a process is isolated, and a token can scale it but neither change nor imitate it", async () => {
  const { world, put, deploy, release } = open();
  const record = await release({ a: { run } });
  expect(record.spec.isolated).toBe(true);
  await put({ ...record, spec: { ...record.spec, count: 2 }, derived: undefined });
  expect(world.record("shop.a")).toMatchObject({ spec: { count: 2 }, derived: record.derived });
  await expect(deploy({ name: "shop.a" })).rejects.toThrow("a process of the app shop");
  await expect(deploy({ name: "shop.b", partOf: "blog" })).rejects.toThrow("`partOf`");
});

test("the limits count a process once, with the count that it has been scaled to", async () => {
  const { put, deploy, release } = open();
  const record = await release({ a: { run } });
  await put({ ...record, spec: { ...record.spec, count: 900 } });
  await deploy({ processes: { a: { run, ipc: true } } });
  const checks = { ready: { probe: { command: ["true"] } } };
  await expect(deploy({ processes: { a: { run, checks } } })).rejects.toThrow("checks per second");
});

test("a command line of 0.4.0, which fills in `whenCutOff`, can scale a site", async () => {
  const { world, put, deploy } = open();
  await deploy({ expose: { port: 8002 }, update: { order: "start-first" } });
  const record = world.record("shop") as WorkerRecord;
  await put({ ...record, spec: { ...record.spec, count: 2, whenCutOff: "stop" } });
  expect(world.record("shop")?.spec).toEqual({ ...record.spec, count: 2 });
});

test("only a current client can undo the stop-first that a deploy has chosen", async () => {
  const app = (order: "start-first" | "stop-first", count = 1) => ({
    ...{ name: "shop", isolated: true, artifact, keep: ["data"], processes: {} },
    ...{ count, update: { order } },
  });
  const [earlier, current] = [open(true), open(false)];
  const written = open(true);
  const site = { ...app("stop-first"), run, expose: { port: 8002 } };
  await deployDirectly(written.world, site);
  await written.deploy(app("start-first"));
  for (const { world } of [earlier, current]) await deployDirectly(world, { ...site, update: {} });
  await expect(earlier.deploy(app("start-first"))).rejects.toThrow("could lose writes");
  await earlier.deploy(app("stop-first"));
  await earlier.deploy(app("start-first", 2));
  await current.deploy(app("start-first"));
  expect(current.world.record("shop")?.spec.update.order).toBe("start-first");
});

function deployDirectly({ author }: PlanWorld, request: CreateRequest) {
  const ignore = async () => {};
  return deployAs(
    author,
    { name: "shop", readCode: async () => artifact, settings: { replace: () => request } },
    { note() {}, onCommit: ignore, onRollback: ignore, wait: ignore },
  );
}
