// The soak test runs members, agents and Transfers under a high rate of changes. It measures every
// process, prints a progress line each minute, and fails if any process's memory or number of open
// files keeps growing. The default of two minutes is enough to find fast leaks.
//
//     PORTAL_TEST_MINUTES   the duration
//     PORTAL_TEST_RATE      the changes per second, 5 by default
//     PORTAL_TEST_PLOT      an SVG file for the plot of memory over time
//     PORTAL_TEST_ETCD      the path of an etcd that runs in the place of Portal's members
import { setMaxListeners } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, test } from "vitest";
import { servingFlags } from "../../tools/support.mjs";
import { useFolder } from "../support/hooks.mjs";
import { byLength, firstSeed } from "../support/length.ts";
import { startScheduler } from "../support/scheduler.mjs";
import { Seeded } from "../support/seeded.mjs";
import { mainScript } from "../support/servers.mjs";
import { Churn } from "./churn.mjs";
import { MemoryRecord, quantities } from "./memory.mjs";
import { plotSvg } from "./plot.mjs";
import { positiveNumber } from "./settings.mjs";

const minutes = positiveNumber("PORTAL_TEST_MINUTES", byLength({ short: 2, full: 2, long: 20 }));
const rate = positiveNumber("PORTAL_TEST_RATE", 5);
const { PORTAL_TEST_PLOT: plotFile, PORTAL_TEST_ETCD: etcdBinary } = process.env;
const runMs = minutes * 60_000;
/** Time for caches to fill, the JIT to warm up and the first workers to start. */
const warmUpMs = Math.min(runMs * 0.3, 10 * 60_000);
const sampleMs = Math.max(2_000, Math.min(15_000, runMs / 100));
const timeout = runMs + 600_000;

const folder = useFolder("soak");
let scheduler;
let client;

beforeAll(async () => {
  // Members, agents and Transfers inherit these variables.
  process.env.PORTAL_SOAK_FOLDER = folder;
  process.env.PORTAL_SOAK_HEAP_MS = String(sampleMs);
  const heapReport = fileURLToPath(new URL("report-heap.mjs", import.meta.url));
  const flags = [...servingFlags, "--expose-gc", "--import", heapReport];
  const kind = etcdBinary ? "etcd" : "portal";
  scheduler = await startScheduler({
    kinds: [kind, kind, kind],
    etcdBinary,
    portalCommand: [process.execPath, ...flags, mainScript],
    // Retain fewer log entries in memory than the default, so that the log is full after the
    // warm-up.
    memberArguments: ["--snapshot-count=500", "--snapshot-catchup-entries=500"],
  });
  const { Client } = await import("portal-kv");
  client = new Client({ endpoints: scheduler.cluster.endpoints });
});
afterAll(async () => {
  await client?.close();
  await scheduler?.stop();
});

test(`no process keeps growing under constant change (seed ${firstSeed})`, {
  timeout,
}, async () => {
  const stop = new AbortController();
  // Every concurrent operation adds a listener to this signal.
  setMaxListeners(0, stop.signal);
  const record = new MemoryRecord(folder);
  const churn = new Churn({
    scheduler,
    client,
    seeded: new Seeded(firstSeed),
    signal: stop.signal,
  });
  await Promise.all([churn.run(rate), measure(record, churn).finally(() => stop.abort())]);

  const rows = record.evaluate(warmUpMs);
  printReport(rows, churn);
  if (plotFile) writeFileSync(plotFile, plotSvg(record.series));
  expect(rows).not.toHaveLength(0);
  expect(rows.filter(({ isFlat }) => !isFlat)).toEqual([]);
});

async function measure(record, churn) {
  const startedMs = performance.now();
  let reportedMinutes = 0;
  for (;;) {
    const atMs = performance.now() - startedMs;
    record.sample(processesOf(scheduler), atMs);
    if (atMs >= runMs) return;
    if (atMs / 60_000 >= reportedMinutes) printProgress(reportedMinutes++, record, churn);
    await sleep(sampleMs);
  }
}

function processesOf({ cluster, parts, agents, folder: parent }) {
  const guards = agents.flatMap(({ name }) => {
    try {
      const { pid } = JSON.parse(readFileSync(join(parent, name, "guard.json"), "utf8"));
      return { name: `guard of ${name}`, pid };
    } catch {
      return [];
    }
  });
  const members = cluster.members.map(({ name, pid }) => ({ name: `member ${name}`, pid }));
  return [...members, ...parts.map(({ name, pid }) => ({ name, pid })), ...guards];
}

function printProgress(minute, record, churn) {
  const width = 24;
  const filled = Math.round((minute / minutes) * width);
  const bar = "#".repeat(filled).padEnd(width, ".");
  const kinds = { members: "member", agents: "agent", transfers: "transfer", guards: "guard" };
  const sizes = Object.entries(kinds).map(([name, prefix]) => {
    const [live, resident] = ["live", "resident"].map((what) => mebi(record.sum(prefix, what)));
    return `${name} ${live}/${resident}`;
  });
  const refused = [...churn.failures.values()].reduce((sum, count) => sum + count, 0);
  const changes = churn.done.get("change") ?? 0;
  console.log(
    `[${bar}] ${String(minute).padStart(3)}/${minutes} min  MiB live/resident: ${sizes.join("  ")}` +
      `  ${changes} changes, ${churn.total} requests, ${refused} failed`,
  );
}

function printReport(rows, churn) {
  for (const { name, quantity, level, rise, perHour, isFlat } of rows) {
    const show = (value) => (quantity === "files" ? value.toFixed(0) : `${mebi(value)} MiB`);
    const line = `${show(level).padStart(10)}, rose by ${show(rise)} (${show(perHour)} an hour)`;
    const mark = isFlat ? "" : "   <-- GROWS";
    console.log(`${name.padEnd(20)} ${quantities[quantity].name.padEnd(10)} ${line}${mark}`);
  }
  for (const [text, count] of churn.failures) console.log(`${count} x ${text}`);
}

function mebi(bytes) {
  return (bytes / 1024 / 1024).toFixed(bytes < 100 * 1024 * 1024 ? 1 : 0);
}
