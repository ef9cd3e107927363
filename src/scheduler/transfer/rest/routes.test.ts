import { PassThrough } from "node:stream";
import { Validator } from "@seriousme/openapi-schema-validator";
import fastify, { type FastifyInstance } from "fastify";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { tarOf } from "../../../io/archive/testing/archives.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { historyViewSchema, workerViewSchema } from "../../commands/api/api.ts";
import { PlanWorld } from "../../planner/testing/plan-world.ts";
import { findWorker } from "../../shared/changes/find-worker.ts";
import { keys } from "../../shared/model/keys.ts";
import type { Store } from "../../shared/store/store.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { transferRoutes } from "./routes.ts";

let store: Store;
let first: FastifyInstance;
let second: FastifyInstance;

async function openTransfer(): Promise<FastifyInstance> {
  const server = fastify({ forceCloseConnections: true });
  await server.register(transferRoutes, { store });
  return server;
}

beforeEach(async () => {
  store = new MemoryStore(systemClock).client();
  first = await openTransfer();
  second = await openTransfer();
});
afterEach(() => Promise.all([first.close(), second.close()]));

async function call(
  server: FastifyInstance,
  method: "GET" | "POST" | "PUT" | "DELETE",
  url: string,
  payload?: object,
  headers: Record<string, string> = {},
) {
  const options = { method, url, headers: { host: "127.0.0.1:2377", ...headers } };
  const reply = await server.inject(payload ? { ...options, payload } : options);
  return {
    status: reply.statusCode,
    headers: reply.headers,
    body: reply.body && JSON.parse(reply.body),
  };
}

const demo = { taskName: "demo", count: 3, run: { command: ["node", "a.js"] } };

test("a deploy creates a worker, keeps its settings and secrets, and reports a timeout", async () => {
  const url = "/manage/workers/web/deploy";
  const code = (digit: string) => ({ sha256: digit.repeat(64), url: "https://example.com/a.tgz" });
  const deploy = (body: object) => call(first, "POST", url, { artifact: code("1"), ...body });
  expect((await deploy({})).status).toBe(404);
  expect((await deploy({ settings: { run: 1 } })).body.fields[0].field).toBe("run");
  await deploy({ settings: { run: { shell: "x" }, count: 2 }, secrets: { KEY: "hunter" } });
  const { body } = await deploy({ artifact: code("2"), secrets: { OTHER: "hunter" } });
  expect(body.notes).toEqual(["deploying release 222222222222 as generation 2"]);
  expect(body.worker.spec).toMatchObject({ count: 2, artifact: code("2") });
  expect(Object.keys(body.worker.spec.secrets)).toEqual(["KEY", "OTHER"]);
  const visible = { run: { shell: "x" }, environment: { KEY: "sample" } };
  expect((await call(first, "PUT", "/manage/workers/web", visible)).status).toBe(400);
  expect((await deploy({ waitMs: 0 })).status).toBe(409);
});

test("two Transfers serve the same workers, and one continues after the other closes", async () => {
  const created = await call(first, "POST", "/manage/create", demo);
  expect(created.status).toBe(201);
  expect(created.headers.location).toBe("/manage/workers/demo");
  expect(workerViewSchema.parse(created.body)).toMatchObject({
    name: "demo",
    generation: 1,
    wanted: 3,
    ready: 0,
    status: "degraded",
    problems: ["No agent is registered: start one with `portal agent`"],
  });
  expect((await call(second, "POST", "/manage/create", demo)).status).toBe(200);

  await first.close();
  const scaled = await call(second, "POST", "/manage/workers/demo/scale", { count: 5 });
  expect(scaled.body).toMatchObject({ generation: 1, wanted: 5 });
  const list = await call(second, "GET", "/manage/workers");
  expect(list.body.workers).toHaveLength(1);
});

