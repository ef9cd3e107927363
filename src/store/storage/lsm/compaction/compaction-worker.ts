// The main thread's handle to the LSM compaction thread. The thread starts with the first job and
// exits after an idle period. A member without writes therefore has no such thread, and the memory
// of a large compaction is released.

import { Worker } from "node:worker_threads";
import { BlockingCall } from "../../../../io/disk/blocking-call.ts";
import type { DiskMonitor } from "../../../../io/disk/disk-monitor.ts";
import { installation } from "../../../../io/installation.ts";
import { readEnvironment } from "../../../../io/platform/environment.ts";
import { DatabaseDamagedError } from "../../errors.ts";
import type { MergeJob, MergeOutput } from "./merge-runs.ts";

export type WorkerRequest = { job: MergeJob } | { abort: number } | { bytesPerSecond: number };
export type JobResult =
  | { outputs: MergeOutput[] }
  | { damage: [file: string, offsetBytes: number, what: string] }
  | { failure: Pick<NodeJS.ErrnoException, "message" | "code" | "errno"> };

/**
 * Idle time after which the thread exits. It exceeds the interval between L0 compactions under a
 * light write load, so that the thread is not restarted each time. Starting and compiling it
 * occupies both cores of a small machine and delays requests by milliseconds.
 */
const idleMs = 15_000;
const retryAfterMs = 60_000;
const checkMs = 250;
/** The thread has a low priority and syncs megabytes at a time, so its calls may take longer. */
const allowanceMs = 1000;

export class CompactionWorker {
  readonly #waiting = new Map<number, (outcome: JobResult) => void>();
  #thread: Worker | undefined;
  #idleTimer: NodeJS.Timeout | undefined;
  #failedMs = Number.NEGATIVE_INFINITY;
  readonly #diskMonitor: Pick<DiskMonitor, "track"> | undefined;

  /** `diskMonitor` learns of the thread's file operations that do not return promptly. */
  constructor(diskMonitor?: Pick<DiskMonitor, "track">) {
    this.#diskMonitor = diskMonitor;
  }

  /**
   * False for a minute after the thread failed, for example because file descriptors ran out or an
   * application bundled this package without the thread's entry file.
   */
  get isAvailable(): boolean {
    return performance.now() - this.#failedMs > retryAfterMs;
  }

  get isRunning(): boolean {
    return this.#thread !== undefined;
  }

  /** Runs `mergeRuns` on the thread. If this rejects, the job has already stopped writing. */
  async run(job: MergeJob, signal: AbortSignal): Promise<MergeOutput[]> {
    signal.throwIfAborted();
    clearTimeout(this.#idleTimer);
    const abort = () => this.#send({ abort: job.number });
    signal.addEventListener("abort", abort);
    const outcome = await new Promise<JobResult>((resolve) => {
      this.#waiting.set(job.number, resolve);
      if (this.#thread === undefined) this.#start();
      this.#thread?.ref();
      this.#send({ job });
    });
    signal.removeEventListener("abort", abort);
    this.#waiting.delete(job.number);
    if (this.#waiting.size === 0) {
      this.#thread?.unref();
      this.#idleTimer = setTimeout(() => void this.close(), idleMs).unref();
    }
    signal.throwIfAborted();
    if ("outputs" in outcome) return outcome.outputs;
    if ("damage" in outcome) throw new DatabaseDamagedError(...outcome.damage);
    throw Object.assign(new Error(), outcome.failure);
  }

  limit(bytesPerSecond: number): void {
    this.#send({ bytesPerSecond });
  }

  /** Terminates the thread. No job may be running. */
  async close(): Promise<void> {
    clearTimeout(this.#idleTimer);
    const thread = this.#thread;
    this.#thread = undefined;
    await thread?.terminate();
  }

  #start(): void {
    try {
      // Do not inherit the embedding program's Node options, or its loaders and instrumentation
      // would start again in this thread.
      const options = { execArgv: [], env: { ...readEnvironment(), NODE_OPTIONS: "" } };
      const resourceLimits = { maxYoungGenerationSizeMb: 4 };
      const entry = installation.threadEntry("store/storage/lsm/compaction/compaction-thread");
      const call = new BlockingCall();
      const thread = new Worker(entry, { ...options, resourceLimits, workerData: call.memory });
      thread.on("exit", this.#watch(call));
      let reason = "it exited";
      thread.on("message", ({ number, outcome }) => this.#waiting.get(number)?.(outcome));
      thread.on("error", (error) => {
        reason = error.message;
      });
      thread.on("exit", () => this.#thread === thread && this.#fail(reason));
      this.#thread = thread;
    } catch (error) {
      this.#fail((error as Error).message);
    }
  }

  /** Tracks a call from the second check that finds it. Returns a function that stops the checks. */
  #watch(call: BlockingCall): () => void {
    let seen = 0;
    let end: (() => void) | undefined;
    const timer = setInterval(() => {
      if (call.sequence !== seen) {
        seen = call.sequence;
        end?.();
        end = undefined;
      } else if (seen & 1 && end === undefined) {
        const ended = new Promise<void>((resolve) => {
          end = resolve;
        });
        void this.#diskMonitor?.track(...call.describe(), ended, allowanceMs);
      }
    }, checkMs).unref();
    return () => {
      clearInterval(timer);
      end?.();
    };
  }

  #fail(reason: string): void {
    this.#thread = undefined;
    this.#failedMs = performance.now();
    const message = `the LSM compaction thread is unavailable, so compactions will run on the main thread: ${reason}`;
    for (const settle of this.#waiting.values()) settle({ failure: { message } });
  }

  #send(request: WorkerRequest): void {
    this.#thread?.postMessage(request);
  }
}
