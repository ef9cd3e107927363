// The first file of the thread that merges. It waits for the disk itself: Node's four threads for files are the log's.

import { getPriority, setPriority } from "node:os";
import { parentPort } from "node:worker_threads";
import { blockingDisk } from "../../../../io/disk/blocking-disk.ts";
import { freeBytesIn } from "../../../../io/disk/no-space.ts";
import { systemClock } from "../../../../io/time/clock.ts";
import { DatabaseDamagedError } from "../../errors.ts";
import { Throttle } from "./compaction-budget.ts";
import type { Order, Outcome } from "./compaction-worker.ts";
import { type MergeJob, mergeRuns } from "./merge-runs.ts";

const throttle = new Throttle(systemClock);
const neverNotified = new Int32Array(new SharedArrayBuffer(4));
const running = new Map<number, AbortController>();

// On Linux this is the calling thread's alone. Not the lowest: on a busy machine merges must still keep up.
try {
  if (process.platform === "linux") setPriority(Math.min(19, getPriority() + 7));
} catch {
  // Where that is forbidden, the budget alone holds them back.
}

parentPort?.on("message", async (order: Order) => {
  if ("job" in order)
    parentPort?.postMessage({ number: order.job.number, outcome: await run(order.job) });
  else if ("abort" in order) running.get(order.abort)?.abort();
  else throttle.limit(order.bytesPerSecond);
});

async function run(job: MergeJob): Promise<Outcome> {
  const abort = new AbortController();
  running.set(job.number, abort);
  try {
    const rest = (bytes: number) => {
      giveWay();
      return throttle.rest(bytes, abort.signal);
    };
    return { outputs: await mergeRuns(job, { disk: blockingDisk, rest, freeBytes: freeBytesIn }) };
  } catch (error) {
    if (error instanceof DatabaseDamagedError)
      return { damage: [error.file, error.offsetBytes, error.what] };
    const { message, code, errno } = error as NodeJS.ErrnoException;
    return { failure: { message, code, errno } };
  } finally {
    running.delete(job.number);
  }
}

/**
 * A write of the log wakes several threads in a row. One that lands on this thread's core may wait for the scheduler's next
 * tick, 4 ms on many kernels, whatever the priorities. Node has no sched_yield, so this is the shortest sleep.
 */
function giveWay(): void {
  Atomics.wait(neverNotified, 0, 0, 0.02);
}