test("rejects a different worker with an existing name", async () => {
  await call(first, "POST", "/manage/create", demo);
  const other = await call(first, "POST", "/manage/create", { ...demo, count: 4 });
  expect(other).toMatchObject({ status: 409, body: { code: "exists" } });
});

test("a request without a count keeps the current count", async () => {
  const { count: _, ...uncounted } = demo;
  expect((await call(first, "POST", "/manage/create", uncounted)).body.spec.count).toBe(1);
  await call(first, "POST", "/manage/workers/demo/scale", { count: 4 });
  expect((await call(first, "POST", "/manage/create", uncounted)).status).toBe(200);
  const changed = { ...uncounted, priority: 1 };
  const put = async (body: object) => (await call(first, "PUT", "/manage/workers/demo", body)).body;
  expect(await put(changed)).toMatchObject({ generation: 2, spec: { count: 4 } });
  expect(await put({ ...changed, count: 1 })).toMatchObject({ generation: 2, spec: { count: 1 } });
});

test("accepts threadCount only for a module", async () => {
  const { body } = await call(first, "POST", "/manage/create", {
    taskName: "threads",
    threadCount: 4,
    run: { module: "./job.js" },
  });
  expect(body.spec.run).toEqual({ module: "./job.js", arguments: [], threadCount: 4 });
  const wrong = await call(first, "POST", "/manage/create", { ...demo, threadCount: 4 });
  expect(wrong.body.fields[0].field).toBe("threadCount");
});

test.each([
  [{ run: { command: ["x"] } }, "name"],
  [{ name: "a b", run: { command: ["x"] } }, "name"],
  [{ name: "a", taskName: "b", run: { command: ["x"] } }, "name"],
  [{ name: "a" }, "run"],
  [{ name: "a", run: { comand: ["x"] } }, "run.comand"],
  [{ name: "a", run: { command: "x" } }, "run.command"],
  [{ name: "a", run: { shell: "x" }, count: -1 }, "count"],
  [{ name: "a", run: { shell: "x" }, update: { maxParalel: 1 } }, "update.maxParalel"],
  [{ name: "a", run: { shell: "x" }, kind: "job", schedule: { cron: "x" } }, "schedule.cron"],
  [
    { name: "a", run: { shell: "x" }, kind: "job", schedule: { cron: "* * * * *", timeZone: "X" } },
    "schedule.timeZone",
  ],
  [{ name: "a", run: { shell: "x" }, dependsOn: ["a"] }, "dependsOn"],
])("rejects %j and names the invalid field", async (payload, field) => {
  const { status, body } = await call(first, "POST", "/manage/create", payload);
  expect(status).toBe(400);
  expect(body.code).toBe("invalid");
  expect(body.fields.map((one: { field: string }) => one.field)).toContain(field);
  expect(body.message).toContain(field);
});

test("rejects a change with a stale expectedRevision or If-Match header", async () => {
  const { headers, body } = await call(first, "POST", "/manage/create", demo);
  const before = body.revision;
  await call(second, "POST", "/manage/workers/demo/scale", { count: 5 });
  const late = { count: 6, expectedRevision: before };
  expect((await call(first, "POST", "/manage/workers/demo/scale", late)).status).toBe(409);
  const matched = await call(
    first,
    "POST",
    "/manage/workers/demo/restart",
    {},
    { "if-match": String(headers.etag) },
  );
  expect(matched).toMatchObject({ status: 409, body: { code: "conflict" } });
});

test("applies all of several concurrent changes", async () => {
  await call(first, "POST", "/manage/create", demo);
  const restart = (server: FastifyInstance) => call(server, "POST", "/manage/workers/demo/restart");
  const replies = await Promise.all([first, second, first, second].map(restart));
  expect(replies.map(({ status }) => status)).toEqual([200, 200, 200, 200]);
  expect((await call(first, "GET", "/manage/workers/demo")).body.generation).toBe(5);
});

