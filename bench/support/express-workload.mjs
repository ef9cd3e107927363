// Measures an Express app with a session store and a rate limiter (../node-app/app.mjs).
//
// 5,000 users log in, and then random users send requests. Nine in ten only read their session,
// which express-session then touches, and the tenth changes it. Every store syncs a write before it
// replies. The peers' adapters write at each touch, and Portal's about once a minute for each
// session. In the rows "every session saved" and "limiter", all stores write once for each request.
//
// The apps run at once and take turns under load, because a virtual machine's speed drifts. CPU
// time is the sum of the app and its store's server.
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { installedFromLock } from "../../test/platforms/downloads.mjs";
import { spawnServer } from "../../test/support/servers.mjs";
import { root } from "../../tools/support.mjs";
import { HttpConnection } from "./http-connection.mjs";
import { drive, inTurn, measure } from "./measure.mjs";
import { median } from "./report.mjs";

const appFolder = join(root, "bench/node-app");
const users = 5_000;
const maxConnections = 50;
const turnMs = 500;
const loads = [
  { name: "Sessions and limiter", path: "/both" },
  { name: "Sessions", path: "/sessions" },
  { name: "Every session saved", path: "/sessions", editEvery: 1 },
  { name: "Limiter", path: "/limiter" },
  { name: "Sessions and limiter, on one connection", path: "/both", inFlight: 1 },
];
let modules;

export function prepare() {
  if (Number.parseInt(process.versions.node, 10) < 22) return "Its packages need Node.js 22.";
  modules = installedFromLock(appFolder);
}

/**
 * `startStore(isBlocking)` resolves to the app's arguments and the processes of its store. The peers
 * always write on their main thread, so this checkout is also measured with `--blocking-wal-writes`.
 */
export function setUpApps(context, startStore) {
  const blocking = ", writing on the main thread";
  const checkout = context.server.root;
  return Promise.all([
    setUpApp(context, () => startStore(false), checkout ? [""] : ["", blocking]),
    ...(checkout === root ? [setUpApp(context, () => startStore(true), [blocking])] : []),
  ]);
}

export function run({ scaled, record }, apps) {
  const measureApp = async ({ store, takeTurns, suffixes }) => {
    for (const load of loads) {
      const { rate, p99Ms, cpuMicros } = await measure(store, () => takeTurns(load, scaled(5)));
      for (const suffix of suffixes) record(load.name + suffix, { rate, p99Ms, cpuMicros });
    }
  };
  return Promise.all(apps.map(measureApp));
}

/** Starts an app for all rounds, logs its users in and warms it up with every load. */
async function setUpApp({ server, folder, defer, scaled }, startStore, suffixes) {
  const { args, pids } = await inTurn(startStore);
  const { app, port } = await inTurn(() => startApp([...args, server.root ?? root], defer));
  const connections = Array.from({ length: maxConnections }, () => new HttpConnection(port));
  defer(() => connections.map((connection) => connection.close()));
  const headers = await inTurn(() => logIn(connections, scaled(users)));
  const takeTurns = ({ path, inFlight = maxConnections, editEvery = 10 }, count) => {
    const send = (index, lane) => {
      const user = headers[Math.floor(Math.random() * headers.length)];
      return connections[lane].get(index % editEvery === 0 ? `${path}?edit` : path, user);
    };
    return driveInTurns({ inFlight, durationMs: turnMs }, send, count);
  };
  for (const load of loads) await takeTurns(load, scaled(3));
  return { store: { pids: [app.pid, ...pids], folder }, takeTurns, suffixes };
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
