// Runs etcd's own `benchmark` tool against one member, on many keys with values of 256 bytes.
import { binary } from "../../test/interop/binaries.mjs";
import { capture } from "../support/h2load.mjs";
import { measureSpeed } from "../support/measure.mjs";

export const title = "etcd's benchmark tool";

export function prepare() {
  binary("benchmark");
}

export async function run({ start, scaled, record }) {
  const store = await start();
  const tool = binary("benchmark");
  const keys = "--key-size=16 --key-space-size=1000000 --val-size=256";
  const rows = {
    "Put, 1,000 clients": `put --conns=100 --clients=1000 --total=${scaled(40_000)} ${keys}`,
    "Txn of 4 puts, 100 clients": `txn-put --conns=10 --clients=100 --total=${scaled(15_000)} --txn-ops=4 ${keys}`,
    "Lease keep-alive, 100 clients": `lease-keepalive --conns=10 --clients=100 --total=${scaled(40_000)}`,
    "Watch events, 1,000 watchers": `watch --conns=10 --clients=10 --streams=10 --watch-per-stream=100 --watched-key-total=100 --put-total=${scaled(5_000)}`,
  };
  for (const [row, words] of Object.entries(rows)) {
    const args = [`--endpoints=${store.members[0].endpoint}`, ...words.split(" ")];
    record(row, await measureSpeed(store, async () => parseSummary(await capture(tool, args))));
  }
}

/** Parses the last summary in the tool's output. */
function parseSummary(output) {
  const last = (pattern) => Number([...output.matchAll(pattern)].at(-1)?.[1]);
  const rate = last(/Requests\/sec:\s+([\d.]+)/g);
  if (Number.isNaN(rate) || output.includes("Error distribution")) {
    throw new Error(`etcd's benchmark tool failed:\n${output.slice(-2_000)}`);
  }
  const count = rate * last(/Total:\s+([\d.]+) secs/g);
  return { rate, count, p99Ms: 1000 * last(/99% in ([\d.]+) secs/g) };
}
