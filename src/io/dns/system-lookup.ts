// Calls the system resolver (getaddrinfo) in two lanes, so that calls which block do not delay
// those that return at once. name-resolver.ts explains why.
//
// The fast lane makes one call at a time on libuv's thread pool. The slow lane runs the program
// getent where Linux has it, which needs no thread and can be killed. Elsewhere it makes one call
// at a time on the pool. The two lanes together then fit into the two threads that a default pool
// gives to name resolution.

import { ConcurrencyLimit } from "../../base/async/concurrency-limit.ts";
import { nodeChildProcess, nodeDns, nodeFs } from "../node-modules.ts";
import { readEnvironment } from "../platform/environment.ts";
import { platform } from "../platform/platform.ts";
import type { Clock } from "../time/clock.ts";
import { type Answer, toAnswer } from "./dns-query.ts";

/** The ways in which a machine can call its resolver. */
export interface SystemCalls {
  onThreadPool(name: string): Promise<readonly string[]>;
  /**
   * Returns a function that resolves a name in a child process, or undefined if the machine has no
   * program for that.
   */
  inChildProcess(): ((name: string, signal: AbortSignal) => Promise<readonly string[]>) | undefined;
  hasOneThread(): boolean;
}

type Lane = "fast" | "slow";

/** A call that takes longer than this counts as having blocked. */
const blockedMs = 1_000;
const maxRememberedNames = 1_024;
/** NameResolver runs no more look-ups than this, so the queues do not fill. */
const maxWaiting = 1_024;

export class SystemLookup {
  readonly #clock: Clock;
  readonly #calls: SystemCalls;
  readonly #fastLane = new ConcurrencyLimit({ maxRunning: 1, maxWaiting });
  readonly #slowLane = new ConcurrencyLimit({ maxRunning: 1, maxWaiting });
  readonly #children = new ConcurrencyLimit({ maxRunning: 32, maxWaiting });
  /**
   * Lane overrides for names whose last call did not behave as DNS predicted. The system may answer
   * at once although DNS is silent (a VPN), or block although DNS answers (a dead mDNS host). At
   * the limit, the oldest entry is dropped.
   */
  readonly #lanes = new Map<string, Lane>();

  constructor(clock: Clock, calls: SystemCalls) {
    this.#clock = clock;
    this.#calls = calls;
  }

  /** Never rejects. When `signal` aborts, a call that has not started is dropped. */
  addressesOf(
    name: string,
    { isDnsSilent }: { readonly isDnsSilent: boolean },
    signal: AbortSignal,
  ): Promise<Answer> {
    const calls = this.#calls;
    const predicted = isDnsSilent ? "slow" : "fast";
    const run = (limit: ConcurrencyLimit, call: () => Promise<readonly string[]>) =>
      toAnswer(limit.run(() => this.#measure(name, predicted, call), signal));
    const onPool = () => calls.onThreadPool(name);
    if ((this.#lanes.get(name) ?? predicted) === "fast") return run(this.#fastLane, onPool);
    const inChild = calls.inChildProcess();
    if (inChild) return run(this.#children, () => inChild(name, signal));
    // Keep the pool's only thread free for file I/O.
    if (isDnsSilent && calls.hasOneThread()) return Promise.resolve("EAI_AGAIN");
    return run(this.#slowLane, onPool);
  }

  async #measure(
    name: string,
    predicted: Lane,
    call: () => Promise<readonly string[]>,
  ): Promise<readonly string[]> {
    const startMs = this.#clock.now();
    let isFound = false;
    try {
      const addresses = await call();
      isFound = true;
      return addresses;
    } finally {
      this.#lanes.delete(name);
      if (this.#clock.now() - startMs > blockedMs) this.#lanes.set(name, "slow");
      else if (isFound && predicted === "slow") this.#lanes.set(name, "fast");
      const [oldest = ""] = this.#lanes.keys();
      if (this.#lanes.size > maxRememberedNames) this.#lanes.delete(oldest);
    }
  }
}

const getent = "/usr/bin/getent";

export const systemCalls: SystemCalls = {
  async onThreadPool(name) {
    return (await nodeDns().promises.lookup(name, { all: true })).map((one) => one.address);
  },
  inChildProcess() {
    // Under Node's permission model, both looking for the program and starting it may be forbidden.
    const mayStart = platform.resolver === "nsswitch.conf" && process.permission === undefined;
    return mayStart && nodeFs().existsSync(getent) ? askGetent : undefined;
  },
  hasOneThread() {
    // libuv parses the variable with atoi, and treats 0 as 1.
    const size = readEnvironment().UV_THREADPOOL_SIZE;
    return size !== undefined && !(Number.parseInt(size, 10) > 1);
  },
};

/**
 * getent exits with 2 both for an unknown name and for a timeout, so every failure counts as
 * temporary.
 */
function askGetent(name: string, signal: AbortSignal): Promise<readonly string[]> {
  return new Promise((resolve, reject) => {
    if (name.startsWith("-")) return resolve([]);
    const options = { signal, cwd: "/" };
    nodeChildProcess().execFile(getent, ["ahosts", name], options, (error, stdout) => {
      if (error) reject(error);
      else resolve([...new Set(stdout.match(/^\S+/gm))]);
    });
  });
}
