// Visits a site until SIGTERM, and then prints a report as JSON. No request is retried.
//
//     node visitors.mjs URL [--shop]
//
// Every visitor loads the page and its scripts. With --shop, the visitors also upload files, which
// are read back at the end, and 20 socket.io clients stay connected.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { Agent, request } from "node:https";
import { createRequire } from "node:module";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const [, , url, isShop] = process.argv;
const report = { requests: 0, slowestMs: 0, disconnects: 0, failures: [] };
const versions = new Set();
const uploads = [];
const keepAlive = new Agent({ keepAlive: true });
const noteFailure = (error) => report.failures.push(`${new Date().toISOString()} ${error.message}`);
let isStopping = false;
process.on("SIGTERM", () => {
  isStopping = true;
});

const sockets = isShop ? await Promise.all(Array.from({ length: 20 }, connect)) : [];
await visit(keepAlive);
console.log("started");
// One visitor opens a new connection for every request.
await Promise.all([keepAlive, keepAlive, keepAlive, false].map(keepVisiting));
await visit(keepAlive).catch(noteFailure);
if (isShop) await checkShop().catch(noteFailure);
console.log(JSON.stringify({ ...report, uploads: uploads.length, versions: [...versions].sort() }));
process.exit();

async function keepVisiting(agent) {
  for (; !isStopping; await sleep(50)) await visit(agent).catch(noteFailure);
}

async function visit(agent) {
  const page = await call(agent, "/");
  versions.add(/version-\d/.exec(page)[0]);
  for (const [, script] of page.matchAll(/<script src="([^"]+)"/g)) await call(agent, script);
  if (!isShop) return;
  const name = randomUUID();
  await call(agent, `/uploads/${name}`, name);
  uploads.push(name);
}

async function call(agent, path, body) {
  const startedMs = performance.now();
  const method = body ? "POST" : "GET";
  const headers = { "content-type": "text/plain" };
  const options = { agent, method, headers, signal: AbortSignal.timeout(30_000) };
  const [response] = await once(request(url + path, options).end(body), "response");
  const content = await text(response);
  report.requests += 1;
  report.slowestMs = Math.max(report.slowestMs, Math.round(performance.now() - startedMs));
  assert(response.statusCode < 300, `${method} ${path}: ${response.statusCode}`);
  return content;
}

/** Connects with the default transports, so the handshake takes several requests without cookies. */
async function connect() {
  const { io } = createRequire("/dependencies/shop/")("socket.io-client");
  const socket = io(url, { forceNew: true }).on("disconnect", () => report.disconnects++);
  await new Promise((resolve, reject) => socket.on("connect", resolve).on("connect_error", reject));
  return socket;
}

async function checkShop() {
  const rows = new Set(JSON.parse(await call(keepAlive, "/uploads")));
  for (const name of uploads) {
    assert(rows.has(name), `the row of ${name} is lost`);
    assert.equal(await call(keepAlive, `/uploads/${name}`), name);
  }
  for (const socket of sockets) await socket.timeout(30_000).emitWithAck("echo", "hello");
}
