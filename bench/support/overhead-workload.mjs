// Measures the CPU time per request of two servers closely enough to show a difference of a few percent.
// The machine's speed drifts by more than that, so both servers run at once and take short turns.
import { h2load } from "./h2load.mjs";
import { inTurn } from "./measure.mjs";
import { ObjectWorkload } from "./object-workload.mjs";
import { liveThreadSeconds } from "./process-stats.mjs";
import { requestsFor } from "./requests.mjs";

const warmUpTurns = 8;

export async function runOverheadWorkload({ scaled, record }, store, { withReads }) {
  const row = async (name, turn) => {
    let [count, startSeconds] = [0, 0];
    for (let at = -warmUpTurns; at < scaled(40); at += 1) {
      if (at === 0) [count, startSeconds] = [0, liveThreadSeconds(store.pids[0])];
      count += (await inTurn(turn)).count;
    }
    record(name, { cpuMicros: (1e6 * (liveThreadSeconds(store.pids[0]) - startSeconds)) / count });
  };
  const objects = new ObjectWorkload(store, 10_000);
  await inTurn(() => objects.create());
  await row("Objects: update, 200 in flight", () => objects.swapRandom({ count: 2_000 }));
  await row("Objects: update, 1 in flight", () => objects.swapRandom({ count: 200, inFlight: 1 }));
  if (withReads) await row("Objects: get, 200 in flight", () => objects.get(100));

  // The cheapest requests show a fixed cost at its largest.
  const { put, linearizableRange } = requestsFor("/registry/pods/default/web");
  const load = {
    endpoint: store.members[0].endpoint,
    connections: 10,
    streams: 100,
    count: 20_000,
  };
  const repeat = (request) => () => h2load({ ...load, request }).then(() => load);
  await row("Single key: Put, 10 × 100", repeat(put));
  if (withReads) await row("Single key: Range, 10 × 100", repeat(linearizableRange));
}
