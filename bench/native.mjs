// Compares Set and Get over the native protocol with Redis 7, configured to fsync every write. One
// load generator (kv-load.c) drives both. This script starts the installed redis-server on a free
// port.

import { spawn, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { freePorts } from "../test/support/free-ports.mjs";
import { startPortal } from "../test/support/servers.mjs";
import { needPackages } from "../tools/debian-packages.mjs";
import { capture } from "./h2load.mjs";
import { cpuSeconds } from "./process-stats.mjs";

const here = dirname(fileURLToPath(import.meta.url));
const program = join(here, ".cache/kv-load");
const valueBytes = 256;
/** Every request uses the same key, as in redis-benchmark. */
const keys = 1;

export const nativeRows = [
  nativeRow("set", 1, "Set, 50 connections, one at a time each"),
  nativeRow("set", 20, "Set, 50 connections x 20 in flight"),
  nativeRow("get", 1, "Get, 50 connections, one at a time each"),
  nativeRow("get", 20, "Get, 50 connections x 20 in flight"),
];

function nativeRow(operation, pipeline, title) {
  return { id: `native-${operation}-${pipeline}`, title, goal: "1 x", operation, pipeline };
}

/** Builds the load generator. Throws if a required package is missing or the build fails. */
export function prepareNative() {
  needPackages({ gcc: "cc", "redis-server": "redis-server" });
  mkdirSync(dirname(program), { recursive: true });
  const built = spawnSync("cc", ["-O2", "-o", program, join(here, "kv-load.c")], {
    encoding: "utf8",
  });
  if (built.status !== 0) throw new Error(`cannot build kv-load.c: ${built.stderr}`);
}

/**
 * Measures a server of `kind` ("redis" or "portal"). Calls `record` with each row's rate, latencies
 * and CPU time.
 */
export async function measureNative({ kind, rows, seconds, nodeFlags, record }) {
  const [port] = await freePorts(1);
  const args = [`--listen-native-urls=127.0.0.1:${port}`];
  const server = await (kind === "redis" ? startRedis(port) : startPortal({ args, nodeFlags }));
  const load = async (operation, connections, pipeline, forSeconds) => {
    const numbers = [connections, pipeline, forSeconds, keys, valueBytes];
    return JSON.parse(await capture(program, [kind, port, operation, ...numbers].map(String)));
  };
  try {
    await load("fill", 1, 1, 10);
    for (const { id, operation, pipeline } of rows) {
      await load(operation, 50, pipeline, 1);
      const cpuBefore = cpuSeconds(server.pid);
      const result = await load(operation, 50, pipeline, seconds);
      const cpu = cpuSeconds(server.pid) - cpuBefore;
      const cpuMicros = (cpu / result.allRequests) * 1e6;
      record(id, { ...result, rate: result.requests / result.seconds, cpuMicros });
    }
  } finally {
    await server.stop();
  }
}

async function startRedis(port) {
  const folder = mkdtempSync(join(tmpdir(), "redis-"));
  const settings = { port, bind: "127.0.0.1", dir: folder, appendonly: "yes" };
  const flags = Object.entries({ ...settings, appendfsync: "always", save: "" });
  const child = spawn(
    "redis-server",
    flags.flatMap(([name, value]) => [`--${name}`, String(value)]),
    { stdio: ["ignore", "pipe", "inherit"] },
  );
  const ended = new Promise((resolve) => child.on("close", resolve));
  await new Promise((resolve, reject) => {
    child.on("error", reject);
    child.on("close", () => reject(new Error("redis-server exited during startup")));
    child.stdout.on("data", (text) => String(text).includes("Ready to accept") && resolve());
  });
  const stop = async () => {
    child.kill("SIGTERM");
    await ended;
    rmSync(folder, { recursive: true, force: true });
  };
  return { pid: child.pid, stop };
}
