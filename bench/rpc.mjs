// Compares Portal's gRPC library with grpc-js, connect-node and grpc-go on unary and streaming
// echoes of 100 bytes. The libraries run in turn for several rounds, and the report shows medians.
// Every server receives the same load, and every client calls the same server. A last step measures
// the memory of 10,000 calls in flight.
//
//     npm run bench -- rpc [--quick] [--rounds N] [--seconds N] [--out FILE]
//       --quick      run one round of one second per figure
//       --seconds N  duration per figure, after a warm-up of N/2; raise it on a busy machine
import { spawn } from "node:child_process";
import { once } from "node:events";
import { loadavg } from "node:os";
import { dirname, join, relative } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { binary } from "../test/interop/binaries.mjs";
import { ensureBuilt } from "../tools/build.mjs";
import { root } from "../tools/support.mjs";
import { capture, h2load, requireH2load } from "./support/h2load.mjs";
import { describeMachine } from "./support/machine.mjs";
import { cpuSeconds } from "./support/process-stats.mjs";
import { formatNumber, median, table, writeTables } from "./support/report.mjs";

const { values: options } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: "boolean", default: false },
    rounds: { type: "string" },
    seconds: { type: "string" },
    out: { type: "string" },
  },
});
const here = dirname(fileURLToPath(import.meta.url));
const rounds = Number(options.rounds ?? (options.quick ? 1 : 3));
const seconds = Number(options.seconds ?? (options.quick ? 1 : 4));
const connections = 4;
const calls = 64;
const heldCalls = 10_000;

ensureBuilt();
requireH2load();
const goEcho = binary("grpc-echo");
const peers = ["portal", "portal/grpc-js", "grpc-js", "connect-node", "grpc-go"];
const rows = {
  "server-unary": "server, unary",
  "server-stream": "server, streams",
  "client-unary": "client, unary",
  "client-stream": "client, streams",
};
const memoryRows = {
  liveBytes: "in use after a collection",
  residentBytes: "resident",
  garbageBytes: "garbage on the heap, start to end",
};
const results = [];
const loadBefore = loadAverage();
/** A google.protobuf.BytesValue of 100 bytes, after gRPC's 5-byte message prefix. */
const echoRequest = {
  path: "/bench.Echo/Unary",
  body: Buffer.concat([Buffer.from([0, 0, 0, 0, 102, 10, 100]), Buffer.alloc(100)]),
};

for (let round = 1; round <= rounds; round += 1) {
  for (const peer of peers) {
    console.log(`bench: round ${round} of ${rounds}: ${peer}`);
    await measureServer(peer);
    await measureClient(peer);
  }
}
for (const peer of peers) await measureMemory(peer);
report();

/** Returns the program and arguments that run a peer. rpc-peers.mjs describes `args`. */
function commandOf(peer, ...args) {
  if (peer === "grpc-go") return [goEcho, args];
  return [process.execPath, ["--expose-gc", join(here, "rpc-peers.mjs"), peer, ...args]];
}

async function measureServer(peer) {
  const server = await startServer(peer);
  try {
    const load = { endpoint: server.address, request: echoRequest, connections };
    const streams = calls / connections;
    // Warm up, and estimate the number of requests that fills the measurement time.
    let count = 1_000;
    for (const time of [seconds / 2, seconds]) {
      const { rate } = await h2load({ ...load, streams, count });
      count = Math.ceil(rate * time);
    }
    await recordServer(peer, "server-unary", server.pid, async () => {
      const result = await h2load({ ...load, streams, count });
      return { requests: count, seconds: count / result.rate };
    });
    record(peer, "server-stream", await streamTo(server));
  } finally {
    await server.stop();
  }
}

/**
 * Measures a server with the Go streaming client. The client prints its first line after the
 * warm-up, and the server's CPU time is counted from then.
 */
