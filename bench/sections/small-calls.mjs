// Measures the CPU time that a small call on one key costs a member. "10 × 100" means 10 connections
// with 100 calls in flight on each.
//
// A virtual machine's speed drifts by more than most changes cost. All servers therefore run at
// once and take turns under load, each for a fraction of a second.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { h2load, requireH2load } from "../support/h2load.mjs";
import { inTurn, measure } from "../support/measure.mjs";
import { memoryMegabytes } from "../support/process-stats.mjs";
import { requests } from "../support/requests.mjs";

export const title = "Small calls in the server";
export const prepare = requireH2load;
export const isConcurrent = true;

const { put, linearizableRange: get } = requests;
/** `count` is the number of calls in one turn. */
const loads = {
  "Put, 10 × 100": { request: put, connections: 10, streams: 100, count: 20_000 },
  "Get, 10 × 100": { request: get, connections: 10, streams: 100, count: 30_000 },
  "Put, 100 × 1": { request: put, connections: 100, streams: 1, count: 6_000 },
  "Put, 1 × 1": { request: put, connections: 1, streams: 1, count: 600 },
  "Get, 1 × 1": { request: get, connections: 1, streams: 1, count: 2_000 },
};

export async function setUp({ start, scaled }) {
  const store = await inTurn(() => start());
  // These turns let Node.js compile the hot code.
  for (const load of Object.values(loads)) await send(store, load, scaled(3));
  return store;
}

export async function run({ scaled, record }, store) {
  for (const [row, load] of Object.entries(loads)) {
    const { rate, cpuMicros } = await measure(store, () => send(store, load, scaled(3)));
    record(row, { rate, cpuMicros });
  }
  await sleep(scaled(11_000));
  record("Resident memory 11 s later, MiB", memoryMegabytes(store.pids[0]).total);
}

async function send({ members: [{ endpoint }] }, load, turns) {
  let seconds = 0;
  for (let turn = 0; turn < turns; turn += 1) {
    const { rate, dataBytes } = await inTurn(() => h2load({ ...load, endpoint }));
    // A failed gRPC call also has HTTP status 200, but it has no message.
    assert.ok(dataBytes >= 5 * load.count, "some responses had no message");
    seconds += load.count / rate;
  }
  return { count: turns * load.count, rate: (turns * load.count) / seconds };
}
