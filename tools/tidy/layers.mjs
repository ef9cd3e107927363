// The layering rules: which folders, packages and Node modules each folder of src/ may import, and
// which folders must be pure. A test checks that ARCHITECTURE.md has the same tables.
//
// Two rules apply below the level of `layers`. Sibling folders never import each other in a cycle,
// at any depth (cycles.mjs). The largest folders also declare their inner structure in `insides`.

/**
 * Maps each folder to the folders whose code it may import, or to "*" for all. Every folder may
 * also import `base` and `wire`.
 */
export const layers = {
  base: [],
  wire: [],
  io: [],
  launch: ["io"],
  "store/raft": [],
  "store/mvcc": [],
  "store/lease": [],
  "store/auth": [],
  "client/key-queue": [],
  "store/wal": ["io"],
  "store/storage": ["io"],
  rpc: ["io"],
  "rpc/frames": ["io"],
  "rpc/native": ["rpc/frames", "io"],
  "store/peer": ["io"],
  "store/config": ["io"],
  "store/member": [
    "store/raft",
    "store/wal",
    "store/storage",
    "store/mvcc",
    "store/lease",
    "store/auth",
    "store/peer",
    "io",
  ],
  "store/api": ["store/member", "store/lease", "client/key-queue", "rpc", "io"],
  "store/server": [
    "store/api",
    "store/config",
    "rpc/native",
    "rpc/frames",
    "store/member",
    "store/peer",
    "rpc",
    "io",
  ],
  client: ["client/key-queue", "rpc", "io"],
  micro: ["client", "rpc/frames", "rpc", "io"],
  groupcache: ["client", "rpc", "io"],
  adapters: ["client"],
  // The scheduler uses rpc for the gRPC health checks of workers.
  scheduler: ["client", "rpc", "io"],
  "operations/backup": [
    "client",
    "store/member",
    "store/wal",
    "store/storage",
    "store/mvcc",
    "store/auth",
    "store/api",
    "store/config",
    "rpc",
    "io",
  ],
  "operations/salvage": [
    "operations/backup",
    "store/member",
    "store/wal",
    "store/storage",
    "store/mvcc",
    "store/lease",
    "store/auth",
    "io",
  ],
  "operations/setup": ["operations/statefulset", "client", "scheduler", "store/config", "io"],
  "operations/server-backup": ["operations/setup", "operations/backup", "scheduler", "io"],
  "operations/audit": [],
  "operations/check": ["client", "io"],
  "operations/mirror": ["client", "io"],
  "operations/statefulset": [
    "store/server",
    "store/api",
    "store/member",
    "store/wal",
    "store/config",
    "rpc",
    "io",
  ],
  "operations/key-files": ["client", "scheduler", "io"],
  "operations/load": ["operations/key-files", "client", "io"],
  "operations/key-listing": ["operations/revert", "operations/key-files", "client"],
  "operations/revert": ["operations/key-files", "operations/backup", "client", "io"],
  dashboard: [
    "operations/revert",
    "operations/key-files",
    "operations/key-listing",
    "operations/load",
    "client",
    "scheduler",
    "io",
  ],
  "store/proxy": ["store/api", "client", "store/config", "rpc", "io"],
  cli: "*",
  // The files directly in src/ assemble the whole program.
  "": "*",
};

export const openToAll = ["base", "wire"];

/**
 * The inner structure of the largest folders. Each table maps every subfolder to the siblings that
 * it may import. Nothing else is allowed, not even a type or a sibling that is reachable
 * indirectly. The files at the top of such a folder assemble it, so no subfolder may import them.
 */
export const insides = {
  // Transfer and the agent communicate only through the store. Nothing that either of them may
  // import leads to the other, and the worker library reaches neither.
  scheduler: {
    shared: [],
    worker: ["shared"],
    planner: ["shared"],
    agent: ["planner", "shared"],
    commands: ["planner", "shared"],
    transfer: ["commands", "planner", "shared"],
  },
  "store/member": {
    metrics: [],
    membership: [],
    apply: ["metrics", "membership"],
    disk: ["apply"],
    log: [],
    service: [],
    damage: ["membership", "apply", "disk", "log"],
    snapshot: ["membership", "apply", "disk", "log"],
    loop: ["metrics", "apply", "log", "damage"],
    admission: ["apply", "loop"],
    leadership: ["metrics", "membership", "service", "damage"],
    "state-transfer": ["metrics", "membership", "apply", "log", "damage", "snapshot", "loop"],
    cluster: ["metrics", "membership", "apply", "loop", "leadership", "state-transfer"],
    leases: ["metrics", "membership", "apply", "disk", "loop", "leadership", "cluster"],
    housekeeping: [
      "admission",
      "metrics",
      "membership",
      "apply",
      "disk",
      "log",
      "damage",
      "loop",
      "state-transfer",
      "leases",
    ],
    replica: [
      "metrics",
      "membership",
      "apply",
      "disk",
      "log",
      "damage",
      "snapshot",
      "loop",
      "admission",
      "leadership",
      "state-transfer",
      "cluster",
      "leases",
      "housekeeping",
      "service",
    ],
    maintenance: ["membership", "apply", "snapshot", "replica"],
    repair: [
      "membership",
      "apply",
      "disk",
      "log",
      "damage",
      "snapshot",
      "state-transfer",
      "replica",
      "maintenance",
    ],
    compat: [],
  },
};

/**
 * Additional folders from which only types may be imported. Types from folders reachable through
 * `layers` are always allowed.
 */
export const typeExceptions = {
  // Both receive a `Backend` and use nothing else from storage.
  "store/mvcc": ["store/storage"],
  "store/lease": ["store/storage"],
  // The transport carries Raft messages as plain data and does not use the Raft core.
  "store/peer": ["store/raft"],
  // Each group of flags is checked against the options of the component that consumes it.
  "store/config": ["store/member", "store/api"],
};

