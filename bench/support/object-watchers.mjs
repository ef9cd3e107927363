// The thread that runs the watchers of object-workload.mjs. It posts a message when they are ready.
import assert from "node:assert/strict";
import { parentPort, workerData } from "node:worker_threads";
import { Client, prefix } from "../../dist/src/index.js";

const { clients, keyPrefix, events, revisions } = workerData;
const watches = clients.map((options) =>
  new Client(options).watch(prefix(keyPrefix), { prevKv: true, bufferedEventsMax: 1_000_000 }),
);
await Promise.all(watches.map((watch) => watch.ready));
parentPort.postMessage("ready");
await Promise.all(
  watches.map(async (watch, index) => {
    for await (const batch of watch.batches()) {
      if (batch.events.length === 0) continue;
      assert.ok(batch.events[0].previous, "an event has no previous value");
      Atomics.add(events, index, batch.events.length);
      Atomics.store(revisions, index, batch.revision);
    }
  }),
);
