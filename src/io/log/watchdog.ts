// Logs a synchronous file operation of the main thread while it hangs.
//
// The main thread cannot log then, so a second thread watches its `BlockingCall` and writes straight
// to the log's destinations. That thread needs several megabytes. It therefore starts with the first
// operation, and exits when there has been none for a while. Its code is a string, so that it starts
// without reading a file and without help from the main thread.
//
// The main thread cannot handle SIGTERM either. A signal for a thread that waits for a disk stays
// pending, and Linux shows that in /proc. The watchdog then logs a last line and kills the process.
// PID 1 of a container cannot kill itself, and is left to the container runtime.

import type { Worker } from "node:worker_threads";
import type { BlockingCalls } from "../../base/log/logger.ts";
import { BlockingCall, headerBytes } from "../disk/blocking-call.ts";
import { nodeWorkerThreads } from "../node-modules.ts";
import type { Clock } from "../time/clock.ts";

export interface WatchdogOptions {
  /** Log lines from the time 0, with the placeholders {name}, {seconds} and {path}. */
  readonly templates: { readonly blocked: string; readonly exiting: string };
  /** The file that lists the process's pending signals. Tests replace it. */
  readonly statusPath?: string;
  /** Descriptors, and paths of files to append to. */
  readonly targets: readonly (number | string)[];
}

const idleMs = 10_000;
const checksPerSecond = 4;
const reminderSeconds = 60;
const signalGraceSeconds = 5;
/** The bits of SIGINT and SIGTERM in a signal mask. */
const stopSignals = 0x4002;

/** It counts checks instead of time, so that a pause of the whole process does not count. */
const threadCode = `
  const { appendFile, readFileSync } = require("node:fs");
  const { memory, templates, targets, statusPath } = require("node:worker_threads").workerData;
  const header = new Int32Array(memory, 0, 2);
  const busy = new Set();
  let seen = 0, checks = 0, isSignalled = false;
  function log(template, seconds) {
    const [name, path] = Buffer.from(memory, ${headerBytes}, header[1]).toString().split("\\0");
    const values = { name, seconds, path: JSON.stringify(path).slice(1, -1) };
    const line = template
      .replace(new Date(0).toISOString().slice(0, -1), new Date().toISOString().slice(0, -1))
      .replace(/{(name|seconds|path)}/g, (_, key) => values[key]);
    for (const target of targets.filter((one) => !busy.has(one))) {
      busy.add(target);
      appendFile(target, line, { mode: 0o600 }, () => busy.delete(target));
    }
  }
  function hasPendingSignal() {
    try {
      const [, mask] = /^ShdPnd:.*(.{4})$/m.exec(readFileSync(statusPath, "latin1"));
      return (parseInt(mask, 16) & ${stopSignals}) !== 0;
    } catch {
      return false;
    }
  }
  setInterval(() => {
    const sequence = Atomics.load(header, 0);
    checks = sequence === seen && sequence & 1 ? checks + 1 : 0;
    seen = sequence;
    const seconds = checks / ${checksPerSecond};
    if (seconds % ${reminderSeconds} === 1) log(templates.blocked, seconds);
    isSignalled = checks > 0 && (isSignalled || hasPendingSignal());
    if (!isSignalled || process.pid === 1 || seconds < ${signalGraceSeconds}) return;
    checks = -Infinity;
    log(templates.exiting, seconds);
    setTimeout(() => process.kill(process.pid, "SIGKILL"), 250);
  }, ${1000 / checksPerSecond});`;

export class Watchdog implements BlockingCalls {
  readonly #options: WatchdogOptions;
  readonly #clock: Clock;
  readonly #call = new BlockingCall();
  #isStarted = false;

  constructor(options: WatchdogOptions, { clock }: { readonly clock: Clock }) {
    this.#options = options;
    this.#clock = clock;
  }

  run<Result>(name: string, path: string, call: () => Result): Result {
    if (!this.#isStarted) this.#start();
    return this.#call.run(name, path, call);
  }

  #start(): void {
    this.#isStarted = true;
    let thread: Worker | undefined;
    try {
      thread = new (nodeWorkerThreads().Worker)(threadCode, {
        eval: true,
        execArgv: [],
        env: {},
        workerData: {
          statusPath: "/proc/self/status",
          ...this.#options,
          memory: this.#call.memory,
        },
        resourceLimits: { maxYoungGenerationSizeMb: 1 },
      });
      thread.on("error", () => {}).unref();
    } catch {
      // The process has run out of threads or descriptors. The next period tries again.
    }
    const stopIfIdle = (sequence: number): void => {
      const check = () => {
        const isAlive = thread !== undefined && thread.threadId !== -1;
        if (isAlive && this.#call.sequence !== sequence) return stopIfIdle(this.#call.sequence);
        this.#isStarted = false;
        void thread?.terminate();
      };
      this.#clock.setTimer(idleMs, check, { unref: true });
    };
    // The call that starts the thread does not keep it.
    stopIfIdle((this.#call.sequence + 2) | 0);
  }
}
