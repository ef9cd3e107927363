// Visits a site that has several addresses until SIGTERM, and then prints a report as JSON.
//
//     node visitors.mjs URL ADDRESS...
//
// Like a browser, a visitor tries the next address only if it cannot connect, or if its connection
// dies without a response. An error status is a failure, and is not retried. Visits start at a fixed
// rate and at each address in turn, so a server that hangs cannot hide its failures.
import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";

const url = new URL(process.argv[2]);
const addresses = process.argv.slice(3);
const isSecure = url.protocol === "https:";
const intervalMs = 100;
const connectTimeoutMs = 1000;
const responseTimeoutMs = 20_000;

const pages = new Set();
const failures = [];
const visits = [];
let slowestMs = 0;
let isStopping = false;
process.on("SIGTERM", () => {
  isStopping = true;
});

console.log("started");
for (; !isStopping; await sleep(intervalMs)) visits.push(visit(visits.length));
await Promise.all(visits);
const times = failures.map(({ startedAt }) => startedAt);
console.log(
  JSON.stringify({
    visits: visits.length,
    failed: failures.length,
    /** The time between the starts of the first and the last visit that failed. */
    failingMs: times.length > 0 ? Math.max(...times) - Math.min(...times) + intervalMs : 0,
    /** The longest wait for a response on a connection that stayed alive. */
    slowestMs,
    pages: [...pages].sort().slice(0, 20),
    failures: [...failures.slice(0, 3), ...failures.slice(3).slice(-3)],
  }),
);

async function visit(turn) {
  const startedAt = Date.now();
  const errors = [];
  for (let tried = 0; tried < addresses.length; tried++) {
    const address = addresses[(turn + tried) % addresses.length];
    try {
      const { status, page } = await load(address);
      if (status === 200) return void pages.add(page.slice(0, 100));
      errors.push(`${address}: status ${status} ${page.slice(0, 100).trim()}`);
      break;
    } catch (error) {
      errors.push(`${address}: ${error.message}`);
      // A server that still accepts connections has failed this visitor itself.
      if (error.isConnected && (await accepts(address))) break;
    }
  }
  failures.push({ startedAt, error: errors.join(", ") });
}

async function load(address) {
  const plain = await open(address);
  const startedMs = performance.now();
  try {
    const socket = isSecure ? connectTls({ socket: plain, servername: url.hostname }) : plain;
    const signal = AbortSignal.timeout(responseTimeoutMs);
    const options = { createConnection: () => socket, headers: { host: url.host }, signal };
    const request = (isSecure ? httpsRequest : httpRequest)(url, options).end();
    const [response] = await once(request, "response");
    const page = await text(response);
    slowestMs = Math.max(slowestMs, Math.round(performance.now() - startedMs));
    return { status: response.statusCode, page };
  } catch (error) {
    throw Object.assign(new Error(error.message), { isConnected: true });
  } finally {
    plain.destroy();
  }
}

async function open(address) {
  const socket = connect(Number(url.port) || (isSecure ? 443 : 80), address);
  try {
    await once(socket, "connect", { signal: AbortSignal.timeout(connectTimeoutMs) });
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

function accepts(address) {
  return open(address).then(
    (socket) => Boolean(socket.destroy()),
    () => false,
  );
}
