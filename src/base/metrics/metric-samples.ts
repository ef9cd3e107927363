// Parses the plotted metrics from a member's /metrics endpoint, and computes rates and quantiles
// from two readings. Except for the causes of pauses, it uses only metric names that etcd and Portal
// share.

/**
 * A member's activity between two readings. Rates are per second. A field is null if the member did
 * not report the metric.
 */
export interface MetricSample {
  readonly reads: number | null;
  readonly writes: number | null;
  readonly readMs99: number | null;
  readonly writeMs50: number | null;
  readonly writeMs99: number | null;
  readonly fsyncMs99: number | null;
  readonly watchEvents: number | null;
  readonly receivedBytes: number | null;
  readonly sentBytes: number | null;
  readonly dbBytes: number | null;
  readonly memoryBytes: number | null;
  /** CPU usage, in cores. */
  readonly cpu: number | null;
  readonly keys: number | null;
  readonly watchers: number | null;
  /**
   * Seconds of pauses, and slow requests, per second and by cause. Causes that did not occur are
   * omitted. These are not nested objects, because dashboards of earlier releases accept only numbers.
   */
  readonly [field: CauseField]: number;
}

export type CauseField = `${"paused" | "slow"} ${string}`;

/** An entry of a member's /metrics/history. It covers the minute that ended at `at`. */
export interface HistorySample extends MetricSample {
  readonly at: number;
}

export const historyStepMs = 60_000;
export const historySteps = 24 * 60;

/**
 * A cumulative histogram. It maps each upper bound, in seconds, to the number of observations at or
 * below that bound.
 */
export type Buckets = ReadonlyMap<number, number>;

export interface Reading {
  readonly atMs: number;
  /** The value of each metric, summed over all labels, and of each `CauseField`. */
  readonly values: ReadonlyMap<string, number>;
  readonly reads: Buckets;
  readonly writes: Buckets;
  readonly fsyncs: Buckets;
}

const scalarMetrics = new Set([
  "etcd_debugging_mvcc_events_total",
  "etcd_debugging_mvcc_keys_total",
  "etcd_debugging_mvcc_watcher_total",
  "etcd_mvcc_db_total_size_in_bytes",
  "etcd_network_client_grpc_received_bytes_total",
  "etcd_network_client_grpc_sent_bytes_total",
  "process_cpu_seconds_total",
  "process_resident_memory_bytes",
]);
const causeMetrics = new Map([
  ["portal_pause_seconds_total", "paused"],
  ["portal_slow_requests_total", "slow"],
]);
const requestBuckets = "etcd_server_request_duration_seconds_bucket";
const fsyncBuckets = "etcd_disk_wal_fsync_duration_seconds_bucket";
const readTypes = new Set(["Range", "ReadonlyTxn"]);
const writeTypes = new Set(["Put", "DeleteRange", "Txn"]);
const sampleLine = /^([a-z_]+)(?:\{([^}]*)\})? (\S+)/;

/** The metric families that `readMetrics` uses. */
export const sampledFamilies = [
  ...scalarMetrics,
  ...causeMetrics.keys(),
  requestBuckets,
  fsyncBuckets,
].map((name) => name.replace(/_bucket$/, ""));

export function readMetrics(text: string, atMs: number): Reading {
  const values = new Map<string, number>();
  const [reads, writes, fsyncs] = [
    new Map<number, number>(),
    new Map<number, number>(),
    new Map<number, number>(),
  ];
  for (const line of text.split("\n")) {
    if (!/^(etcd|process|portal)_/.test(line)) continue;
    const [, name = "", labels = "", value = ""] = sampleLine.exec(line) ?? [];
    if (scalarMetrics.has(name)) {
      add(values, name, Number(value));
    } else if (causeMetrics.has(name)) {
      add(
        values,
        `${causeMetrics.get(name)} ${/cause="([\w-]+)"/.exec(labels)?.[1]}`,
        Number(value),
      );
    } else if (name === fsyncBuckets) {
      add(fsyncs, boundOf(labels), Number(value));
    } else if (name === requestBuckets) {
      const type = /type="(\w+)"/.exec(labels)?.[1] ?? "";
      if (readTypes.has(type)) add(reads, boundOf(labels), Number(value));
      if (writeTypes.has(type)) add(writes, boundOf(labels), Number(value));
    }
  }
  return { atMs, values, reads, writes, fsyncs };
}

/**
 * Computes a sample from two readings of one member. Without `before`, only the gauges are set. The
 * rate of a counter that decreased is null, because the process has restarted.
 */
