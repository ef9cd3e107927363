// Shows where a member's own memory levels off over many cycles of a burst and a pause. Each burst
// opens a connection, reads and replaces objects of 3 kB under a watcher, writes keys that expire and
// compacts the history. The stored data has a constant size, so growth that continues is a leak.
//
// `--scale` changes only the number of cycles.
import assert from "node:assert/strict";
import { randomBytes, randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { prefix } from "../../dist/src/index.js";
import { drive } from "../support/measure.mjs";
import { memoryMegabytes } from "../support/process-stats.mjs";
import { median } from "../support/report.mjs";

export const title = "Memory after bursts";
export const isPortalOnly = true;
export const maxRounds = 1;

const cyclesPerRow = 12;
const objects = 20_000;
const writesPerBurst = 4_000;
/** A member needs up to 11 s to notice that a burst has ended and to release its memory. */
const pauseMs = 12_000;
const keyOf = (index) => `/registry/pods/web-${index}`;

export async function run({ start, scaled, record }) {
  const store = await start();
  const loader = store.client();
  await drive({ inFlight: 64, count: objects }, (at) => loader.put(keyOf(at), randomBytes(3_000)));
  const cycles = scaled(48);
  for (let first = 1; first <= cycles; first += cyclesPerRow) {
    const last = Math.min(cycles, first + cyclesPerRow - 1);
    const samples = [];
    for (let cycle = first; cycle <= last; cycle += 1) {
      await burst(store.client(), cycle);
      await sleep(pauseMs);
      samples.push(await readMemory(store.members[0]));
    }
    for (const part of Object.keys(samples[0])) {
      const sizes = samples.map((sample) => sample[part]);
      const figures = { value: median(sizes), worst: Math.max(...sizes) };
      record(`Cycles ${first} to ${last}, ${part}, MiB`, figures);
    }
  }
}

async function burst(client, cycle) {
  const watch = client.watch(prefix(keyOf("")), { prevKv: true });
  await watch.ready;
  const writing = drive({ inFlight: 64, count: writesPerBurst }, async (index) => {
    const key = keyOf(randomInt(objects));
    assert.ok(await client.get(key), "an object is missing");
    await client.put(key, randomBytes(3_000));
    if (index % 20 === 0) await client.put(`/events/${cycle}/${index}`, key, { ttlMs: 2_000 });
  });
  const [revision] = await Promise.all([lastRevision(watch), writing]);
  await client.kv.compact(revision, { physical: true });
  await client.close();
}

/** Receives the events of one burst, and resolves to the revision of the last one. */
async function lastRevision(watch) {
  let received = 0;
  for await (const { events } of watch.batches()) {
    received += events.length;
    if (received === writesPerBurst) return events.at(-1).kv.modRevision;
  }
  assert.fail("the watch ended before the burst");
}

/** The heap and the buffers are those of the main thread, including garbage that awaits collection. */
async function readMemory(member) {
  const { anonymous } = memoryMegabytes(member.process.pid);
  const metrics = await (await fetch(`http://127.0.0.1:${member.httpPort}/metrics`)).text();
  const mebibytes = (name) => new RegExp(`^${name} (.+)`, "m").exec(metrics)[1] / 2 ** 20;
  return {
    "own memory": anonymous,
    "JavaScript heap": mebibytes("nodejs_heap_size_used_bytes"),
    buffers: mebibytes("nodejs_external_memory_bytes"),
  };
}