/** Individual files that a folder may import although `layers` does not allow their folder. */
export const fileExceptions = {
  // This file has only the backend's interface and its batch type, and does no I/O.
  "store/mvcc": ["src/store/storage/backend.ts"],
  // This file has only the message types and their numbers.
  "store/peer": ["src/store/raft/message.ts"],
};

/**
 * Folders that use no clock, randomness, I/O or timers, so that they behave identically on every
 * member and in the simulator.
 */
export const pureFolders = ["store/raft", "store/mvcc", "store/lease", "store/auth"];

/** The globals that a pure folder may not use, each with the alternative. */
export const impureNames = [
  [/\bDate\b/, "Date", "take the time as an argument"],
  [/\bperformance\b/, "performance", "take the time as an argument"],
  [/\bMath\s*\.\s*random\b/, "Math.random", "take a random source (base/random) as an argument"],
  [/\bcrypto\b/, "crypto", "take random or hashed bytes as an argument"],
  [/\bset(?:Timeout|Interval|Immediate)\b/, "a timer", "let store/member call in with ticks"],
  [/\bqueueMicrotask\b/, "queueMicrotask", "let store/member schedule the next step"],
  [/\bprocess\s*\./, "process", "take what is needed as an argument"],
  [/\bconsole\s*\./, "console", "return it, or take a logger as an argument"],
  [/\bfetch\s*\(/, "fetch", "leave I/O to io/"],
];

/** Node modules that only the listed folders may import. Type-only imports are unrestricted. */
export const nodeModuleOwners = [
  [/^node:http2$/, [], "use the implementation in src/rpc/http2"],
  [/^node:(net|tls|dgram|dns)(\/|$)/, ["io"], "use the Network of src/io/net/network.ts"],
  [
    /^node:https?$/,
    [
      "rpc",
      "micro",
      "store/peer",
      "store/proxy",
      "micro",
      "operations/backup",
      "operations/statefulset",
      "store/server",
      "scheduler",
    ],
    "HTTP/1.1 is served by src/rpc/http2/listener.ts",
  ],
  [
    /^node:fs(\/|$)/,
    [
      "io",
      "store/storage",
      "store/config",
      "launch",
      "operations/backup",
      "operations/audit",
      "operations/server-backup",
      "operations/statefulset",
      "operations/key-files",
      "scheduler/commands/app-file",
      "scheduler/commands/import",
      "scheduler/commands/local-code",
      "cli",
      "",
    ],
    "use the Disk of src/io/disk/disk.ts, so that tests can make it fail",
  ],
  [/^node:child_process$/, ["io", "cli", "scheduler", ""], "processes belong to src/io"],
  [/^node:inspector(\/|$)/, ["io"], "profiles are taken in src/io"],
  [/^node:sea$/, ["launch"], "code is loaded in src/launch"],
  [
    /^node:vm$/,
    ["launch", "io"],
    "code is loaded in src/launch, and garbage is collected in src/io",
  ],
  [/^node:cluster$/, ["scheduler/worker"], "only the processes of workers share ports"],
  [/^node:(repl|trace_events|wasi)(\/|$)/, [], "Portal does not need it"],
];

/** The npm packages that src/ may import, each with the folders that may use it. */
export const packageOwners = {
  "@bufbuild/protobuf": ["wire"],
  // Only their types are imported. See src/base/optional-addon.ts.
  "@node-rs/bcrypt": ["base"],
  "@node-rs/crc32": ["base"],
  bcryptjs: ["io"],
  "@peculiar/x509": ["store/config"],
  "reflect-metadata": ["store/config"],
  yaml: [
    "operations/key-files",
    "store/config",
    "scheduler/commands/app-file",
    "scheduler/commands/import",
    "cli",
    "micro",
    "dashboard",
  ],
  commander: ["cli", "store/config"],
  "cli-table3": ["cli"],
  picocolors: ["cli"],
  "@aws-sdk/client-s3": ["operations/backup"],
  "@smithy/core": ["operations/backup"],
  zod: ["scheduler", "operations/key-files", "dashboard", "micro"],
  croner: ["scheduler"],
  semver: ["scheduler"],
  tar: ["io"],
  ws: ["store/api"],
  fastify: ["scheduler/transfer", "dashboard", "cli"],
  "@fastify/swagger": ["scheduler/transfer"],
  preact: ["dashboard"],
  uplot: ["dashboard"],
  diff: ["dashboard", "cli"],
  "@codemirror/commands": ["dashboard"],
  "@codemirror/lang-json": ["dashboard"],
  "@codemirror/lang-yaml": ["dashboard"],
  "@codemirror/language": ["dashboard"],
  "@codemirror/lint": ["dashboard"],
  "@codemirror/search": ["dashboard"],
  "@codemirror/state": ["dashboard"],
  "@codemirror/view": ["dashboard"],
  "@lezer/highlight": ["dashboard"],
  protobufjs: ["rpc"],
  "lru-cache": ["groupcache", "micro"],
  "bonjour-service": ["micro"],
  "@standard-schema/spec": ["micro"],
  "prom-client": ["micro", "groupcache"],
  "@opentelemetry/api": ["micro"],
};

/** Returns every folder that `folder` may import directly or transitively, including itself. */
export function reachable(folder) {
  const seen = new Set();
  const visit = (name) => {
    if (seen.has(name)) return;
    seen.add(name);
    const direct = layers[name] ?? [];
    for (const next of direct === "*" ? Object.keys(layers) : direct) visit(next);
  };
  visit(folder);
  return seen;
}
