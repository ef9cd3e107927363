// The load of a Kubernetes cluster with 100,000 nodes on one member that holds 20 GB, for 15 minutes.
//
// etcd gets as many objects as it can create in a limited time, up to its recommended 8 GB. The number
// of nodes is then halved until it meets the latency goal in a short trial, and it runs that load
// for three minutes. The table states the size and the load of each server.
import { readdirSync, statfsSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ClusterWorkload } from "../support/cluster-workload.mjs";
import { elapsedMs, settle } from "../support/measure.mjs";
import { formatPauses, pauseReader } from "../support/pauses.mjs";
import { cpuSeconds, memoryMegabytes } from "../support/process-stats.mjs";
import { formatNumber, p99 } from "../support/report.mjs";

export const title = "A large cluster";
export const maxRounds = 1;

const fullNodes = 100_000;
const goalMs = 50;
const maxHalvings = 4;
/** The objects, ten minutes of history, the WAL and the output of merges. */
const neededBytes = 36e9;
/**
 * `compactions` lists the minutes after which history is compacted. As in Kubernetes, each goes up to
 * the revision at the time of the one before, and the first to the revision at the start.
 */
const fullPlan = { objects: 6_700_000, fillMs: 420_000, minutes: 15, compactions: [2, 7, 12] };
const etcdPlan = { objects: 1_500_000, fillMs: 60_000, minutes: 3, compactions: [2], trials: true };

export function prepare({ scale }) {
  const { bavail, bsize } = statfsSync(tmpdir());
  const [free, needed] = [bavail * bsize, 1e9 + neededBytes * scale];
  if (free >= needed) return undefined;
  return `It needs ${formatNumber(needed / 1e9)} GB in ${tmpdir()}, which has ${formatNumber(free / 1e9)} GB free. Set TMPDIR to a larger disk, or pass a smaller --scale.`;
}

export async function run(context) {
  const { server, start, scaled, record } = context;
  const plan = server.name === "etcd" ? etcdPlan : fullPlan;
  const log = (text) => console.log(`large-cluster, ${server.name}: ${text}`);
  const store = await start({ args: [`--quota-backend-bytes=${64 * 2 ** 30}`] });
  const workload = new ClusterWorkload(store);
  const fillMs = await elapsedMs(() => fill(context, store, workload, { ...plan, log }));
  log(`filled in ${formatNumber(fillMs / 1000)} s`);
  await settle(store, 45_000);
  await workload.watch();
  const nodes = plan.trials ? await findLoad(workload, scaled, log) : scaled(fullNodes);
  record("Objects of 3 kB", { amount: workload.objects.revisions.length });
  record("Nodes", { amount: nodes });
  record("Duration, s", { amount: (plan.minutes * scaled(60_000)) / 1000 });
  await hold(context, store, workload, { ...plan, nodes });
  for (const [message, count] of workload.failures) log(`${count} failures: ${message}`);
  const [member] = store.members;
  await member.process.kill();
  await workload.close();
  const restartMs = await elapsedMs(async () => {
    await store.startMember(member);
    const { revision } = await store.client().getAll({ from: "a", to: "b" });
    if (revision < workload.revision) throw new Error("the restart lost acknowledged writes");
  });
  record("Restart after kill -9, s", restartMs / 1000);
  // The space of the last compaction may not have been reclaimed yet.
  await sleep(scaled(2_000));
  await settle(store, 20_000);
  record("Disk at rest afterwards, GB", diskGb(store));
}

/** Creates the keys and compacts their history, as a cluster would have done while it grew. */
async function fill({ scaled, defer }, store, workload, { objects, fillMs, log }) {
  const { kv } = store.client();
  const timer = setInterval(() => {
    log(`filling, ${formatNumber(diskGb(store))} GB`);
    kv.compact(workload.revision).catch((error) => log(`a compaction failed: ${error.message}`));
  }, 30_000);
  defer(() => clearInterval(timer));
  await workload.create(workload.objects, scaled(objects), fillMs);
  clearInterval(timer);
  await workload.create(workload.leases, scaled(fullNodes));
  // The last revision is left for the first compaction under load.
  await kv
    .compact(workload.revision - 1, { physical: true, timeoutMs: 120_000 })
    .catch((error) => log(`a compaction failed: ${error.message}`));
}

