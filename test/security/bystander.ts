// A legitimate client that runs during an attack. It alternates puts and reads and records the
// highest latency. Time spent waiting for a CPU is excluded, so that the result measures the server
// and not the load on the machine.
import { readFileSync } from "node:fs";
import { connect, type EtcdClient } from "../support/etcd-client.mjs";
import type { Server } from "../support/servers.mjs";

const pauseMs = 100;
const callTimeoutMs = 60_000;

export class Bystander {
  readonly #client: EtcdClient;
  readonly #pid: number;
  readonly #done: Promise<void>;
  #isOver = false;
  /** Duration of the slowest put and read pair so far, in milliseconds. */
  slowestMs = 0;
  calls = 0;

  constructor({ endpoint, pid }: Pick<Server, "endpoint" | "pid">) {
    this.#client = connect(endpoint);
    this.#pid = pid;
    this.#done = this.#run();
    // stop() reports the error.
    this.#done.catch(() => {});
  }

  /** Stops the client. Rejects if any of its calls failed. */
  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#done;
    this.#client.close();
  }

  async #run(): Promise<void> {
    while (!this.#isOver) {
      const key = Buffer.from("bystander");
      const startedMs = unqueuedNow(this.#pid);
      const options = { timeoutMs: callTimeoutMs };
      await this.#client.call("put", { key, value: Buffer.from(String(this.calls)) }, options);
      await this.#client.call("range", { key }, options);
      this.slowestMs = Math.max(this.slowestMs, unqueuedNow(this.#pid) - startedMs);
      this.calls += 1;
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }
}

/**
 * Returns the time in milliseconds, minus the time that the main threads of the server and of this
 * process have spent waiting for a CPU.
 */
export function unqueuedNow(pid: number): number {
  return performance.now() - queuedMs(pid) - queuedMs(process.pid);
}

/** Returns the resident memory of a process, in MiB. */
export function residentMegabytes(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return Number(/^VmRSS:\s+(\d+) kB/m.exec(status)?.[1]) / 1024;
}

/**
 * Returns the total time that a process's main thread has waited for a CPU, or 0 if the kernel does
 * not report it.
 */
function queuedMs(pid: number): number {
  try {
    const [, queuedNanoseconds] = readFileSync(`/proc/${pid}/schedstat`, "latin1").split(" ");
    return Number(queuedNanoseconds) / 1e6;
  } catch {
    return 0;
  }
}
