// Compares Set and Get of a single key over the native protocol with Redis, which is configured to
// fsync every write. One load generator (kv-load.c) drives both.
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { freePorts } from "../../test/support/free-ports.mjs";
import { needPackages } from "../../tools/debian-packages.mjs";
import { root } from "../../tools/support.mjs";
import { capture } from "../support/h2load.mjs";
import { measureSpeed } from "../support/measure.mjs";
import { startRedis } from "../support/redis.mjs";

export const title = "The native protocol and Redis";
export const baseline = "Redis";

const program = join(root, "bench/.cache/kv-load");

export function prepare() {
  needPackages({ gcc: "cc", "redis-server": "redis-server" });
  execFileSync("cc", ["-O2", "-o", program, join(root, "bench/support/kv-load.c")]);
}

export async function run(context) {
  const [port] = await freePorts(1);
  const isRedis = context.server.name === baseline;
  const store = await (isRedis
    ? startRedis(context, port)
    : context.start({ args: [`--listen-native-urls=127.0.0.1:${port}`] }));
  const load = async (operation, pipeline, durationMs) => {
    const numbers = [50, pipeline, context.scaled(durationMs) / 1000, 1, 256];
    const args = [isRedis ? "redis" : "portal", port, operation, ...numbers].map(String);
    const { requests, allRequests, seconds, p99Ms } = JSON.parse(await capture(program, args));
    return { count: allRequests, rate: requests / seconds, p99Ms };
  };
  for (const operation of ["Set", "Get"]) {
    for (const pipeline of [1, 20]) {
      const repeat = (durationMs) => load(operation.toLowerCase(), pipeline, durationMs);
      await repeat(1_000);
      const figures = await measureSpeed(store, () => repeat(3_000));
      context.record(`Single key: ${operation}, 50 × ${pipeline}`, figures);
    }
  }
}
