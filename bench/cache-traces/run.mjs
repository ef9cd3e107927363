// Compares cache eviction policies on published traces. Each trace is replayed through a group's
// cache and through lru-cache, and libCacheSim simulates other well-known policies. Prints the hit
// ratios by requests and by bytes, and the CPU time per request.
//
//     node bench/cache-traces/run.mjs
//
// Requires python3 with venv. The first run also needs access to a Python package index.
import { spawn } from "node:child_process";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { LRUCache } from "lru-cache";
import { ensureBuilt } from "../../tools/build.mjs";
import { describeMachine } from "../support/machine.mjs";
import { median, table } from "../support/report.mjs";
import { fetchTraces, installSimulator, readTrace, traces, writeForSimulator } from "./traces.mjs";

const here = dirname(fileURLToPath(import.meta.url));
const shares = [0.01, 0.03, 0.1, 0.3];
const simulated = {
  LFU: "LFU",
  ARC: "ARC",
  WTinyLFU: "W-TinyLFU",
  Sieve: "SIEVE",
  S3FIFO: "S3-FIFO",
  Belady: "the future known",
};
/** Cache size at which gets and sets are timed, as a fraction of the trace's total bytes. */
const costShare = 0.1;
const rounds = 3;

ensureBuilt();
const { ByteCache } = await import("../../dist/src/groupcache/cache/byte-cache.js");
const { sizeOf } = await import("../../dist/src/groupcache/cache/eviction-policy.js");
const zeros = new Uint8Array(1 << 24);
const entries = new Map();
const measuredCaches = {
  "lru-cache": makeLru,
  "Portal, lru": (bytesMax) => new ByteCache(bytesMax, "lru"),
  "Portal, s3-fifo": (bytesMax) => new ByteCache(bytesMax, "s3-fifo"),
};

const python = installSimulator();
fetchTraces(python);
const steps =
  traces.length *
  shares.length *
  (Object.keys(measuredCaches).length + Object.keys(simulated).length);
let done = 0;
for (const line of describeMachine()) console.log(`- ${line}`);
for (const trace of traces) await compare(trace);

async function compare(description) {
  const trace = readTrace(description, (key, bytes) => sizeOf(entryOf(bytes), key));
  const sizes = shares.map((share) => Math.round(share * trace.bytes));
  const results = [];
  for (const bytes of sizes) {
    for (const [policy, make] of Object.entries(measuredCaches)) {
      showProgress(policy);
      results.push({ policy, bytes, ...play(trace, make(bytes)) });
    }
  }
  for await (const one of simulate(writeForSimulator(trace, description), sizes)) results.push(one);
  showProgress("");
  const { keys, objects, bytes } = trace;
  const count = (number) => number.toLocaleString("en-US");
  console.log(
    `\n${description.title}. ${count(keys.length)} requests for ${count(objects)} objects`,
  );
  console.log(`of ${count(Math.round(bytes / 1e6))} MB. Hits in percent of requests / of bytes:\n`);
  const policies = [...Object.keys(measuredCaches), ...Object.values(simulated)];
  const percent = (share) => (100 * share).toFixed(1);
  const rows = sizes.map((size, at) => [
    `${Math.round(100 * shares[at])} % of the bytes`,
    ...policies.map((policy) => {
      const one = results.find((some) => some.policy === policy && some.bytes === size);
      return `${percent(one.hits)} / ${percent(one.byteHits)}`;
    }),
  ]);
  console.log(table(["room for", ...policies], rows));
  const costs = Object.entries(measuredCaches).map(([policy, make]) => {
    const { get, set } = measureCost(trace, make(Math.round(costShare * bytes)));
    return [policy, Math.round(get), Math.round(set)];
  });
  console.log(`\n${table(["CPU time, ns", "get", "set"], costs)}`);
}

function play({ keys, valueBytes, sizes }, cache) {
  let [hits, hitBytes, bytes] = [0, 0, 0];
  for (let i = 0; i < keys.length; i++) {
    bytes += sizes[i];
    if (cache.get(keys[i], 0, 0) === undefined) {
      cache.set(keys[i], entryOf(valueBytes[i]));
    } else {
      hits++;
      hitBytes += sizes[i];
    }
  }
  return { hits: hits / keys.length, byteHits: hitBytes / bytes };
}

/** Measures the CPU time per get and per set over all keys of the trace, both hits and misses. */
function measureCost({ keys, valueBytes }, cache) {
  const kept = valueBytes.map(entryOf);
  const calls = {
    get: (i) => cache.get(keys[i], 0, 0),
    set: (i) => cache.set(keys[i], kept[i]),
  };
  const nanos = { get: [], set: [] };
  for (let round = 0; round < rounds; round++) {
    for (const name of ["set", "get"]) {
      const before = process.cpuUsage();
      for (let i = 0; i < keys.length; i++) calls[name](i);
      const { user, system } = process.cpuUsage(before);
      nanos[name].push((1_000 * (user + system)) / keys.length);
    }
  }
  return { get: median(nanos.get), set: median(nanos.set) };
}

function makeLru(maxSize) {
  const lru = new LRUCache({ maxSize, sizeCalculation: sizeOf });
  return { get: (key) => lru.get(key), set: (key, entry) => lru.set(key, entry) };
}

/**
 * Returns an entry with a value of this length. Only the length matters, so all values share one
 * buffer.
 */
function entryOf(valueBytes) {
  let entry = entries.get(valueBytes);
  if (entry === undefined) {
    const value = zeros.subarray(0, valueBytes);
    entry = { value, expiresAtMs: Number.POSITIVE_INFINITY, loadedAtMs: 0 };
    entries.set(valueBytes, entry);
  }
  return entry;
}

async function* simulate(file, sizes) {
  const policies = Object.keys(simulated);
  const args = [join(here, "simulate.py"), file, policies.join(), sizes.join()];
  const child = spawn(python, args, { stdio: ["ignore", "pipe", "inherit"] });
  const ended = new Promise((resolve) => child.once("close", resolve));
  showProgress(simulated[policies[0]]);
  let count = 0;
  for await (const line of createInterface({ input: child.stdout })) {
    // Skip the simulator's own log lines.
    if (!line.startsWith("{")) continue;
    const one = JSON.parse(line);
    count++;
    if (count < policies.length * sizes.length)
      showProgress(simulated[policies[count % policies.length]]);
    yield { ...one, policy: simulated[one.policy] };
  }
  if ((await ended) !== 0) throw new Error("The simulator failed");
}

/** Shows the policy that runs next in the progress bar. An empty string clears the line. */
function showProgress(policy) {
  if (!process.stderr.isTTY) {
    if (policy) done++;
    return;
  }
  const width = 30;
  const full = Math.round((width * done) / steps);
  const bar = `${"#".repeat(full)}${"-".repeat(width - full)}`;
  process.stderr.write(`\r\x1b[K${policy && `${bar} ${done} of ${steps}, ${policy}`}`);
  if (policy) done++;
}
