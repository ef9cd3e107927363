// Benchmarks Portal and etcd 3.7.3 on this machine, and writes bench/.cache/results.md. Both run in
// turn with the same flags and load generators, and with fsync enabled. The report shows the
// medians of three rounds. After a single member, the script measures the throughput, failover and
// catch-up of a three-member cluster.
//
//     npm run bench [-- --quick] [--only ROW,ROW] [--server etcd|portal] [--rounds N] [--out FILE]
//
// --quick runs one round of two seconds per row with 100,000 keys, and writes
// bench/.cache/quick.md.
//
// The subcommands `rpc`, `commit`, `large`, `start` and `store` (as in `npm run bench -- rpc`) are
// separate benchmarks, in the files of those names.
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { binary } from "../test/interop/binaries.mjs";
import { startEtcd, startPortal } from "../test/support/servers.mjs";
import { ensureBuilt } from "../tools/build.mjs";
import { formatDuration, root, servingFlags } from "../tools/support.mjs";
import { clusterRateRows, clusterValueRows } from "./cluster-rows.mjs";
import { requireH2load } from "./h2load.mjs";
import { describeMachine } from "./machine.mjs";
import { measureNative, nativeRows, prepareNative } from "./native.mjs";
import { formatNumber, rateTable, valueTable, writeTables } from "./report.mjs";
import { rateRows, tlsRows, userRows, valueRows } from "./rows.mjs";

const say = (text) => console.log(`bench: ${text}`);
const here = dirname(fileURLToPath(import.meta.url));
if (["commit", "large", "rpc", "start", "store"].includes(process.argv[2])) {
  await import(`./${process.argv[2]}.mjs`);
  process.exit();
}
const { values: options } = parseArgs({
  options: {
    quick: { type: "boolean", default: false },
    only: { type: "string" },
    server: { type: "string" },
    rounds: { type: "string" },
    out: { type: "string" },
  },
});

const securedRows = [...tlsRows, ...userRows];
const allRows = [
  ...rateRows,
  ...nativeRows,
  ...securedRows,
  ...valueRows,
  ...clusterRateRows,
  ...clusterValueRows,
];
const allIds = allRows.map((row) => row.id);
const only = options.only?.split(",");
const unknown = only?.filter((id) => !allIds.includes(id)) ?? [];
if (unknown.length > 0) {
  console.error(`bench: no such row: ${unknown.join(", ")}. Rows: ${allIds.join(", ")}`);
  process.exit(1);
}
const servers = options.server ? [options.server] : ["etcd", "portal"];
const rounds = Number(options.rounds ?? (options.quick ? 1 : 3));
const seconds = options.quick ? 2 : 5;
const keys = options.quick ? 100_000 : 1_000_000;
const isWanted = (row) => !only || only.includes(row.id);
const wantedRates = rateRows.filter(isWanted);
const wantedNatives = nativeRows.filter(isWanted);
const wantedValues = valueRows.filter(isWanted);
const wantedClusterRates = clusterRateRows.filter(isWanted);
const wantedClusterValues = clusterValueRows.filter(isWanted);

if (servers.includes("portal")) ensureBuilt();
requireH2load();
if (wantedNatives.length > 0) prepareNative();
// These modules use the built client, so they are imported after the build.
const { measureFilledMember } = await import("./filled-member.mjs");
const { startWithTls, startWithUsers } = await import("./secured.mjs");
const { measureCluster } = await import("./cluster.mjs");
const tools = { benchmark: binary("benchmark"), etcdctl: binary("etcdctl"), etcd: binary("etcd") };
const started = performance.now();
const measurements = [];

for (let round = 1; round <= rounds; round += 1) {
  for (const server of servers) {
    say(
      `round ${round} of ${rounds}: ${server} (${formatDuration(performance.now() - started)} so far)`,
    );
    await measureRates(server, wantedRates, (start) => start({}));
    await measureRates(server, tlsRows.filter(isWanted), startWithTls);
    await measureRates(server, userRows.filter(isWanted), startWithUsers);
    if (wantedValues.length > 0) await measureValues(server);
  }
}
await measureNatives();
await measureClusters();
writeReport();

function start(server, settings) {
  if (server === "etcd") return startEtcd({ binary: tools.etcd, ...settings });
  return startPortal({ nodeFlags: servingFlags, ...settings });
}

/**
 * Measures `rows` on one member. `startIt` receives a function that starts a member with extra
 * settings, and resolves to the member.
 */
