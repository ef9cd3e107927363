// Measures an Express app with a session store and a rate limiter (../node-app/app.mjs). Embedded
// Portal runs beside better-sqlite3, and a Portal server beside Redis.
//
// 5,000 users log in, and then random users send requests. Nine in ten only read their session,
// which express-session then touches, and the tenth changes it. Every store syncs a write before it
// replies. The peers' adapters write at each touch, and Portal's about once a minute for each
// session. In the rows "every session saved" and "limiter", all stores write once for each request.
//
// The two apps run at once and take turns under load, because a virtual machine's speed drifts. CPU
// time is the sum of the app and its store's server.
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { installedFromLock } from "../../test/platforms/downloads.mjs";
import { freePorts } from "../../test/support/free-ports.mjs";
import { spawnServer } from "../../test/support/servers.mjs";
import { needPackages } from "../../tools/debian-packages.mjs";
import { root } from "../../tools/support.mjs";
import { HttpConnection } from "../support/http-connection.mjs";
import { drive, inTurn, measure } from "../support/measure.mjs";
import { startRedis } from "../support/redis.mjs";
import { median } from "../support/report.mjs";

export const title = "Sessions and rate limits in Express";
export const baseline = "Peer";
export const isConcurrent = true;

const appFolder = join(root, "bench/node-app");
const users = 5_000;
const maxConnections = 50;
const turnMs = 500;
const loads = [
  { name: "sessions and limiter", path: "/both", warmUpTurns: 10 },
  { name: "sessions", path: "/sessions" },
  { name: "every session saved", path: "/sessions", editEvery: 1 },
  { name: "limiter", path: "/limiter" },
  { name: "both, one connection", path: "/both", inFlight: 1 },
];
let modules;

export function prepare(job) {
  if (job.checkout) return "It compares Portal with SQLite and Redis, not with a commit.";
  if (Number.parseInt(process.versions.node, 10) < 22) return "Its packages need Node.js 22.";
  needPackages({ "redis-server": "redis-server" });
  modules = installedFromLock(appFolder);
}

export async function run(context) {
  const isPeer = context.server.name === baseline;
  const directory = mkdtempSync(join(context.folder, "app-"));
  await measureApp(context, "Embedded, beside SQLite", [isPeer ? "sqlite" : "embedded", directory]);
  const { pids, endpoint } = await inTurn(() => startServer(context, isPeer));
  await measureApp(context, "Server, beside Redis", [isPeer ? "redis" : "portal", endpoint], pids);
}

async function startServer(context, isPeer) {
  if (!isPeer) {
    const { pids, members } = await context.start();
    return { pids, endpoint: members[0].endpoint };
  }
  const [port] = await freePorts(1);
  return { ...(await startRedis(context, port)), endpoint: `127.0.0.1:${port}` };
}

async function measureApp({ folder, defer, scaled, record }, pair, args, serverPids = []) {
  const { app, port } = await inTurn(() => startApp(args, defer));
  const connections = Array.from({ length: maxConnections }, () => new HttpConnection(port));
  const headers = await inTurn(() => logIn(connections, scaled(users)));
  for (const { name, path, inFlight = maxConnections, editEvery = 10, warmUpTurns = 1 } of loads) {
    const send = (index, lane) => {
      const user = headers[Math.floor(Math.random() * headers.length)];
      return connections[lane].get(index % editEvery === 0 ? `${path}?edit` : path, user);
    };
    const takeTurns = (count) => driveInTurns({ inFlight, durationMs: turnMs }, send, count);
    await takeTurns(scaled(warmUpTurns));
    const store = { pids: [app.pid, ...serverPids], folder };
    const { rate, p99Ms, cpuMicros } = await measure(store, () => takeTurns(scaled(5)));
    record(`${pair}: ${name}`, { rate, p99Ms, cpuMicros });
  }
  for (const connection of connections) connection.close();
  await inTurn(() => app.terminate());
}

async function startApp(args, defer) {
  const command = [process.execPath, join(appFolder, "app.mjs"), modules, ...args];
  const app = spawnServer({ name: "app", command, env: { NODE_ENV: "production" } });
  // After its port, the app prints only the errors behind failed requests.
  defer(() =>
    app.terminate().then(() => process.stderr.write(app.output.replace(/^port.*\n/, ""))),
  );
  for (let waitedMs = 0; waitedMs < 60_000; waitedMs += 20) {
    const port = /^port (\d+)\n/m.exec(app.output)?.[1];
    if (port) return { app, port: Number(port) };
    if (await Promise.race([app.exited, sleep(20)])) break;
  }
  throw new Error(`the app did not start:\n${app.output}`);
}

/** Resolves to the request headers of each user. */
async function logIn(connections, count) {
  const headers = [];
  await drive({ inFlight: connections.length, count }, async (user, lane) => {
    const address = `X-Forwarded-For: 10.${user >> 16}.${(user >> 8) & 255}.${user & 255}\r\n`;
    const response = await connections[lane].get("/login", address);
    headers.push(`${address}Cookie: ${/Set-Cookie: ([^;]+)/.exec(response)[1]}\r\n`);
  });
  return headers;
}

/** The p99 latency is the median of the turns' values. */
async function driveInTurns(load, send, turns) {
  let [count, elapsedMs] = [0, 0];
  const p99s = [];
  for (let turn = 0; turn < turns; turn += 1) {
    await inTurn(async () => {
      const startedMs = performance.now();
      const result = await drive(load, send);
      elapsedMs += performance.now() - startedMs;
      count += result.count;
      p99s.push(result.p99Ms);
    });
  }
  return { count, rate: (1000 * count) / elapsedMs, p99Ms: median(p99s) };
}