export function sampleBetween(before: Reading | undefined, now: Reading): MetricSample {
  const seconds = before ? (now.atMs - before.atMs) / 1000 : 0;
  const gauge = (name: string) => now.values.get(name) ?? null;
  const rate = (name: string) => {
    const [from, to] = [before?.values.get(name), now.values.get(name)];
    return from === undefined || to === undefined || to < from
      ? null
      : rounded((to - from) / seconds);
  };
  const [reads, writes, fsyncs] = (["reads", "writes", "fsyncs"] as const).map((name) =>
    before ? between(before[name], now[name]) : new Map<number, number>(),
  ) as [Buckets, Buckets, Buckets];
  const isRequests = reads.size + writes.size > 0;
  const perSecond = (buckets: Buckets) =>
    isRequests ? rounded((buckets.get(Number.POSITIVE_INFINITY) ?? 0) / seconds) : null;
  const causes = [...now.values.keys()].filter((name) => !scalarMetrics.has(name) && rate(name));
  return {
    ...withinInterval(causes.map((field) => [field, rate(field) ?? 0])),
    reads: perSecond(reads),
    writes: perSecond(writes),
    readMs99: milliseconds(quantile(reads, 0.99)),
    writeMs50: milliseconds(quantile(writes, 0.5)),
    writeMs99: milliseconds(quantile(writes, 0.99)),
    fsyncMs99: milliseconds(quantile(fsyncs, 0.99)),
    watchEvents: rate("etcd_debugging_mvcc_events_total"),
    receivedBytes: rate("etcd_network_client_grpc_received_bytes_total"),
    sentBytes: rate("etcd_network_client_grpc_sent_bytes_total"),
    dbBytes: gauge("etcd_mvcc_db_total_size_in_bytes"),
    memoryBytes: gauge("process_resident_memory_bytes"),
    cpu: rate("process_cpu_seconds_total"),
    keys: gauge("etcd_debugging_mvcc_keys_total"),
    watchers: gauge("etcd_debugging_mvcc_watcher_total"),
  };
}

/**
 * Estimates a quantile, in seconds, by linear interpolation within a bucket, as Prometheus does.
 * Returns undefined if there are no observations.
 */
export function quantile(buckets: Buckets, share: number): number | undefined {
  const total = buckets.get(Number.POSITIVE_INFINITY) ?? 0;
  if (total <= 0) return undefined;
  const wanted = total * share;
  let [lower, countBelow] = [0, 0];
  for (const [bound, count] of [...buckets].sort(([a], [b]) => a - b)) {
    if (count >= wanted) {
      if (bound === Number.POSITIVE_INFINITY) return lower;
      const part = count === countBelow ? 1 : (wanted - countBelow) / (count - countBelow);
      return lower + (bound - lower) * part;
    }
    [lower, countBelow] = [bound, count];
  }
  return lower;
}

/**
 * A member may count a pause only once it has ended, so a counter's growth can include time before the
 * earlier reading. Pauses never overlap, so any excess over the interval is such time, and is left out.
 */
function withinInterval(rates: readonly (readonly [string, number])[]): Record<CauseField, number> {
  const isPause = (field: string) => field.startsWith("paused ");
  const total = rates.reduce((sum, [field, rate]) => sum + (isPause(field) ? rate : 0), 0);
  return Object.fromEntries(
    rates.map(([field, rate]) => [
      field,
      isPause(field) && total > 1 ? rounded(rate / total) : rate,
    ]),
  );
}

function between(before: Buckets, now: Buckets): Buckets {
  const isRestarted = [...now].some(([bound, count]) => count < (before.get(bound) ?? 0));
  if (isRestarted) return now;
  return new Map([...now].map(([bound, count]) => [bound, count - (before.get(bound) ?? 0)]));
}

function boundOf(labels: string): number {
  const bound = /le="([^"]+)"/.exec(labels)?.[1];
  return bound === "+Inf" ? Number.POSITIVE_INFINITY : Number(bound);
}

function add<Key>(sums: Map<Key, number>, key: Key, value: number): void {
  sums.set(key, (sums.get(key) ?? 0) + value);
}

function milliseconds(seconds: number | undefined): number | null {
  return seconds === undefined ? null : rounded(seconds * 1000);
}

/** Rounds to three significant digits, which is all that a plot shows. */
function rounded(value: number): number {
  return Number(value.toPrecision(3));
}
