// Benchmarks a three-member cluster on this machine. It measures throughput through the leader and
// a follower, the write outage after the leader is killed or stopped, the catch-up time of an empty
// member, and write latency during a snapshot and a compaction. cluster-rows.mjs defines the rows.
import { setTimeout as sleep } from "node:timers/promises";
import { startCluster } from "../test/support/cluster.mjs";
import { etcdBenchmark } from "./etcd-benchmark.mjs";
import { capture } from "./h2load.mjs";
import { LongestGap, PacedWrites } from "./probes.mjs";
import { median } from "./report.mjs";
import { percentile } from "./rows.mjs";

const size = 3;
const quietMs = 400;
const gapWatchedMs = 4_000;
const settleMs = 500;

const failoverIds = ["failover-kill", "failover-stop"];
const filledIds = ["write-p99", "write-p99-snapshot", "write-p99-compaction", "catch-up"];

/**
 * Measures a cluster of `kind` ("etcd" or "portal"), and calls `record(rowId, value)` for each row.
 */
export async function measureCluster({
  kind,
  tools,
  rates,
  values,
  seconds,
  samples,
  keys,
  say,
  record,
}) {
  const wanted = (ids) => values.some(({ id }) => ids.some((name) => id.startsWith(name)));
  const start = () =>
    startCluster({
      kinds: Array.from({ length: size }, () => kind),
      etcdBinary: tools.etcd,
      hasProxies: false,
      // A member that is catching up logs thousands of warnings per second, and must not block on
      // this process reading them.
      args: ["--log-level=error"],
    });
  if (rates.length > 0) {
    await using(start, (cluster) => measureRates(cluster, { rates, seconds, tools, record }));
  }
  if (wanted(failoverIds)) {
    await using(start, async (cluster) => {
      for (const [id, end] of [
        ["failover-kill", (leader) => leader.kill()],
        ["failover-stop", (leader) => leader.terminate()],
      ]) {
        say(`${id}, ${samples} times ...`);
        const gaps = await measureFailover(cluster, end, samples);
        record(id, median(gaps));
        record(`${id}-worst`, Math.max(...gaps));
      }
    });
  }
  if (wanted(filledIds)) {
    await using(start, (cluster) => measureFilled(cluster, { kind, tools, keys, say, record }));
  }
}

async function using(start, body) {
  const cluster = await start();
  try {
    await body(cluster);
  } finally {
    await cluster.stop();
  }
}

async function measureRates(cluster, { rates, seconds, tools, record }) {
  for (const row of rates) {
    const leader = await cluster.leader();
    const other = cluster.members.find((member) => member !== leader);
    const { endpoint } = row.at === "follower" ? other : leader;
    const server = { endpoint, pids: cluster.members.map(({ pid }) => pid) };
    record(row.id, await row.measure({ server, seconds, benchmark: tools.benchmark }));
  }
}

/**
 * Stops the leader `samples` times under write load. Resolves to the length of each write outage,
 * in milliseconds.
 */
async function measureFailover(cluster, end, samples) {
  const gaps = [];
  for (let sample = 0; sample < samples; sample += 1) {
    await cluster.waitUntilHealthy();
    const leader = await cluster.leader();
    // Let a member that has just restarted catch up, so that it can win votes.
    await sleep(quietMs);
    const probe = new LongestGap(cluster.members.filter((member) => member !== leader));
    await sleep(quietMs);
    probe.reset();
    const ended = end(leader);
    await sleep(gapWatchedMs);
    gaps.push(await probe.stop());
    await ended;
    await leader.start();
  }
  return gaps;
}

async function measureFilled(cluster, { kind, tools, keys, say, record }) {
  const leader = await cluster.leader();
  say(`filling ${keys.toLocaleString("en-US")} keys ...`);
  const fill = (total) =>
    etcdBenchmark({
      binary: tools.benchmark,
      endpoint: leader.endpoint,
      connections: 100,
      clients: 500,
      args: [
        "put",
        `--total=${total}`,
        "--sequential-keys",
        `--key-space-size=${keys}`,
        "--val-size=256",
      ],
      timeoutMs: 900_000,
    });
  await fill(keys);
  say("an empty member joins ...");
  record("catch-up", await measureCatchUp(cluster, kind));
  say("writes at rest ...");
  record("write-p99", await p99During(leader, () => sleep(5_000)));
  say("writes during a snapshot ...");
  const file = `${leader.dataDir}.snapshot`;
  const save = ["--command-timeout=300s", "snapshot", "save", file];
  record(
    "write-p99-snapshot",
    await p99During(leader, () =>
      capture(tools.etcdctl, [`--endpoints=${leader.endpoint}`, ...save]),
    ),
  );
  say("writes during a compaction ...");
  // Give a third of the keys a second revision, so that the compaction has something to remove.
  await fill(Math.round(keys / 3));
  const { header } = await leader.client.call("range", { key: Buffer.from("x") });
  const revision = Number(header.revision);
  record(
    "write-p99-compaction",
    await p99During(leader, () =>
      leader.client.call("compact", { revision, physical: true }, { timeoutMs: 300_000 }),
    ),
  );
}

/**
 * Returns the seconds that a new, empty member takes to reach the applied index that the leader had
 * when it was added.
 */
async function measureCatchUp(cluster, kind) {
  const leader = await cluster.leader();
  const { raftAppliedIndex: goal } = await leader.client.call("status");
  const startedMs = performance.now();
  const member = await cluster.grow(kind, { isLearner: true, wait: false });
  for (;;) {
    const status = await member.tryStatus();
    if (status && Number(status.raftAppliedIndex) >= Number(goal)) break;
    if (performance.now() - startedMs > 600_000)
      throw new Error("the new member did not catch up within 10 minutes");
    await sleep(20);
  }
  const seconds = (performance.now() - startedMs) / 1000;
  await cluster.shrink(member);
  return seconds;
}

/**
 * Returns the p99 latency, in milliseconds, of 500 writes per second to the leader while `action`
 * runs.
 */
async function p99During(leader, action) {
  const writes = new PacedWrites(leader, 500);
  await sleep(settleMs);
  writes.reset();
  await action();
  const timesMs = await writes.stop();
  return percentile(timesMs, 99);
}
