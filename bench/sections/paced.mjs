// Measures an everyday Kubernetes load on members that have just started, and again once their code is
// optimized. Writes arrive at random moments. Each reads an object of 3 kB and replaces it by
// compare-and-swap, while a watcher receives the previous values.
//
// The servers run in turn. Side by side, Portal's compiler threads would add to etcd's latency.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { compare, op, prefix } from "../../dist/src/index.js";
import { drive, elapsedMs, measure } from "../support/measure.mjs";
import { memoryMegabytes } from "../support/process-stats.mjs";
import { median, p99 } from "../support/report.mjs";

export const title = "An everyday load";

const loads = [
  { name: "One member", size: 1, perSecond: 300 },
  { name: "Three members", size: 3, perSecond: 100 },
];
const keyPrefix = "/registry/pods/";
const objects = 2_000;
const objectsPerTxn = 100;
const keyOf = (index) => `${keyPrefix}web-${index % objects}`;
const put = (index) => op.put(keyOf(index), randomBytes(3_000));

/** Warms up the client, so that the first server does not pay for its unoptimized code. */
export async function setUp({ start, scaled }) {
  const practice = await start();
  await drive({ inFlight: 8, count: scaled(3_000) }, (await openWorkload(practice)).write);
  await practice.stop();
}

export async function run({ start, scaled, record }) {
  for (const { name, size, perSecond } of loads) {
    const store = await start({ size });
    const workload = await openWorkload(store);
    const phase = (ms) => measurePhase(store, workload.write, perSecond, scaled(ms));
    record(`${name}, ${perSecond} per second, first 15 s`, await phase(15_000));
    await phase(15_000);
    record(`${name}, ${perSecond} per second, after 30 s`, await phase(10_000));
    await workload.checkEvents();
    await store.stop();
  }
}

/** Creates the objects and watches them. The client uses a follower, as most clients of a cluster do. */
export async function openWorkload(store) {
  const { leader, followers } = await store.roles();
  const member = followers[0] ?? leader;
  const client = store.client(member);
  for (let first = 0; first < objects; first += objectsPerTxn) {
    const puts = Array.from({ length: objectsPerTxn }, (_, at) => put(first + at));
    await client
      .txn()
      .do(...puts)
      .commit();
  }
  const watch = client.watch(prefix(keyPrefix), { prevKv: true });
  await watch.ready;
  let [writes, events, watchError] = [0, 0, undefined];
  const receive = async () => {
    for await (const batch of watch.batches()) events += batch.events.length;
  };
  receive().catch((error) => {
    watchError = error;
  });
  return {
    member,
    async write() {
      const index = writes++;
      const key = keyOf(index);
      const isUnchanged = compare.modRevision(key, "=", (await client.get(key)).modRevision);
      const txn = client.txn().when(isUnchanged).do(put(index)).otherwise(op.get(key));
      assert.ok((await txn.commit()).succeeded, "a compare-and-swap failed");
    },
    async checkEvents() {
      for (let attempt = 0; attempt < 500 && events < writes; attempt += 1) await sleep(10);
      assert.ifError(watchError);
      assert.equal(events, writes, "the watcher did not receive one event for each write");
    },
  };
}

/** Starts writes as a Poisson process, without waiting for earlier ones. Resolves to their latencies. */
export async function writeAtRandom(write, perSecond, durationMs) {
  const gapMs = () => (-1000 * Math.log(Math.random())) / perSecond;
  const writes = [];
  const startedMs = performance.now();
  for (let atMs = 0; atMs < durationMs; atMs += gapMs()) {
    const earlyMs = startedMs + atMs - performance.now();
    if (earlyMs > 0) await sleep(earlyMs);
    writes.push(elapsedMs(write));
    writes.at(-1).catch(() => {}); // `Promise.all` reports the failure.
  }
  return Promise.all(writes);
}

export async function measurePhase(store, write, perSecond, durationMs) {
  let timesMs;
  const { cpuMicros } = await measure(store, async () => {
    timesMs = await writeAtRandom(write, perSecond, durationMs);
    return { count: timesMs.length };
  });
  const residentMiB = Math.max(...store.pids.map((pid) => memoryMegabytes(pid).total));
  return { cpuMicros, p50Ms: median(timesMs), p99Ms: p99(timesMs), residentMiB };
}
