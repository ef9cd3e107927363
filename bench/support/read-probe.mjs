// A latency probe that runs on a worker thread. It starts a linearizable read of
// one key every 2 ms, without waiting for earlier reads. On "stop" it posts the sorted latencies.
import { parentPort, workerData } from "node:worker_threads";
import { LargeLoad } from "../large-load.mjs";

const load = new LargeLoad(workerData.endpoint);
const reads = [];
let timer;

async function read() {
  const startedMs = performance.now();
  await load.call("range", { key: Buffer.from(workerData.key) });
  return performance.now() - startedMs;
}

for (let warm = 0; warm < 200; warm += 1) await read();
parentPort.on("message", async (order) => {
  if (order === "start") {
    reads.push(read());
    timer = setInterval(() => reads.push(read()), 2);
    return;
  }
  clearInterval(timer);
  parentPort.postMessage((await Promise.all(reads.splice(0))).sort((a, b) => a - b));
});
parentPort.postMessage("ready");