async function streamTo({ address, pid }) {
  const args = ["stream", address, connections, calls, seconds].map(String);
  const client = spawn(goEcho, args, { stdio: ["ignore", "pipe", "inherit"], timeout: 60_000 });
  let cpuBefore;
  for await (const line of createInterface(client.stdout)) {
    if (cpuBefore !== undefined)
      return { ...JSON.parse(line), cpuSeconds: cpuSeconds(pid) - cpuBefore };
    cpuBefore = cpuSeconds(pid);
  }
  throw new Error("the streaming client exited without printing its results");
}

async function measureClient(peer) {
  const server = await startServer("grpc-go");
  try {
    for (const kind of ["unary", "stream"]) {
      record(peer, `client-${kind}`, (await runClient(peer, kind, server.address)).at(-1));
    }
  } finally {
    await server.stop();
  }
}

async function measureMemory(peer) {
  const [command, args] = commandOf(peer, "memory", connections, heldCalls);
  const output = await capture(command, args.map(String), { timeoutMs: 120_000 });
  for (const [row, bytes] of Object.entries(JSON.parse(output))) {
    results.push({ peer, row, mebibytes: bytes / 2 ** 20 });
  }
}

/**
 * Runs a peer's client against a server. Resolves to the results of the warm-up and of the measured
 * run, in that order.
 */
async function runClient(peer, kind, address) {
  const [command, args] = commandOf(peer, kind, address, connections, calls, seconds);
  const output = await capture(command, args.map(String), { timeoutMs: 60_000 });
  return output
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
}

async function recordServer(peer, row, pid, run) {
  const cpuBefore = cpuSeconds(pid);
  const result = await run();
  record(peer, row, { ...result, cpuSeconds: cpuSeconds(pid) - cpuBefore });
}

function record(peer, row, result) {
  const rate = result.requests / result.seconds;
  const cpuMicros = (result.cpuSeconds / result.requests) * 1e6;
  results.push({ peer, row, rate, cpuMicros });
  const micros = formatNumber(cpuMicros);
  console.log(`bench:   ${rows[row]}: ${formatNumber(rate)}/s, ${micros} µs of CPU each`);
}

async function startServer(peer) {
  const child = spawn(...commandOf(peer, "server"), { stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(child, "close");
  const [port] = await Promise.race([
    once(createInterface(child.stdout), "line"),
    ended.then(([status]) =>
      Promise.reject(new Error(`${peer} exited during startup with status ${status}`)),
    ),
  ]);
  const stop = async () => {
    child.kill("SIGKILL");
    await ended;
  };
  return { address: `127.0.0.1:${port}`, pid: child.pid, stop };
}

function report() {
  const pick = (peer, row, name) =>
    formatNumber(
      median(results.filter((one) => one.peer === peer && one.row === row).map((one) => one[name])),
    );
  const tableOf = (heading, titles, name) =>
    table(
      [heading, ...peers],
      Object.entries(titles).map(([row, title]) => [
        title,
        ...peers.map((peer) => pick(peer, row, name)),
      ]),
    );
  const [cores, , node] = describeMachine();
  const tables = [
    `${rounds} round${rounds === 1 ? "" : "s"}, medians; requests a ` +
      "second, and CPU time of the measured process for each.",
    `- ${cores}\n- ${node}\n- load of the machine at the beginning and at the end: ${loadBefore}, ${loadAverage()}`,
    tableOf("a second", rows, "rate"),
    tableOf("CPU µs each", rows, "cpuMicros"),
    tableOf(`MiB for ${formatNumber(heldCalls)} calls in flight`, memoryRows, "mebibytes"),
  ].join("\n\n");
  const file = options.out ?? join(here, ".cache/rpc.md");
  writeTables(file, tables);
  console.log(`\n${tables}\n\nbench: written to ${relative(root, file)}`);
}

/**
 * Returns the one-minute load average. Rates are unreliable when it exceeds the number of cores.
 */
function loadAverage() {
  return loadavg()[0].toFixed(1);
}