/** Resolves to the largest number of nodes that meets the goal, or else to the last step. */
async function findLoad(workload, scaled, log) {
  let nodes = scaled(fullNodes);
  for (let step = 0; step < maxHalvings; step++, nodes = Math.ceil(nodes / 2)) {
    const timesMs = [];
    const onWrite = (ms) => timesMs.push(ms);
    const trial = { nodes, durationMs: scaled(10_000), onWrite, onPage: () => {} };
    const { unanswered } = await workload.run(trial);
    workload.failures.clear();
    log(`trial with ${nodes} nodes: p99 ${formatNumber(p99(timesMs))} ms`);
    if (unanswered === 0 && p99(timesMs) < goalMs) break;
  }
  return nodes;
}

/** Runs the load, and records a row for each minute and the totals. `--scale` shortens a minute. */
async function hold({ scaled, record, defer }, store, workload, { nodes, minutes, compactions }) {
  const [[pid], minuteMs, compactor] = [store.pids, scaled(60_000), store.client()];
  const [writes, pagesMs, rows] = [new Latencies(), [], []];
  let [recent, peakMiB, cpu, revision] = [new Latencies(), 0, cpuSeconds(pid), workload.revision];
  const sampler = setInterval(() => {
    peakMiB = Math.max(peakMiB, memoryMegabytes(pid).anonymous);
  }, 100);
  defer(() => clearInterval(sampler));
  const onWrite = (ms) => {
    writes.add(ms);
    recent.add(ms);
  };
  const readPauses = pauseReader(store.members[0]);
  await readPauses();
  const [startedMs, durationMs] = [performance.now(), minutes * minuteMs];
  const running = workload.run({ nodes, durationMs, onWrite, onPage: (ms) => pagesMs.push(ms) });
  for (let minute = 1; minute <= minutes; minute++) {
    await sleep(Math.max(0, startedMs + minute * minuteMs - performance.now()));
    const cores = (1000 * (cpuSeconds(pid) - cpu)) / minuteMs;
    rows.push({ writeP99Ms: recent.p99, cores, peakMiB, diskGb: diskGb(store) });
    record(`Minute ${minute}`, rows.at(-1));
    [recent, peakMiB, cpu] = [new Latencies(), 0, cpuSeconds(pid)];
    const pauses = await readPauses();
    if (pauses.length > 0) console.log(`large-cluster, minute ${minute}: ${formatPauses(pauses)}`);
    if (!compactions.includes(minute)) continue;
    compactor.kv.compact(revision).catch((error) => workload.noteFailure(error));
    revision = workload.revision;
  }
  const { unanswered, missingEvents } = await running;
  clearInterval(sampler);
  const sum = (numbers) => [...numbers].reduce((total, one) => total + one, 0);
  record("Writes per second", { amount: (1000 * writes.count) / durationMs });
  record("p99 of all writes, ms", writes.p99);
  record("p99 of a page of 500, ms", p99(pagesMs));
  record(
    "CPU time per write, µs",
    (1000 * minuteMs * sum(rows.map((row) => row.cores))) / writes.count,
  );
  record("Peak own memory, MiB", Math.max(...rows.map((row) => row.peakMiB)));
  record("Failed or unanswered requests", unanswered + sum(workload.failures.values()));
  record("Missing watch events", missingEvents);
}

/** A histogram with steps of 1%. Sorting millions of latencies would delay the next writes. */
class Latencies {
  count = 0;
  #buckets = new Uint32Array(2_200);

  add(ms) {
    this.count++;
    this.#buckets[Math.ceil(100 * Math.log(Math.max(1, 1000 * ms)))]++;
  }

  get p99() {
    let seen = 0;
    for (const [bucket, count] of this.#buckets.entries()) {
      seen += count;
      if (seen > 0 && seen >= 0.99 * this.count) return Math.exp(bucket / 100) / 1000;
    }
    return Number.NaN;
  }
}

/** Returns the space that the data directory takes, including the WAL. */
function diskGb({ members: [{ dataDir }] }) {
  const blocksOf = (name) => statSync(join(dataDir, name), { throwIfNoEntry: false })?.blocks ?? 0;
  const names = readdirSync(dataDir, { recursive: true });
  return (512 * names.reduce((sum, name) => sum + blocksOf(name), 0)) / 1e9;
}