test("lists changes in the history and rolls back to an earlier generation", async () => {
  await call(first, "POST", "/manage/create", demo);
  const next = { count: 3, run: { command: ["node", "b.js"] } };
  await call(first, "PUT", "/manage/workers/demo", next);
  await call(first, "POST", "/manage/workers/demo/scale", { count: 7 });
  const back = await call(first, "POST", "/manage/workers/demo/roll-back");
  expect(back.body).toMatchObject({ generation: 3, wanted: 7, spec: { run: demo.run } });
  const { body } = await call(second, "GET", "/manage/workers/demo/history");
  expect(historyViewSchema.parse(body).generations.map(({ reason }) => reason)).toEqual([
    "rolled back to 1",
    "changed",
    "created",
  ]);
  expect(body.generations[1].changes).toEqual(['run.command: ["node","a.js"] -> ["node","b.js"]']);
  const none = await call(first, "POST", "/manage/workers/demo/roll-back", { generation: 9 });
  expect(none).toMatchObject({ status: 404, body: { hint: "available generations: 1, 2, 3" } });
});

test("events record each change and its author", async () => {
  await call(first, "POST", "/manage/create", demo);
  await call(second, "POST", "/manage/workers/demo/scale", { count: 5 });
  await call(second, "POST", "/manage/workers/demo/restart");
  const { body } = await call(first, "GET", "/manage/events?worker=demo");
  expect(body.events.map(({ message }: { message: string }) => message)).toEqual([
    "demo was created: 3 instances, by 127.0.0.1",
    "demo was scaled from 3 to 5, by 127.0.0.1",
    "demo was restarted: generation 2, by 127.0.0.1",
  ]);
  const [one] = body.events;
  const later = await call(first, "GET", `/manage/events?after=${one.id}&limit=1`);
  expect(later.body.events[0].message).toContain("scaled");
});

test("a recreated worker continues after the generations of the deleted one", async () => {
  await call(first, "POST", "/manage/create", demo);
  const { body } = await call(first, "POST", "/manage/workers/demo/restart");
  const order = { worker: "demo", slot: "0", spec: body.spec, generation: 2 };
  await store.commit(
    [],
    [
      { put: keys.claim("demo", "0"), value: JSON.stringify({ agent: "a1" }) },
      { put: keys.order("a1", "demo", "0"), value: JSON.stringify(order) },
    ],
  );
  expect((await call(first, "DELETE", "/manage/workers/demo")).status).toBe(204);
  expect((await store.read(["scheduler/revisions/"])).entries).toEqual([]);
  const ending = await call(first, "GET", "/manage/workers/demo");
  expect(ending.body.status).toBe("deleting");
  const again = await call(first, "POST", "/manage/create", demo);
  expect(again.body.generation).toBe(3);
});

test("accepts an empty body, and rejects invalid JSON and foreign origins", async () => {
  await call(first, "POST", "/manage/create", demo);
  const stop = "/manage/workers/demo/stop";
  const json = { "content-type": "application/json" };
  expect((await call(first, "POST", stop, undefined, json)).body.status).toBe("stopped");
  const payload = "{broken";
  const headers = { host: "127.0.0.1:2377", ...json };
  const broken = await first.inject({ method: "POST", url: stop, payload, headers });
  expect(broken.statusCode).toBe(400);
  const foreign = await call(first, "POST", stop, {}, { origin: "http://evil.example" });
  expect(foreign.status).toBe(403);
});

