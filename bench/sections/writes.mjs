// Measures only the write path, on one member and on three, for comparisons between commits.
// "10 × 100" means 10 connections with 100 puts in flight on each.
//
// A virtual machine's speed drifts by more than most changes cost. Both servers therefore run at
// once and take turns under load, each for a fraction of a second.
import assert from "node:assert/strict";
import { h2load, requireH2load } from "../support/h2load.mjs";
import { inTurn, measure } from "../support/measure.mjs";
import { requests } from "../support/requests.mjs";

export const title = "Writes";
export const prepare = requireH2load;
export const isConcurrent = true;

const loads = [
  { connections: 10, streams: 100, putsPerTurn: 24_000 },
  { connections: 1, streams: 1, putsPerTurn: 600 },
];

export async function run({ start, scaled, record }) {
  for (const [name, size] of [
    ["One member", 1],
    ["Three members", 3],
  ]) {
    const store = await inTurn(() => start({ size }));
    const { endpoint } = (await inTurn(() => store.roles())).leader;
    for (const { connections, streams, putsPerTurn } of loads) {
      const load = {
        endpoint,
        request: requests.put,
        connections,
        streams,
        count: putsPerTurn / size,
      };
      // The first turns let Node.js compile the hot code.
      await send(load, scaled(10));
      const { rate, cpuMicros } = await measure(store, () => send(load, scaled(20)));
      record(`${name}, ${connections} × ${streams}`, { rate, cpuMicros });
    }
    await inTurn(() => store.stop());
  }
}

async function send(load, turns) {
  let seconds = 0;
  for (let turn = 0; turn < turns; turn += 1) {
    const { rate, dataBytes } = await inTurn(() => h2load(load));
    // A failed gRPC call also has HTTP status 200, but it has no message.
    assert.ok(dataBytes >= 5 * load.count, "some responses had no message");
    seconds += load.count / rate;
  }
  return { count: turns * load.count, rate: (turns * load.count) / seconds };
}
