// The probe of large.mjs, on a thread of its own: a linearizable read of one key every two milliseconds, whether those
// before have come back or not. After "stop" it tells how long each took, in order.
import { parentPort, workerData } from "node:worker_threads";
import { LargeLoad } from "./large-load.mjs";

const load = new LargeLoad(workerData);
const reads = [];
let timer;

async function read() {
  const startedMs = performance.now();
  await load.call("range", { key: Buffer.from("probe") });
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