test("drains an agent and ends the drain", async () => {
  expect((await call(first, "POST", "/manage/agents/a1/drain")).status).toBe(404);
  const agent = {
    name: "a1",
    identity: "i",
    host: "h",
    version: "1",
    platform: "linux",
    labels: {},
  };
  const numbers = {
    startedAt: 1,
    reportedAt: 1,
    cpus: 2,
    memoryBytes: 4,
    cpuUsed: 0,
    load: [0, 0, 0],
  };
  const more = { memoryUsedBytes: 1, diskBytes: 1, diskUsedBytes: 1 };
  const value = JSON.stringify({ ...agent, ...numbers, ...more });
  await store.commit([], [{ put: keys.agent("a1"), value }]);
  const drained = await call(first, "POST", "/manage/agents/a1/drain", { reason: "new disk" });
  expect(drained.body).toMatchObject({ state: "drained", drain: { reason: "new disk" } });
  const back = await call(second, "POST", "/manage/agents/a1/drain", { off: true });
  expect(back.body.state).toBe("ready");
});

test("serves a valid OpenAPI document", async () => {
  const { body } = await call(first, "GET", "/openapi.json");
  expect(await new Validator().validate(body)).toEqual({ valid: true });
  expect(Object.keys(body.paths)).toContain("/manage/workers/{name}/roll-back");
});

test("rejects a worker whose orders would be too large for the store", async () => {
  const environment = { TEXT: "a".repeat(100_000) };
  const { status, body } = await call(first, "POST", "/manage/create", {
    ...demo,
    count: 1_000,
    environment,
  });
  expect(status).toBe(400);
  expect(body.message).toContain("too large: 1000 instances");
});

test("stores an uploaded archive for a worker to name, and refuses an unusable one", async () => {
  const upload = (payload: Buffer, type = "application/gzip", more = {}) =>
    call(first, "POST", "/manage/artifacts", payload, { "content-type": type, ...more });
  const archive = tarOf([{ path: "a.js", content: Buffer.alloc(5 * 2 ** 20) }]);
  const { status, body } = await upload(archive);
  expect([status, body.bytes]).toEqual([201, archive.length]);
  expect((await upload(archive)).status).toBe(200);
  const create = (sha256: string) =>
    call(second, "POST", "/manage/create", { ...demo, artifact: { sha256 } });
  expect((await create("0".repeat(64))).body.fields).toMatchObject([{ field: "artifact.sha256" }]);
  expect((await create(body.sha256.toUpperCase())).status).toBe(201);
  expect(await upload(tarOf([{ path: "/a" }]))).toMatchObject({
    status: 400,
    body: { message: 'Cannot store the artifact: the path "/a" leads outside its directory' },
  });
  const huge = await upload(archive, "application/x-tar", { "content-length": `${2 ** 27}` });
  expect(huge.body.message).toContain("larger than 64 MiB");
  expect((await upload(archive, "text/plain")).status).toBe(415);
});

test("refuses an upload while four others are in progress", async () => {
  const upload = (payload: object) =>
    call(first, "POST", "/manage/artifacts", payload, { "content-type": "application/x-tar" });
  const archive = tarOf([{ path: "a.js" }]);
  const bodies = Array.from({ length: 5 }, () => new PassThrough());
  const replies = bodies.map(upload);
  expect((await Promise.race(replies)).status).toBe(429);
  for (const body of bodies) body.end("no archive");
  await Promise.all(replies);
  expect((await upload(archive)).status).toBe(201);
});

test("previews and applies several workers", async () => {
  const apply = async (dryRun: boolean) =>
    (await call(first, "POST", "/manage/apply", { workers: [demo], dryRun })).body.workers;
  expect(await apply(true)).toMatchObject([{ name: "demo", outcome: "created" }]);
  expect(await apply(false)).toMatchObject([{ outcome: "created" }]);
  expect(await apply(true)).toMatchObject([{ outcome: "unchanged", changes: [] }]);
});