async function measureRates(name, rows, startIt) {
  if (rows.length === 0) return;
  const server = await startIt((settings) => start(name, settings));
  try {
    for (const row of rows) {
      const value = await row.measure({ server, seconds, benchmark: tools.benchmark });
      measurements.push({ row: row.id, server: name, value });
      say(
        `  ${row.title}: ${formatNumber(value.rate)}/s, p50 ${formatNumber(value.p50Ms)} ms, ` +
          `p99 ${formatNumber(value.p99Ms)} ms, ${formatNumber(value.cpuMicros)} µs of CPU each`,
      );
    }
  } finally {
    await server.stop();
  }
}

async function measureValues(name) {
  const isStartOnly = wantedValues.every((row) => row.id === "start");
  const values = isStartOnly ? await measureStart(name) : await measureFilled(name);
  for (const row of wantedValues) {
    const value = values[row.id];
    measurements.push({ row: row.id, server: name, value });
    say(`  ${row.title}: ${formatNumber(row.split ? value.total : value)} ${row.unit}`);
  }
}

async function measureNatives() {
  if (wantedNatives.length === 0) return;
  for (let round = 1; round <= rounds; round += 1) {
    for (const kind of ["redis", "portal"]) {
      say(`native protocol, round ${round} of ${rounds}: ${kind}`);
      await measureNative({
        kind,
        seconds,
        rows: wantedNatives,
        nodeFlags: servingFlags,
        record: (row, value) => {
          measurements.push({ row, server: kind, value });
          const { title } = nativeRows.find(({ id }) => id === row);
          const cpu = `${formatNumber(value.cpuMicros)} µs of CPU each`;
          say(`  ${title}: ${formatNumber(value.rate)}/s, ${cpu}`);
        },
      });
    }
  }
}

/**
 * Measures the cluster rows. The value rows run only in the first round, because failover takes its
 * own samples and the other rows take minutes.
 */
async function measureClusters() {
  for (let round = 1; round <= rounds; round += 1) {
    const values = round === 1 ? wantedClusterValues : [];
    if (wantedClusterRates.length + values.length === 0) return;
    for (const kind of servers) {
      say(`three members, round ${round} of ${rounds}: ${kind}`);
      await measureCluster({
        kind,
        tools,
        seconds,
        keys,
        values,
        rates: wantedClusterRates,
        samples: options.quick ? 5 : 20,
        say: (text) => say(`  ${text}`),
        record: (row, value) => {
          measurements.push({ row, server: kind, value });
          const text =
            typeof value === "number" ? formatNumber(value) : `${formatNumber(value.rate)}/s`;
          say(`  ${allRows.find(({ id }) => id === row).title}: ${text}`);
        },
      });
    }
  }
}

async function measureStart(name) {
  const server = await start(name, {});
  await server.stop();
  return { start: server.readyAfterMs };
}

function measureFilled(name) {
  return measureFilledMember({
    start: (settings) => start(name, settings),
    tools,
    keys,
    progress: (text) => say(`  ${text} ...`),
  });
}

function writeReport() {
  const isWhole = !options.quick && !only && servers.length === 2;
  const fallback = join(here, ".cache/quick.md");
  const file = options.out ?? (isWhole ? join(here, ".cache/results.md") : fallback);
  const tables = tablesText();
  writeTables(file, tables);
  console.log(`\n${tables}\n`);
  say(
    `bench took ${formatDuration(performance.now() - started)}; written to ${relative(root, file)}`,
  );
}

function tablesText() {
  const parts = [
    `${rounds} round${rounds === 1 ? "" : "s"}, medians, ` +
      "etcd 3.7.3 and Portal in turn, fsync on, values of 256 bytes, " +
      "load generator on the same machine.",
    describeMachine()
      .map((line) => `- ${line}`)
      .join("\n"),
  ];
  const rates = [...wantedRates, ...securedRows.filter(isWanted)];
  if (rates.length > 0) parts.push("### Requests", rateTable(rates, measurements));
  if (wantedNatives.length > 0) {
    parts.push(
      "### The native protocol beside Redis 7 with appendfsync always",
      rateTable(wantedNatives, measurements, "redis"),
    );
  }
  if (wantedValues.length > 0) {
    parts.push(
      `### A member with ${keys.toLocaleString("en-US")} keys`,
      valueTable(wantedValues, measurements),
    );
  }
  if (wantedClusterRates.length > 0) {
    parts.push(
      "### Three members, CPU time of all together",
      rateTable(wantedClusterRates, measurements),
    );
  }
  if (wantedClusterValues.length > 0) {
    parts.push(
      `### Three members: failover; with ${keys.toLocaleString("en-US")} keys: catching up, snapshot, compaction`,
      valueTable(wantedClusterValues, measurements),
    );
  }
  return parts.join("\n\n");
}
