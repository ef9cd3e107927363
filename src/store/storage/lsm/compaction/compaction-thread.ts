// The entry point of the LSM compaction thread. It uses blocking I/O, which leaves the threads
// of libuv's pool to the WAL. It publishes each call, so that the main thread notices one that hangs.

import { statfsSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { getHeapStatistics } from "node:v8";
import { parentPort, workerData } from "node:worker_threads";
import { BlockingCall } from "../../../../io/disk/blocking-call.ts";
import { blockingDisk } from "../../../../io/disk/blocking-disk.ts";
import { freeBytesIn } from "../../../../io/disk/no-space.ts";
import { platform } from "../../../../io/platform/platform.ts";
import { collectConcurrently } from "../../../../io/runtime/collect-garbage.ts";
import { systemClock } from "../../../../io/time/clock.ts";
import { DatabaseDamagedError } from "../../errors.ts";
import { Throttle } from "./compaction-budget.ts";
import type { JobResult, WorkerRequest } from "./compaction-worker.ts";
import { type MergeJob, mergeRuns } from "./merge-runs.ts";

/** Each job leaves a few megabytes of buffers behind, and V8 would wait for 64 MiB of them. */
const maxIdleBufferBytes = 6 * 1024 * 1024;

const calls = new BlockingCall(workerData);
const disk = blockingDisk(calls);
const statfs = (folder: string) =>
  calls.run("a check of free space", folder, () => statfsSync(folder));
const throttle = new Throttle(systemClock);
const neverNotified = new Int32Array(new SharedArrayBuffer(4));
const running = new Map<number, AbortController>();

// On Linux, the priority applies to the calling thread only. It is not set to the minimum, because
// compactions must keep up on a busy machine.
try {
  if (platform.hasThreadPriority) setPriority(Math.min(19, getPriority() + 7));
} catch {
  // If the priority cannot be changed, the rate limit alone restrains compactions.
}

parentPort?.on("message", async (request: WorkerRequest) => {
  if ("job" in request)
    parentPort?.postMessage({ number: request.job.number, outcome: await run(request.job) });
  else if ("abort" in request) running.get(request.abort)?.abort();
  else throttle.limit(request.bytesPerSecond);
});

async function run(job: MergeJob): Promise<JobResult> {
  const abort = new AbortController();
  running.set(job.number, abort);
  try {
    const pause = (bytes: number) => {
      yieldCpu();
      return throttle.wait(bytes, abort.signal);
    };
    return {
      outputs: await mergeRuns(job, {
        disk,
        throttle: pause,
        freeBytes: (folder) => freeBytesIn(folder, statfs),
      }),
    };
  } catch (error) {
    if (error instanceof DatabaseDamagedError)
      return { damage: [error.file, error.offsetBytes, error.problem] };
    const { message, code, errno } = error as NodeJS.ErrnoException;
    return { failure: { message, code, errno } };
  } finally {
    running.delete(job.number);
    if (running.size === 0 && getHeapStatistics().external_memory > maxIdleBufferBytes)
      collectConcurrently().catch(() => {});
  }
}

/**
 * Yields the CPU. A WAL write wakes several threads in sequence. If one of them lands on this
 * thread's core, it may wait for the next scheduler tick (4 ms on many kernels) regardless of
 * priority. Node has no sched_yield, so this uses the shortest possible sleep.
 */
function yieldCpu(): void {
  Atomics.wait(neverNotified, 0, 0, 0.02);
}