test("runs a schedule, restarts the run, and waits for the drain of its agent", async () => {
  await call(first, "POST", "/manage/create", {
    ...demo,
    kind: "job",
    schedule: { cron: "@yearly" },
  });
  const world = new PlanWorld();
  world.agent("a1");
  const put = (key: string, value: unknown) =>
    store.commit([], [{ put: key, value: JSON.stringify(value) }]);
  await put(keys.agent("a1"), world.json(keys.agent("a1")));
  const { status, body: run } = await call(first, "POST", "/manage/workers/demo/run");
  expect(status).toBe(202);
  expect((await call(first, "POST", "/manage/workers/demo/run")).status).toBe(409);
  const { spec } = (await call(first, "GET", "/manage/workers/demo")).body;
  await put(keys.order("a1", "demo", run.slot), {
    worker: "demo",
    slot: run.slot,
    spec,
    generation: 1,
  });
  const restart = (slot: string) =>
    call(first, "POST", `/manage/workers/demo/instances/${slot}/restart`);
  expect([(await restart(run.slot)).status, (await restart("9")).status]).toEqual([200, 404]);
  const drain = (waitMs: number) => call(first, "POST", "/manage/agents/a1/drain", { waitMs });
  expect(await drain(0)).toMatchObject({
    status: 409,
    body: { message: expect.stringContaining("a1 still has 1") },
  });
  const waiting = drain(60_000);
  await store.commit([], [{ delete: keys.order("a1", "demo", run.slot) }]);
  expect((await waiting).body.state).toBe("drained");
  expect((await call(first, "POST", "/manage/rebalance")).body).toEqual({ moves: [], skipped: [] });
});

test("sets, tests and removes the webhook, and counts its alerts in the metrics", async () => {
  const set = await call(first, "PUT", "/manage/webhook", { url: "http://127.0.0.1/token" });
  expect(set.body).toMatchObject({ origin: "http://127.0.0.1", pending: 0 });
  expect((await call(second, "POST", "/manage/webhook/test")).status).toBe(202);
  const metrics = await first.inject({ url: "/metrics", headers: { host: "127.0.0.1" } });
  expect(metrics.body).toContain("\nportal_webhook_pending_alerts 1\n");
  expect((await call(first, "DELETE", "/manage/webhook")).status).toBe(204);
  expect((await call(first, "GET", "/manage/webhook")).status).toBe(404);
});

describe("whenCutOff of a web process", () => {
  const url = "/manage/workers/web";
  const artifact = { sha256: "1".repeat(64), url: "https://example.com/a.tgz" };
  const update = { order: "start-first" };
  const web = { name: "web", run: { shell: "x" }, artifact, expose: { port: 8000 }, update };
  const create = async (body: object) => (await call(first, "POST", "/manage/create", body)).body;
  const stored = async () => (await findWorker(store, "web"))?.record;

  test("is shown, and writing it back changes nothing", async () => {
    const { spec } = await create(web);
    const before = await stored();
    expect(spec.whenCutOff).toBe("run-on");
    expect((await call(first, "GET", `${url}/history`)).body.generations[0].spec).toEqual(spec);
    for (const [method, path, body] of [
      ["PUT", url, spec],
      ["POST", "/manage/create", spec],
      ["POST", "/manage/apply", { workers: [spec] }],
      ["POST", `${url}/deploy`, { artifact, settings: spec }],
    ] as const) {
      expect((await call(first, method, path, body)).status, path).toBe(200);
      expect(await stored(), path).toEqual(before);
    }
    await call(first, "DELETE", url);
    await create(spec);
    expect((await stored())?.spec).toEqual(before?.spec);
  });

  test("becomes stop if a copy no longer lets instances overlap", async () => {
    const { spec } = await create(web);
    const { body } = await call(first, "PUT", url, { ...spec, update: { order: "stop-first" } });
    expect(body.spec.whenCutOff).toBe("stop");
  });

  test("can still be set and removed", async () => {
    const { spec } = await create(web);
    for (const [base, whenCutOff] of [
      [spec, "stop"],
      [spec, "run-on"],
      [spec, "run-on"],
      [spec],
      [web, "run-on"],
    ]) {
      await call(first, "PUT", url, { ...base, whenCutOff });
      expect((await stored())?.spec.whenCutOff).toBe(whenCutOff);
    }
  });
});
