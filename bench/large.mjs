// Measures the cost of single large requests, and the latency of a probe that reads concurrently.
// Each trial runs at its base size and at ten times that size, each time on a fresh member. A full
// run takes about two minutes.
//
//     npm run bench -- large [--only NAME,...] [--times 1,10] [--server portal|etcd]
//                            [--members N] [--limit-mb N] [--out FILE]
//       --only NAME   run these trials of large-trials.mjs; prints the rows and writes no file
//       --members N   start a cluster and measure its leader; writes no file
//       --limit-mb N  limit Portal's memory, including the page cache; requires root

import { once } from "node:events";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Worker } from "node:worker_threads";
import { binary } from "../test/interop/binaries.mjs";
import { startCluster } from "../test/support/cluster.mjs";
import { portalScript, startEtcd, startPortal } from "../test/support/servers.mjs";
import { ensureBuilt } from "../tools/build.mjs";
import { root } from "../tools/support.mjs";
import { describeMachine } from "./support/machine.mjs";
import { withinMemory } from "./support/memory-limit.mjs";
import { cpuSeconds, memoryMegabytes } from "./support/process-stats.mjs";
import { formatNumber, writeTables } from "./support/report.mjs";

const text = (value) => ({ type: "string", ...(value && { default: value }) });
const { values: options } = parseArgs({
  allowPositionals: true,
  options: {
    only: text(),
    times: text("1,10"),
    server: text("portal"),
    "limit-mb": text(),
    members: text("1"),
    out: text(join(root, "bench/.cache/large.md")),
  },
});
ensureBuilt();
const { LargeLoad } = await import("./large-load.mjs");
const { trials } = await import("./large-trials.mjs");

const limit = options["limit-mb"] ? withinMemory(Number(options["limit-mb"])) : [];
const args = [`--quota-backend-bytes=${2 ** 33}`, "--max-txn-ops=10000"];
const lines = [
  "| Operation | Size | Duration, ms | CPU time, ms | Probe p99, ms | Longest, ms | Own memory, MiB |",
  "|---|---:|---:|---:|---:|---:|---:|",
];
for (const name of options.only?.split(",") ?? Object.keys(trials)) {
  for (const times of options.times.split(",")) await runTrial(trials[name], Number(times));
}
if (!options.only && options.members === "1") {
  writeTables(options.out, `${describeMachine().join("; ")}.\n\n${lines.join("\n")}`);
}

async function runTrial(trial, times) {
  const server = await (options.members === "1" ? startOne() : startSeveral());
  const load = new LargeLoad(server.endpoint);
  const probe = new Worker(new URL("./support/read-probe.mjs", import.meta.url), {
    workerData: { endpoint: server.endpoint, key: "probe" },
  });
  try {
    await once(probe, "message");
    await trial(load, times, async (title, size, work) => {
      const figures = await measure(server.pid, probe, work);
      lines.push(
        `| ${[title, size.toLocaleString("en"), ...figures.map(formatNumber)].join(" | ")} |`,
      );
      console.log(lines.at(-1));
    });
  } finally {
    await probe.terminate();
    load.close();
    await server.stop();
  }
}

function startOne() {
  return options.server === "etcd"
    ? startEtcd({ args, binary: binary("etcd") })
    : startPortal({ args, command: [...limit, portalScript, "server"] });
}

async function startSeveral() {
  const cluster = await startCluster({
    kinds: Array(Number(options.members)).fill(options.server),
    ...(options.server === "etcd" && { etcdBinary: binary("etcd") }),
    portalCommand: [...limit, portalScript, "server"],
    hasProxies: false,
    args,
  });
  const { endpoint, pid } = await cluster.leader();
  return { endpoint, pid, stop: () => cluster.stop() };
}

async function measure(pid, probe, work) {
  let megabytes = 0;
  const sampleMemory = () => {
    megabytes = Math.max(megabytes, memoryMegabytes(pid).anonymous);
  };
  const memorySampler = setInterval(sampleMemory, 50);
  probe.postMessage("start");
  const [startedMs, cpuBefore] = [performance.now(), cpuSeconds(pid)];
  await work().finally(() => clearInterval(memorySampler));
  const spent = [performance.now() - startedMs, 1000 * (cpuSeconds(pid) - cpuBefore)];
  sampleMemory();
  probe.postMessage("stop");
  const [latencies] = await once(probe, "message");
  return [...spent, latencies[Math.floor(latencies.length * 0.99)], latencies.at(-1), megabytes];
}
