// The import table: which folder of src/ may use which, which packages and which parts of Node each may
// use, and which folders are pure. It says the same as the table in ARCHITECTURE.md.

/** Folder -> folders whose code it may import. `base` and `wire` are open to all. "*": everything. */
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
  // rpc: for gRPC health checks of workers.
  scheduler: ["client", "rpc", "io"],
  dashboard: ["client", "scheduler", "io"],
  "store/proxy": ["store/api", "client", "store/config", "rpc", "io"],
  cli: "*",
  // Files directly in src/: main.ts and index.ts put everything together.
  "": "*",
};

export const openToAll = ["base", "wire"];

/** Folders whose types alone may be imported, beyond what the table reaches through other folders. */
export const typeExceptions = {
  // They are handed a Backend and call nothing else of storage/.
  "store/mvcc": ["store/storage"],
  "store/lease": ["store/storage"],
  // Messages are plain data; it knows nothing of the core.
  "store/peer": ["store/raft"],
  // Each group of flags is checked against the options of the component that consumes it.
  "store/config": ["store/member", "store/api"],
};

/** Files that a folder may use although the table does not give it their folder. */
export const fileExceptions = {
  // The interface of the backend and its batch: plain data, no I/O.
  "store/mvcc": ["src/store/storage/backend.ts"],
  // The messages' shape and numbers: plain data.
  "store/peer": ["src/store/raft/message.ts"],
};

/** No clock, chance, I/O or timers: the same input gives the same output, on every member and in the simulator. */
export const pureFolders = ["store/raft", "store/mvcc", "store/lease", "store/auth"];

/** What a pure folder may not name, and what to do instead. */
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

/** Node modules with an owner: only these folders may import their values. Types are free. */
export const nodeModuleOwners = [
  [/^node:http2$/, [], "HTTP/2 is our own: src/rpc/http2"],
  [/^node:(net|tls|dgram|dns)(\/|$)/, ["io", "cli"], "use the Network of src/io/net/network.ts"],
  [
    /^node:https?$/,
    ["rpc", "store/peer", "store/proxy", "micro", "cli"],
    "HTTP/1.1 is served by src/rpc/http2/listener.ts",
  ],
  [
    /^node:fs(\/|$)/,
    ["io", "store/storage", "store/config", "launch", "cli", ""],
    "use the Disk of src/io/disk/disk.ts, so that tests can make it fail",
  ],
  [/^node:child_process$/, ["io", "cli", "scheduler", ""], "processes belong to src/io"],
  [/^node:inspector(\/|$)/, ["io"], "profiles are taken in src/io"],
  [/^node:(vm|sea)$/, ["launch"], "code is loaded in src/launch"],
  [/^node:cluster$/, ["scheduler"], "only the processes of workers share ports"],
  [/^node:(repl|trace_events|wasi)(\/|$)/, [], "Portal does not need it"],
];

/** npm packages and the folders that may import them. A package that is not here may not be imported. */
export const packageOwners = {
  "@bufbuild/protobuf": ["wire"],
  "@node-rs/bcrypt": ["store/api", "micro"],
  "@node-rs/crc32": ["base"],
  "@peculiar/x509": ["store/config"],
  "reflect-metadata": ["store/config"],
  yaml: ["store/config", "cli", "micro"],
  commander: ["cli", "store/config"],
  "cli-table3": ["cli"],
  picocolors: ["cli"],
  zod: ["scheduler", "dashboard", "micro"],
  croner: ["scheduler"],
  fastify: ["scheduler", "dashboard", "cli"],
  "@fastify/swagger": ["scheduler"],
  preact: ["dashboard"],
  uplot: ["dashboard"],
  protobufjs: ["rpc"],
  "lru-cache": ["groupcache", "micro"],
  "bonjour-service": ["micro"],
  "@standard-schema/spec": ["micro"],
  "prom-client": ["micro", "groupcache"],
  "@opentelemetry/api": ["micro"],
};

/** Every folder that `folder` reaches through the table, itself included. */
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
