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
import { compactionBesideCalm } from "./compaction-beside-calm.mjs";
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
    out: text(join(root, "bench/RESULTS.md")),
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

const measures = { million: measureMillion, upkeep: measureUpkeep, many: measureMany };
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
      const found = (title, goal, value, unit) => {
        rows.set(title, { id: title, title, goal, unit });
        measurements.push({ row: title, server: kind, value });
        console.log(`bench: ${kind}: ${title}: ${formatNumber(value)} ${unit}`);
      };
      await withMember(kind, {}, (load) => measure(load, found));
    }
  }
  return valueTable([...rows.values()], measurements);
}

async function withMember(kind, place, use) {
  const settings = {
    ...place,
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

async function measureMillion(load, found) {
  const { pid } = load.server;
  await load.put(0, million);
  found("resident memory", "1/2", memoryMegabytes(pid).total, "MiB");
  found("count of all keys", "under 10 ms", await load.countMs(million), "ms");
  const reads = await load.read(million, 200_000);
  found("random reads", "2 x", reads.rate, "/s");
  found("processor time a read", "", reads.cpuMicros, "µs");
  found("full scan", "", await load.scanSeconds(million), "s");
  found("resident memory after the scan", "1/2", memoryMegabytes(pid).total, "MiB");
}

async function measureUpkeep(load, found) {
  const { dataDir } = load.server;
  await load.put(0, million);
  await measureCompaction(load, found);
  const bytes = Number.parseInt(execFileSync("du", ["-sb", "--exclude=wal", dataDir]), 10);
  found(
    "disk then, without the log, to keys and values",
    "1.3 x",
    bytes / (million * liveBytesPerKey),
    "x",
  );
  await measureBackups(load.server, found);
}

async function measureCompaction(load, found) {
  const { revision } = await load.put(0, million);
  const { seconds, busy, calm } = await withMember(load.server.name, {}, async (twin) => {
    await twin.put(0, million);
    await twin.put(0, million);
    return compactionBesideCalm(load, twin, revision);
  });
  found("compaction of a million versions", "", seconds, "s");
  found("p99 of 1,000 puts a second without it", "", calm.p99Ms, "ms");
  found("p99 meanwhile", "", busy.p99Ms, "ms");
  found("the second to the first, round by round", "2 x", busy.p99Ms / calm.p99Ms, "x");
  found("of a core taken by the host, without it", "", calm.stolenPercent, "%");
  found("the same meanwhile", "", busy.stolenPercent, "%");
}

async function measureBackups({ name, endpoint }, found) {
  const isEtcd = name === "etcd";
  const snapshot = (tool, ...words) =>
    runProgram(isEtcd ? binary(tool) : portalScript, ["snapshot", ...words]);
  for (const flags of isEtcd ? [[]] : [[], ["--archive"]]) {
    const folder = mkdtempSync(join(tmpdir(), "portal-bench-"));
    const [file, dataDir] = [join(folder, "saved"), join(folder, "restored")];
    const what = flags.length > 0 ? "an archive" : "a snapshot";
    try {
      const saving = () => snapshot("etcdctl", "save", file, `--endpoints=${endpoint}`, ...flags);
      found(`saving ${what}`, "", await secondsOf(saving), "s");
      const seconds = await secondsOf(() =>
        snapshot("etcdutl", "restore", file, `--data-dir=${dataDir}`),
      );
      await withMember(name, { dataDir }, async (restored) => {
        found(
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

async function measureMany(load, found) {
  const { server } = load;
  const millions = Number((server.name === "etcd" && options["etcd-millions"]) || options.millions);
  const parts = [];
  for (let at = 0; at < millions; at += 1) {
    parts.push(await load.put(at * million, (at + 1) * million));
    const { rate, cpuMicros, slowestMs, ownMegabytes } = parts.at(-1);
    const figures = [rate, cpuMicros, slowestMs, ownMegabytes].map(formatNumber);
    console.log(`bench:   million ${at + 1}: ${figures.join("  ")}  (/s, µs, slowest ms, own MiB)`);
  }
  const [first, last] = [parts[0], parts.at(-1)];
  found("keys", "", millions, "million");
  found("the first million", "", first.rate, "/s");
  found("the last million", "", last.rate, "/s");
  found("the last to the first, round by round", "70 %", (100 * last.rate) / first.rate, "%");
  found("processor time a put, last million", "", last.cpuMicros, "µs");
  found("slowest call", "250 ms", Math.max(...parts.map((part) => part.slowestMs)), "ms");
  found(
    "own memory, at most",
    "400 MiB",
    Math.max(...parts.map((part) => part.ownMegabytes)),
    "MiB",
  );
  await server.kill();
  const { dataDir, port, peerPort } = server;
  await withMember(server.name, { dataDir, port, peerPort }, async (again) => {
    found("ready after kill -9", "1 s", again.server.readyAfterMs / 1000, "s");
    await again.countMs(millions * million);
    found("random reads then", "", (await again.read(millions * million, 100_000)).rate, "/s");
  });
}
