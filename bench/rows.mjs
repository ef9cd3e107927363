// Defines the report rows for a single member, each with its goal relative to etcd. The rate rows
// share one running member. The value rows use a member that is first filled with a million keys.
import { etcdBenchmark } from "./etcd-benchmark.mjs";
import { h2load } from "./h2load.mjs";
import { cpuSeconds } from "./process-stats.mjs";
import { requests } from "./requests.mjs";

const latencySamples = 20_000;
const warmUpSeconds = 1;

/**
 * Rows that report requests per second, p50 and p99 latency (ms), and server CPU time per request
 * (µs).
 */
export const rateRows = [
  h2loadRow("put", "Put, 10 connections x 100 in flight", "4 x", requests.put, 10, 100),
  h2loadRow("put-100", "Put, 100 connections, one at a time each", "3 x", requests.put, 100, 1),
  h2loadRow("put-1", "Put, one client, one at a time", "1 x", requests.put, 1, 1),
  h2loadRow("range", "Range, linearizable, 10 x 100", "5 x", requests.linearizableRange, 10, 100),
  h2loadRow(
    "range-serializable",
    "Range, serializable, 10 x 100",
    "5 x",
    requests.serializableRange,
    10,
    100,
  ),
  h2loadRow("txn", "Txn of 4 puts, 10 x 100", "2 x", requests.txnOfFourPuts, 10, 100),
  benchmarkRow(
    "txn-benchmark",
    "Txn of 4 puts (benchmark, 100 clients)",
    "2 x",
    10,
    100,
    (seconds) => [
      "txn-put",
      `--total=${Math.round(14_000 * seconds)}`,
      "--txn-ops=4",
      "--key-space-size=10000",
      "--val-size=256",
    ],
  ),
  benchmarkRow(
    "lease-keepalive",
    "Lease keepalive (benchmark, 100 clients)",
    "2 x",
    10,
    100,
    (seconds) => ["lease-keepalive", `--total=${Math.round(40_000 * seconds)}`],
  ),
  benchmarkRow("watch", "Watch events to 1,000 watchers (benchmark)", "1 x", 10, 10, (seconds) => [
    "watch",
    "--streams=10",
    "--watch-per-stream=100",
    "--watched-key-total=1",
    `--put-total=${Math.round(1_000 * seconds)}`,
  ]),
];

/**
 * Returns a row that repeats one request with h2load. It counts the CPU time of `server.pids`, or
 * else of `server.pid`.
 */
export function h2loadRow(id, title, goal, request, connections, streams) {
  const load = ({ endpoint, loadOptions }, count, latencies = false) =>
    h2load({ endpoint, request, connections, streams, count, latencies, ...loadOptions });
  return {
    id,
    title,
    goal,
    async measure({ server, seconds }) {
      let warm = await load(server, Math.max(500, connections * streams));
      // Warm up twice. A request count derived from a cold process's rate would end the row far too
      // early.
      for (let i = 0; i < 2; i += 1)
        warm = await load(server, roundToConnections(warm.rate * warmUpSeconds, connections));
      const count = roundToConnections(warm.rate * seconds, connections);
      const cpuBefore = cpuOf(server);
      const { rate } = await load(server, count);
      const cpuMicros = ((cpuOf(server) - cpuBefore) / count) * 1e6;
      const samples = roundToConnections(Math.min(latencySamples, rate), connections);
      const { timesMs } = await load(server, samples, true);
      return {
        rate,
        cpuMicros,
        p50Ms: percentile(timesMs, 50),
        p99Ms: percentile(timesMs, 99),
        requests: count,
      };
    },
  };
}

/**
 * Rows for a member with TLS, to compare with the plaintext rows. These and `userRows` each get a
 * separate member.
 */
export const tlsRows = [
  h2loadRow("put-tls", "Put over TLS, 10 x 100", "2 x", requests.put, 10, 100),
  h2loadRow("range-tls", "Range over TLS, 10 x 100", "2 x", requests.linearizableRange, 10, 100),
];
export const userRows = [
  h2loadRow("put-auth", "Put with a token, 10 x 100", "4 x", requests.put, 10, 100),
];

function benchmarkRow(id, title, goal, connections, clients, argsFor) {
  return {
    id,
    title,
    goal,
    async measure({ server, seconds, benchmark }) {
      const cpuBefore = cpuSeconds(server.pid);
      const result = await etcdBenchmark({
        binary: benchmark,
        endpoint: server.endpoint,
        connections,
        clients,
        args: argsFor(seconds),
      });
      const cpu = cpuSeconds(server.pid) - cpuBefore;
      return { ...result, cpuMicros: (cpu / (result.rate * result.totalSeconds)) * 1e6 };
    },
  };
}

function cpuOf({ pid, pids = [pid] }) {
  return pids.reduce((sum, each) => sum + cpuSeconds(each), 0);
}

/** Rounds `count` so that every connection sends the same number of requests, and at least one. */
function roundToConnections(count, connections) {
  return Math.max(1, Math.round(count / connections)) * connections;
}

export function percentile(sorted, percent) {
  if (sorted.length === 0) return Number.NaN;
  const index = Math.min(sorted.length - 1, Math.ceil((percent / 100) * sorted.length) - 1);
  return sorted[Math.max(0, index)];
}

/** Rows that report a single value, in the order in which filled-member.mjs measures them. */
export const valueRows = [
  {
    id: "start",
    title: "start of an empty member until ready",
    unit: "ms",
    goal: "under 500 ms",
    better: "less",
  },
  {
    id: "fill",
    title: "filling with benchmark, 500 clients",
    unit: "/s",
    goal: "2 x",
    better: "more",
  },
  { id: "fill-cpu", title: "server CPU time of that", unit: "s", goal: "1/4", better: "less" },
  {
    id: "memory",
    title: "memory after filling",
    unit: "MiB",
    goal: "1/2",
    better: "less",
    split: true,
  },
  { id: "scan", title: "full scan by etcdctl", unit: "s", goal: "faster", better: "less" },
  {
    id: "memory-scanned",
    title: "memory after one full scan",
    unit: "MiB",
    goal: "1/2",
    better: "less",
    split: true,
  },
  {
    id: "count",
    title: "count of all keys, one call",
    unit: "ms",
    goal: "under 10 ms",
    better: "less",
  },
  {
    id: "count-etcdctl",
    title: "count of all keys by etcdctl, its own start included",
    unit: "ms",
    goal: "faster",
    better: "less",
  },
  {
    id: "restart",
    title: "restart after kill -9 until ready",
    unit: "s",
    goal: "under 1 s",
    better: "less",
  },
];
