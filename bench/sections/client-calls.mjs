// Measures the CPU time that a small call costs the application, with Portal's client and with ioredis.
// Each client has a process of its own, so that it does not pay for another's garbage. Run as a program,
// this file is that process.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { installedFromLock } from "../../test/platforms/downloads.mjs";
import { freePorts } from "../../test/support/free-ports.mjs";
import { needPackages } from "../../tools/debian-packages.mjs";
import { root } from "../../tools/support.mjs";
import { inTurn } from "../support/measure.mjs";
import { startRedis } from "../support/redis.mjs";

export const title = "Small calls in the application";
export const baseline = "ioredis";
export const isConcurrent = true;

const rows = ["Put", "Get", "New key with a TTL", "Count"];
const callers = 50;
const keys = 5_000;
const value = "v".repeat(200);

export function prepare() {
  needPackages({ "redis-server": "redis-server" });
}

export function setUp(context) {
  return inTurn(async () => {
    const app = fork(import.meta.filename, await startServer(context));
    const failure = once(app, "close").then(() => assert.fail("the application has exited"));
    const answer = async () => (await Promise.race([once(app, "message"), failure]))[0];
    context.defer(() => app.kill());
    await answer();
    const measure = (row) => {
      app.send({ row, count: context.scaled(20_000) });
      return answer();
    };
    for (const row of rows) await measure(row);
    return measure;
  });
}

export async function run({ record }, measure) {
  for (const row of rows) record(row, await inTurn(() => measure(row)));
}

async function startServer(context) {
  const checkout = context.server.root;
  if (checkout) return ["portal", checkout, (await context.start()).members[0].endpoint];
  const [port] = await freePorts(1);
  await startRedis(context, port);
  return ["redis", installedFromLock(join(root, "bench/node-app")), String(port)];
}

async function callsOf(kind, folder, address) {
  let serial = 0;
  if (kind === "redis") {
    const redis = new (createRequire(import.meta.url)(join(folder, "ioredis")))(Number(address));
    return {
      Put: (key) => redis.set(key, value),
      Get: async (key) => assert.equal(await redis.get(key), value),
      "New key with a TTL": (key) => redis.set(`${key}/${serial++}`, value, "PX", 3_600_000),
      Count: (key) => redis.incr(`count/${key}`),
    };
  }
  const { Client } = await import(pathToFileURL(join(folder, "dist/src/index.js")));
  const client = new Client({ endpoints: [address] });
  return {
    Put: (key) => client.put(key, value),
    Get: async (key) => assert.equal((await client.get(key)).text, value),
    "New key with a TTL": (key) => client.put(`${key}/${serial++}`, value, { ttlMs: 3_600_000 }),
    Count: (key) => client.update(`count/${key}`, (kv) => String(Number(kv?.text ?? 0) + 1)),
  };
}

if (process.argv[1] === import.meta.filename) {
  const calls = await callsOf(...process.argv.slice(2));
  process.on("disconnect", () => process.exit());
  process.on("message", async ({ row, count }) => {
    const [before, startedMs] = [process.cpuUsage(), performance.now()];
    let next = 0;
    const callInTurn = async () => {
      while (next < count) await calls[row](`key/${next++ % keys}`);
    };
    await Promise.all(Array.from({ length: callers }, callInTurn));
    const { user, system } = process.cpuUsage(before);
    const rate = (1000 * count) / (performance.now() - startedMs);
    process.send({ rate, cpuMicros: (user + system) / count });
  });
  process.send({});
}
