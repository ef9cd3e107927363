// Says which results each table of docs/benchmarks.md and of the READMEs shows.
//
// A table has these fields:
//
//     heading      the heading of its first column
//     rows         each is [label, section, row, figure]. The row defaults to the label.
//     figures      the figures of every row; without them, each row shows its own figure or "value"
//     names        the headings of these figures, if they are not the English ones
//     section      instead of `rows`, shows every row of this section
//     peer         the heading of the other server's columns (default "etcd")
//     commit       the heading of the commit of `--beside`, if the table shows it too
//     hasRatios    false shows the spread of each server's values instead of that of their ratio

const speed = ["rate", "cpuMicros"];
const objects = (section, suffix) =>
  ["Create", "Update", "Get"].map((row) => [row + suffix, section, row]);
const upkeep = (job, count = "1,000,000") => ["upkeep", `${job}, ${count} objects, ms of CPU`];
const restore = (format) => ["restore", `Restoring ${format} and starting the member, s`];
const kubernetes = ["kubernetes", "Create, update and list ConfigMaps, per write"];

const page = {
  throughput: {
    heading: "Operation",
    figures: speed,
    rows: [
      ...objects("objects", ""),
      ["List", "objects"],
      ...objects("objects-tls", ", with users and mutual TLS"),
      ...objects("objects-cluster", ", on three members"),
    ],
  },
  loads: {
    heading: "Load",
    figures: speed,
    rows: [
      ["Kubernetes API server", ...kubernetes],
      ["etcd's `benchmark`: puts, 1,000 clients", "etcd-tool", "Put, 1,000 clients"],
      ["etcd's `benchmark`: keep-alives", "etcd-tool", "Lease keep-alive, 100 clients"],
      ["etcd's `benchmark`: events, 1,000 watchers", "etcd-tool", "Watch events, 1,000 watchers"],
    ],
  },
  "small-calls": {
    heading: "Connections × calls in flight",
    figures: ["cpuMicros"],
    commit: "`4706f48`",
    rows: ["Put, 10 × 100", "Get, 10 × 100", "Put, 100 × 1", "Put, 1 × 1", "Get, 1 × 1"].map(
      (row) => [row, "small-calls"],
    ),
  },
  "client-calls": { heading: "Call", section: "client-calls", peer: "ioredis", figures: speed },
  embedded: {
    heading: "Call",
    section: "embedded",
    peer: "SQLite",
    figures: ["callMicros", "cpuMicros"],
  },
  "express-embedded": {
    heading: "Embedded",
    section: "express-embedded",
    peer: "SQLite",
    figures: ["rate"],
  },
  "express-server": {
    heading: "With a server",
    section: "express-server",
    peer: "Redis",
    figures: ["rate"],
  },
  paced: { heading: "Writes", section: "paced", figures: ["p50Ms", "p99Ms", "cpuMicros"] },
  quiet: {
    heading: "CPU time of three members, ms per second",
    rows: [
      ["Idle, just after a burst", "quiet", "Idle, CPU ms per second"],
      ["20 puts per second", "quiet", "20 puts per second, CPU ms per second"],
      ["Idle, after a minute", "quiet", "Idle after a minute, CPU ms per second"],
    ],
  },
  memory: {
    heading: "MiB per member",
    rows: [
      ["Own, while updating the objects", "objects", "Update", "memoryMiB"],
      ["Own, while writing a million small keys", "many-keys", "Write the keys", "memoryMiB"],
      [
        "Resident, at 100 writes per second on three members",
        "paced",
        "Three members, 100 per second, after 30 s",
        "residentMiB",
      ],
      [
        "Resident, 11 s after small calls on one key",
        "small-calls",
        "Resident memory 11 s later, MiB",
      ],
    ],
  },
  "many-keys": {
    heading: "Task",
    rows: [
      ["Restart after `kill -9`, s", "many-keys"],
      ["Count of all keys, ms", "many-keys"],
      ["Full scan, s", "many-keys"],
      ["Restore of a snapshot, until the member serves, s", ...restore("a snapshot")],
      ["The same from an archive, s", ...restore("an archive")],
      ["Restore of a snapshot, without the start, s", "restore", "Restoring a snapshot, s"],
      ["Compaction, CPU ms", ...upkeep("Compaction")],
      ["The same with 100,000 objects, CPU ms", ...upkeep("Compaction", "100,000")],
      ["Hash for a corruption check, CPU ms", ...upkeep("Hash for a corruption check")],
      ["20 polls of status and metrics, CPU ms", ...upkeep("20 polls of status and metrics")],
    ],
  },
  failover: {
    heading: "Time, ms",
    figures: ["value", "worst"],
    rows: ["`kill -9`", "a graceful stop"]
      .flatMap((how) => [`Write outage after ${how}`, `Slowest awaited write after ${how}`])
      .map((label) => [label, "failover", `${label} of the leader, ms`]),
  },
  clients: {
    heading: "Fault",
    section: "clients",
    figures: ["failedCalls", "slowestCallMs", "longestSilenceMs", "lostLeases"],
    hasRatios: false,
  },
  floods: { heading: "Flood", section: "floods", figures: ["rate", "p99Ms"], hasRatios: false },
  "front-door": { heading: "Load", section: "front-door", peer: "Caddy", figures: speed },
  audit: { heading: "Load", section: "audit", peer: "Unaudited", figures: ["cpuMicros"] },
  listing: {
    heading: "Ten folders above a million keys",
    rows: [
      ["A listing, median of 11, ms", "listing", "Later listings, ms"],
      ["The first listing, ms", "listing", "First listing of ten entries above 1,000,000 keys, ms"],
      ["Whole command `portal ls`, ms", "listing"],
      ["Whole command `portal du`, s", "listing"],
    ],
  },
};

/** The faults that the READMEs show, each with its Chinese label. */
const faults = {
  "The leader stops cleanly": "leader 正常停止",
  "The leader is killed": "leader 被杀掉",
  "The leader's disk hangs": "leader 的磁盘挂起",
  "The leader's disk is full": "leader 的磁盘已满",
  "The leader is cut off from its peers": "leader 与其他成员断开",
  "A follower's disk hangs": "follower 的磁盘挂起",
  "Another client floods costly writes": "另一个客户端大量发送高开销写入",
};
const readme = {
  heading: "Fault",
  figures: ["failedCalls", "slowestCallMs", "lostLeases"],
  hasRatios: false,
  rows: Object.keys(faults).map((row) => [row, "clients"]),
};
const chineseReadme = {
  ...readme,
  heading: "故障",
  names: { failedCalls: "失败的调用", slowestCallMs: "最慢的调用，ms", lostLeases: "丢失的租约" },
  rows: Object.entries(faults).map(([row, label]) => [label, "clients", row]),
};

/** Maps each file to its tables, by the names in their markers. */
export const layouts = {
  "docs/benchmarks.md": page,
  "README.md": { faults: readme },
  "README.zh-CN.md": { faults: chineseReadme },
};
