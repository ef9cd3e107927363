// Measures what many connections and large JSON gateway requests cost a member whose heap is capped
// at 256 MiB. A probe reads one key throughout and reports its latency. Each row uses a fresh
// member. Requires Linux and `npm run build`.
//
//     node bench/connections.mjs [--only TEXT] [--command PATH/TO/etcd]
import { once } from "node:events";
import http from "node:http";
import http2 from "node:http2";
import { finished } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { isMainThread, parentPort, Worker, workerData } from "node:worker_threads";
import { portalScript, startPortal } from "../test/support/servers.mjs";
import { cpuSeconds, memoryMegabytes } from "./support/process-stats.mjs";

const agent = new http.Agent({ keepAlive: true });
const sessions = [];
const oneKey = JSON.stringify({ key: btoa("k") });
const allKeys = JSON.stringify({ key: btoa("l/"), range_end: btoa("l0") });
/** A framed WatchRequest that creates a watch of "k". */
const watchRequest = Buffer.from("00000000050a030a016b", "hex");

const rows = [
  ...[1000, 10_000].flatMap((count) => [
    [`${count} gRPC connections, a watch each`, (url) => repeat(count, 20, () => grpcWatch(url))],
    [
      `${count} HTTP/1.1 connections, a watch each`,
      (url) => repeat(count, 20, () => jsonWatch(url)),
    ],
  ]),
  ["JSON: 50 puts of 1.4 MB", posts(50, "kv/put", { key: "YQ==", value: base64Of(1_400_000) })],
  [
    "JSON: 3 bodies of a million objects, refused",
    posts(3, "kv/txn", { success: Array(1e6).fill({}) }, 400),
  ],
  ...[20_000, 200_000].map((keys) => [`JSON: a list of ${keys} keys`, lists(1), fill(keys, 100)]),
  ...[30, 300].map((size) => [
    `JSON: 4 lists of ${size} MB at once`,
    lists(4),
    fill(size * 100, 10_000),
  ]),
];

await (isMainThread ? main() : probe(workerData));

async function main() {
  const options = { only: { type: "string", default: "" }, command: { type: "string" } };
  const { only, command } = parseArgs({ options }).values;
  console.log(
    "| | CPU time, s | Added memory, MiB | Probe p99, ms | Longest, ms |\n|---|---:|---:|---:|---:|",
  );
  for (const [name, work, prepare] of rows.filter(([name]) => name.includes(only))) {
    const env = { NODE_OPTIONS: "--max-old-space-size=256" };
    const server = await startPortal({
      command: command ? [command] : [portalScript, "etcd"],
      env,
    });
    try {
      const url = `http://${server.endpoint}`;
      // Wait for the prepared data to be flushed, so that the flush is not measured.
      await prepare?.(url).then(() => sleep(1500));
      console.log(`| ${name} | ${(await measure(server.pid, url, work)).join(" | ")} |`);
    } finally {
      await server.kill();
      for (const open of [agent, ...sessions.splice(0)]) open.destroy();
      await server.stop();
    }
  }
}

async function measure(pid, url, work) {
  const reader = new Worker(new URL(import.meta.url), { workerData: url });
  await once(reader, "message");
  const [cpuBefore, memoryBefore] = [cpuSeconds(pid), memoryMegabytes(pid).total];
  let peak = memoryBefore;
  const sampler = setInterval(() => {
    peak = Math.max(peak, memoryMegabytes(pid).total);
  }, 10);
  await work(url).finally(() => clearInterval(sampler));
  const cpu = cpuSeconds(pid) - cpuBefore;
  reader.postMessage("stop");
  const [latencies] = await once(reader, "message");
  await reader.terminate();
  const p99 = latencies[Math.floor(latencies.length * 0.99)];
  return [cpu.toFixed(2), ...[peak - memoryBefore, p99, latencies.at(-1)].map(Math.round)];
}

/**
 * Reads one key repeatedly and reports the latencies. It runs on a worker thread so that the load
 * generator cannot delay it.
 */
async function probe(url) {
  const latencies = [];
  let isStopped = false;
  parentPort.once("message", () => {
    isStopped = true;
  });
  await repeat(100, 1, () => post(url, "kv/range", oneKey));
  parentPort.postMessage("ready");
  while (!isStopped) {
    const startMs = performance.now();
    await post(url, "kv/range", oneKey);
    latencies.push(performance.now() - startMs);
    await sleep(2);
  }
  parentPort.postMessage(latencies.sort((a, b) => a - b));
}

function grpcWatch(url) {
  const session = http2.connect(url).on("error", () => {});
  sessions.push(session);
  const head = { ":method": "POST", ":path": "/etcdserverpb.Watch/Watch", te: "trailers" };
  const stream = session.request({ ...head, "content-type": "application/grpc" });
  stream.on("error", () => {}).write(watchRequest);
  return once(stream, "data");
}

async function jsonWatch(url) {
  await once(await begin(url, "watch", `{"create_request":${oneKey}}`), "data");
}

function posts(count, path, message, status) {
  return (url) => {
    const body = Buffer.from(JSON.stringify(message));
    return repeat(count, 1, () => post(url, path, body, status));
  };
}

function lists(count) {
  return (url) => repeat(count, count, () => post(url, "kv/range", allKeys));
}

function fill(keys, valueBytes) {
  const value = base64Of(valueBytes);
  let made = 0;
  const put = () => ({ request_put: { key: btoa(`l/${String(made++).padStart(9, "0")}`), value } });
  const hundred = () => JSON.stringify({ success: Array.from({ length: 100 }, put) });
  return (url) => repeat(keys / 100, 4, () => post(url, "kv/txn", hundred()));
}

function base64Of(bytes) {
  return Buffer.alloc(bytes, "v").toString("base64");
}

async function repeat(count, concurrency, work) {
  let left = count;
  const worker = async () => {
    while (left-- > 0) await work();
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
}

async function post(url, path, body, status) {
  await finished((await begin(url, path, body, status)).resume());
}

async function begin(url, path, body, status = 200) {
  const request = http
    .request(`${url}/v3/${path}`, { method: "POST", agent })
    .on("error", () => {});
  const [response] = await once(request.end(body), "response");
  if (response.statusCode !== status)
    throw new Error(`${path} returned HTTP status ${response.statusCode}`);
  return response;
}
