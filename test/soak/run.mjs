// The soak test runs members, agents and Transfers under a high rate of changes. It measures every
// process, prints a progress line each minute, and exits with status 1 if any process's memory or
// number of open files keeps growing.
//
//     npm run soak -- --minutes 60 [--rate 5] [--seed 1] [--plot soak.svg] [--etcd BINARY]
import { setMaxListeners } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { ensureBuilt } from "../../tools/build.mjs";
import { fail, servingFlags } from "../../tools/support.mjs";
import { startScheduler } from "../support/scheduler.mjs";
import { Seeded } from "../support/seeded.mjs";
import { mainScript } from "../support/servers.mjs";
import { Churn } from "./churn.mjs";
import { MemoryRecord, quantities } from "./memory.mjs";
import { plotSvg } from "./plot.mjs";

const options = readOptions();
ensureBuilt();
const { Client } = await import("../../dist/src/index.js");
const folder = mkdtempSync(join(tmpdir(), "portal-soak-"));
const runMs = options.minutes * 60_000;
/** Time for caches to fill, the JIT to warm up and the first workers to start. */
const warmUpMs = Math.min(runMs * 0.3, 10 * 60_000);
const sampleMs = Math.max(2_000, Math.min(15_000, runMs / 100));
process.exitCode = await soak();

async function soak() {
  // Members, agents and Transfers inherit these variables.
  process.env.PORTAL_SOAK_FOLDER = folder;
  process.env.PORTAL_SOAK_HEAP_MS = String(sampleMs);
  const heapReport = fileURLToPath(new URL("report-heap.mjs", import.meta.url));
  const flags = [...servingFlags, "--expose-gc", "--import", heapReport];
  const kind = options.etcd ? "etcd" : "portal";
  const scheduler = await startScheduler({
    kinds: [kind, kind, kind],
    etcdBinary: options.etcd,
    portalCommand: [process.execPath, ...flags, mainScript],
    // Retain fewer log entries in memory than the default, so that the log is full after the
    // warm-up.
    memberArguments: ["--snapshot-count=500", "--snapshot-catchup-entries=500"],
  });
  const client = new Client({ endpoints: scheduler.cluster.endpoints });
  const stop = new AbortController();
  // Every concurrent operation adds a listener to this signal.
  setMaxListeners(0, stop.signal);
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());
  const record = new MemoryRecord(folder);
  const seeded = new Seeded(options.seed);
  const churn = new Churn({ scheduler, client, seeded, signal: stop.signal });
  try {
    const churning = churn.run(options.rate);
    await measure({ scheduler, record, churn, signal: stop.signal });
    stop.abort();
    await churning;
  } finally {
    await client.close();
    await scheduler.stop();
    rmSync(folder, { recursive: true, force: true });
  }
  return report(record, churn);
}

async function measure({ scheduler, record, churn, signal }) {
  const startedMs = performance.now();
  let reportedMinutes = 0;
  while (!signal.aborted) {
    const atMs = performance.now() - startedMs;
    record.sample(processesOf(scheduler), atMs);
    if (atMs >= runMs) return;
    if (atMs / 60_000 >= reportedMinutes) printProgress(reportedMinutes++, record, churn);
    await sleep(sampleMs, undefined, { signal }).catch(() => undefined);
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
  const filled = Math.round((minute / options.minutes) * width);
  const bar = "#".repeat(filled).padEnd(width, ".");
  const kinds = { members: "member", agents: "agent", transfers: "transfer", guards: "guard" };
  const sizes = Object.entries(kinds).map(([name, prefix]) => {
    const [live, resident] = ["live", "resident"].map((what) => mebi(record.sum(prefix, what)));
    return `${name} ${live}/${resident}`;
  });
  const refused = [...churn.failures.values()].reduce((sum, count) => sum + count, 0);
  const changes = churn.done.get("change") ?? 0;
  console.log(
    `[${bar}] ${String(minute).padStart(3)}/${options.minutes} min  MiB live/resident: ${sizes.join("  ")}` +
      `  ${changes} changes, ${churn.total} requests, ${refused} failed`,
  );
}

function report(record, churn) {
  const rows = record.evaluate(warmUpMs);
  const growing = rows.filter(({ isFlat }) => !isFlat);
  console.log("");
  for (const { name, quantity, level, rise, perHour, isFlat } of rows) {
    const show = (value) => (quantity === "files" ? value.toFixed(0) : `${mebi(value)} MiB`);
    const line = `${show(level).padStart(10)}, rose by ${show(rise)} (${show(perHour)} an hour)`;
    const mark = isFlat ? "" : "   <-- GROWS";
    console.log(`${name.padEnd(20)} ${quantities[quantity].name.padEnd(10)} ${line}${mark}`);
  }
  for (const [text, count] of churn.failures) console.log(`${count} x ${text}`);
  if (options.plot) {
    writeFileSync(options.plot, plotSvg(record.series));
    console.log(`\nmemory over time: ${options.plot}`);
  }
  const failed = rows.length === 0 ? 1 : growing.length;
  console.log(`\n${rows.length - growing.length} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

function mebi(bytes) {
  return (bytes / 1024 / 1024).toFixed(bytes < 100 * 1024 * 1024 ? 1 : 0);
}

function readOptions() {
  const text = { type: "string" };
  try {
    const { values } = parseArgs({
      options: { minutes: text, rate: text, seed: text, plot: text, etcd: text },
    });
    const { minutes = "60", rate = "5", seed = "1" } = values;
    const numbers = { minutes: Number(minutes), rate: Number(rate), seed: Number(seed) };
    const wrong = Object.keys(numbers).find((name) => !(numbers[name] > 0));
    if (wrong) throw new Error(`--${wrong} must be a number greater than 0`);
    return { ...values, ...numbers };
  } catch (error) {
    return fail(`${error.message}\nnpm run soak -- --minutes 60 [--rate 5] [--plot soak.svg]`);
  }
}
