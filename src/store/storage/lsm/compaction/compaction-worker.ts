// This side of the thread that merges. It is started by the first job and ends when it has had none for a while, so a
// member that is not written to has none, and what a large merge took of the memory is given back.

import { Worker } from "node:worker_threads";
import { installation } from "../../../../io/installation.ts";
import { DatabaseDamagedError } from "../../errors.ts";
import type { Segment } from "../format/version.ts";
import type { MergeJob } from "./merge-runs.ts";

export type Order = { job: MergeJob } | { abort: number } | { bytesPerSecond: number };
export type Outcome =
  | { outputs: Segment[][] }
  | { damage: [file: string, offsetBytes: number, what: string] }
  | { failure: Pick<NodeJS.ErrnoException, "message" | "code" | "errno"> };

/**
 * Longer than a slowly written database takes from sweep to sweep, so that it keeps a thread once it has needed one: starting
 * and compiling it again takes both cores of a small machine, and requests wait for milliseconds.
 */
const idleMs = 15_000;
const againAfterMs = 60_000;

export class MergeWorker {
  readonly #waiting = new Map<number, (outcome: Outcome) => void>();
  #thread: Worker | undefined;
  #idle: NodeJS.Timeout | undefined;
  #failedMs = Number.NEGATIVE_INFINITY;

  /** False for a while when no thread could be had: no descriptors, or a program that has bundled this package. */
  get isAvailable(): boolean {
    return performance.now() - this.#failedMs > againAfterMs;
  }

  get isRunning(): boolean {
    return this.#thread !== undefined;
  }

  /** As `mergeRuns`. It has stopped writing when it rejects. */
  async run(job: MergeJob, signal: AbortSignal): Promise<Segment[][]> {
    signal.throwIfAborted();
    clearTimeout(this.#idle);
    const abort = () => this.#send({ abort: job.number });
    signal.addEventListener("abort", abort);
    const outcome = await new Promise<Outcome>((resolve) => {
      this.#waiting.set(job.number, resolve);
      if (this.#thread === undefined) this.#start();
      this.#thread?.ref();
      this.#send({ job });
    });
    signal.removeEventListener("abort", abort);
    this.#waiting.delete(job.number);
    if (this.#waiting.size === 0) {
      this.#thread?.unref();
      this.#idle = setTimeout(() => void this.close(), idleMs).unref();
    }
    signal.throwIfAborted();
    if ("outputs" in outcome) return outcome.outputs;
    if ("damage" in outcome) throw new DatabaseDamagedError(...outcome.damage);
    throw Object.assign(new Error(), outcome.failure);
  }

  limit(bytesPerSecond: number): void {
    this.#send({ bytesPerSecond });
  }

  /** With no job under way. */
  async close(): Promise<void> {
    clearTimeout(this.#idle);
    const thread = this.#thread;
    this.#thread = undefined;
    await thread?.terminate();
  }

  #start(): void {
    try {
      // Nothing of the embedding program's: its loaders and agents would start here again.
      const options = { execArgv: [], env: { ...process.env, NODE_OPTIONS: "" } };
      const resourceLimits = { maxYoungGenerationSizeMb: 4 };
      const entry = installation.threadEntry("store/storage/lsm/compaction/compaction-thread");
      const thread = new Worker(entry, { ...options, resourceLimits });
      let reason = "it ended";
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

  #fail(reason: string): void {
    this.#thread = undefined;
    this.#failedMs = performance.now();
    const message = `there is no thread for merges, the member's own does them: ${reason}`;
    for (const settle of this.#waiting.values()) settle({ failure: { message } });
  }

  #send(order: Order): void {
    this.#thread?.postMessage(order);
  }
}
