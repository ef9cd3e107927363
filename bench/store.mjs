// Compares Portal with etcd on one member that holds many keys, written in random order. Keys have
// 12 bytes and values 100. Each transaction has 100 puts, and 8 transactions are in flight. A round
// takes about twenty minutes.
//
//     npm run bench -- store [--millions N] [--etcd-millions N] [--server etcd|portal]
//                            [--rounds N] [--out FILE]
//       --only million  measure only reads of a million keys
//       --only upkeep   measure only compaction and backups of a million keys
//       --only many     measure only filling the member with --millions million keys
//       --limit-mb N    limit Portal's memory, including the page cache; requires root
//
// The environment variable VALUE_BYTES sets another value size.

import { execFile, execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { binary } from "../test/interop/binaries.mjs";
import { portalScript, startEtcd, startPortal } from "../test/support/servers.mjs";
import { ensureBuilt } from "../tools/build.mjs";
import { root } from "../tools/support.mjs";
import { measureCompactionLatency } from "./compaction-latency.mjs";
import { describeMachine } from "./machine.mjs";
import { withinMemory } from "./memory-limit.mjs";
import { memoryMegabytes } from "./process-stats.mjs";
import { formatNumber, valueTable, writeTables } from "./report.mjs";

const text = (value) => ({ type: "string", ...(value && { default: value }) });
const { values: options } = parseArgs({
  allowPositionals: true,
  options: {
    millions: text("20"),
    "etcd-millions": text(),
    rounds: text("3"),
    "limit-mb": text(),
    server: text(),
    only: text(),
    out: text(join(root, "bench/.cache/store.md")),
  },
});
ensureBuilt();
const { StoreLoad, liveBytesPerKey } = await import("./store-load.mjs");

const runProgram = promisify(execFile);
const million = 1_000_000;
const command = [
  ...(options["limit-mb"] ? withinMemory(Number(options["limit-mb"])) : []),
  portalScript,
  "server",
];

const measures = { million: measureMillion, upkeep: measureMaintenance, many: measureMany };
for (const [part, measure] of Object.entries(measures)) {
  if ((options.only ?? part) !== part) continue;
  const table = await tableOf(measure);
  const how = `${options.rounds === "1" ? "One round" : `Medians of ${options.rounds} rounds`}, in turn.`;
  writeTables(
    options.out,
    `${how} ${describeMachine().join("; ")}.\n\n${table}`,
    `npm run bench -- store --only ${part}`,
  );
}

async function tableOf(measure) {
  const rows = new Map();
  const measurements = [];
  for (let round = 0; round < Number(options.rounds); round += 1) {
    for (const kind of options.server ? [options.server] : ["etcd", "portal"]) {
      const record = (title, goal, value, unit) => {
        rows.set(title, { id: title, title, goal, unit });
        measurements.push({ row: title, server: kind, value });
        console.log(`bench: ${kind}: ${title}: ${formatNumber(value)} ${unit}`);
      };
      await withMember(kind, {}, (load) => measure(load, record));
    }
  }
  return valueTable([...rows.values()], measurements);
}

async function withMember(kind, location, use) {
  const settings = {
    ...location,
    args: [`--quota-backend-bytes=${2 ** 36}`],
    readyTimeoutMs: 600_000,
  };
  const server = await (kind === "etcd"
    ? startEtcd({ ...settings, binary: binary("etcd") })
    : startPortal({ ...settings, command }));
  const load = new StoreLoad(server);
  try {
    return await use(load);
  } finally {
    await load.close();
    await server.stop();
  }
}

async function measureMillion(load, record) {
  const { pid } = load.server;
  await load.put(0, million);
  record("resident memory", "1/2", memoryMegabytes(pid).total, "MiB");
  record("count of all keys", "under 10 ms", await load.countMs(million), "ms");
  const reads = await load.read(million, 200_000);
  record("random reads", "2 x", reads.rate, "/s");
  record("CPU time per read", "", reads.cpuMicros, "µs");
  record("full scan", "", await load.scanSeconds(million), "s");
  record("resident memory after the scan", "1/2", memoryMegabytes(pid).total, "MiB");
}

async function measureMaintenance(load, record) {
  const { dataDir } = load.server;
  await load.put(0, million);
  await measureCompaction(load, record);
  const bytes = Number.parseInt(execFileSync("du", ["-sb", "--exclude=wal", dataDir]), 10);
  record(
    "disk then, without the log, to keys and values",
    "1.3 x",
    bytes / (million * liveBytesPerKey),
    "x",
  );
  await measureBackups(load.server, record);
}

async function measureCompaction(load, record) {
  const { revision } = await load.put(0, million);
  const { seconds, busy, baseline } = await withMember(
    load.server.name,
    {},
    async (baselineLoad) => {
      await baselineLoad.put(0, million);
      await baselineLoad.put(0, million);
      return measureCompactionLatency(load, baselineLoad, revision);
    },
  );
  record("compaction of a million versions", "", seconds, "s");
  record("p99 of 1,000 puts a second without it", "", baseline.p99Ms, "ms");
  record("p99 meanwhile", "", busy.p99Ms, "ms");
  record("ratio of the second to the first, per round", "2 x", busy.p99Ms / baseline.p99Ms, "x");
  record("of a core taken by the host, without it", "", baseline.stolenPercent, "%");
  record("the same meanwhile", "", busy.stolenPercent, "%");
}

async function measureBackups({ name, endpoint }, record) {
  const isEtcd = name === "etcd";
  const snapshot = (tool, ...words) =>
    runProgram(isEtcd ? binary(tool) : portalScript, ["snapshot", ...words]);
  for (const flags of isEtcd ? [[]] : [[], ["--archive"]]) {
    const folder = mkdtempSync(join(tmpdir(), "portal-bench-"));
    const [file, dataDir] = [join(folder, "saved"), join(folder, "restored")];
    const what = flags.length > 0 ? "an archive" : "a snapshot";
    try {
      const saving = () => snapshot("etcdctl", "save", file, `--endpoints=${endpoint}`, ...flags);
      record(`saving ${what}`, "", await secondsOf(saving), "s");
      const seconds = await secondsOf(() =>
        snapshot("etcdutl", "restore", file, `--data-dir=${dataDir}`),
      );
      await withMember(name, { dataDir }, async (restored) => {
        record(
          `restoring ${what}, until it is served`,
          "",
          seconds + restored.server.readyAfterMs / 1000,
          "s",
        );
        await restored.countMs(million + 1); // The extra key is the probe's.
      });
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  }
}

async function secondsOf(work) {
  const startedMs = performance.now();
  await work();
  return (performance.now() - startedMs) / 1000;
}

async function measureMany(load, record) {
  const { server } = load;
  const millions = Number((server.name === "etcd" && options["etcd-millions"]) || options.millions);
  const parts = [];
  for (let at = 0; at < millions; at += 1) {
    parts.push(await load.put(at * million, (at + 1) * million));
    const { rate, cpuMicros, slowestMs, anonymousMegabytes } = parts.at(-1);
    const figures = [rate, cpuMicros, slowestMs, anonymousMegabytes].map(formatNumber);
    console.log(`bench:   million ${at + 1}: ${figures.join("  ")}  (/s, µs, slowest ms, own MiB)`);
  }
  const [first, last] = [parts[0], parts.at(-1)];
  record("keys", "", millions, "million");
  record("the first million", "", first.rate, "/s");
  record("the last million", "", last.rate, "/s");
  record("ratio of the last to the first, per round", "70 %", (100 * last.rate) / first.rate, "%");
  record("CPU time per put, last million", "", last.cpuMicros, "µs");
  record("slowest call", "250 ms", Math.max(...parts.map((part) => part.slowestMs)), "ms");
  record(
    "peak own memory",
    "400 MiB",
    Math.max(...parts.map((part) => part.anonymousMegabytes)),
    "MiB",
  );
  await server.kill();
  const { dataDir, port, peerPort } = server;
  await withMember(server.name, { dataDir, port, peerPort }, async (again) => {
    record("ready after kill -9", "1 s", again.server.readyAfterMs / 1000, "s");
    await again.countMs(millions * million);
    record("random reads then", "", (await again.read(millions * million, 100_000)).rate, "/s");
  });
}
