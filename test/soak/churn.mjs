// The soak test's workload. It continuously creates, updates, crashes and deletes workers while
// other clients read, watch and follow logs. It counts completed and failed operations, and stops
// when its signal aborts.
import { setTimeout as sleep } from "node:timers/promises";

const programs = [
  { shell: "exec sleep 100000" },
  { shell: "while true; do echo a line of some length, as programs write them; sleep 0.2; done" },
  { shell: "sleep 2; echo it ends badly >&2; exit 3" },
];
const workersTotal = 10;
const maxInstances = 4;
/** Maximum number of concurrent requests of each kind. */
const lanes = 6;
/** A key request that takes longer counts as a failure. */
const requestTimeoutMs = 30_000;

export class Churn {
  /** Number of completed operations of each kind. */
  done = new Map();
  /** Number of unexpected errors, by message. */
  failures = new Map();
  #scheduler;
  #client;
  #signal;
  #seeded;

  /**
   * `client` is a client of the scheduler's cluster, and `seeded` is the random number generator.
   */
  constructor({ scheduler, client, seeded, signal }) {
    this.#scheduler = scheduler;
    this.#client = client;
    this.#signal = signal;
    this.#seeded = seeded;
  }

  get total() {
    return [...this.done.values()].reduce((sum, count) => sum + count, 0);
  }

  /**
   * Changes workers `changesPerSecond` times a second and runs the other operations in proportion.
   * Resolves when all have stopped.
   */
  async run(changesPerSecond) {
    const pauseMs = 1000 / changesPerSecond;
    await Promise.all([
      this.#repeatConcurrently("change", pauseMs, () => this.#changeWorker()),
      this.#repeatConcurrently("crash", pauseMs * 2, () => this.#crashInstance()),
      this.#repeatConcurrently("page", pauseMs, () => this.#readPage()),
      this.#repeatConcurrently("stream", pauseMs * 4, () => this.#followStream()),
      this.#repeatConcurrently("key", pauseMs / 10, () => this.#useKey()),
      this.#repeat("compaction", 15_000, () => this.#compact()),
    ]);
  }

  /** Runs `action` about every `pauseMs`, on several lanes so that slow actions can overlap. */
  async #repeatConcurrently(what, pauseMs, action) {
    await Promise.all(
      Array.from({ length: lanes }, () => this.#repeat(what, pauseMs * lanes, action)),
    );
  }

  async #repeat(what, pauseMs, action) {
    while (!this.#signal.aborted) {
      try {
        await action();
        this.done.set(what, (this.done.get(what) ?? 0) + 1);
      } catch (error) {
        if (!this.#signal.aborted) this.#recordFailure(what, error);
      }
      await sleep(pauseMs * (0.5 + this.#seeded.next()), undefined, { signal: this.#signal }).catch(
        () => undefined,
      );
    }
  }

  #recordFailure(what, error) {
    // These statuses are expected when a worker is changed or deleted concurrently.
    if (/: (404|409) /.test(error.message)) return;
    const text = `${what}: ${String(error.message).slice(0, 200)}`;
    if (this.failures.size < 50) this.failures.set(text, (this.failures.get(text) ?? 0) + 1);
  }

  #call(method, path, body) {
    const transfer = this.#seeded.pick(this.#scheduler.transfers);
    return this.#scheduler.call(method, path, body, { transfer });
  }

  async #changeWorker() {
    const name = `churn-${this.#seeded.between(0, workersTotal - 1)}`;
    const path = `/manage/workers/${name}`;
    const count = this.#seeded.between(0, maxInstances);
    const spec = {
      run: this.#seeded.pick(programs),
      count,
      environment: { ROUND: String(this.#seeded.next()) },
      restart: { minDelayMs: 200, maxDelayMs: 2_000, attempts: 1_000_000 },
      update: { healthyMs: 200, deadlineMs: 10_000, maxParallel: 2 },
      logs: { maxBytes: 65_536, files: 1 },
    };
    const { workers } = await this.#call("GET", "/manage/workers");
    if (!workers.some((worker) => worker.name === name)) {
      await this.#call("POST", "/manage/create", { taskName: name, ...spec });
      return;
    }
    const change = this.#seeded.next();
    if (change < 0.4) await this.#call("POST", `${path}/scale`, { count });
    else if (change < 0.6) await this.#call("PUT", path, spec);
    else if (change < 0.75) await this.#call("POST", `${path}/restart`);
    else if (change < 0.85)
      await this.#call("POST", `${path}/${this.#seeded.pick(["stop", "start"])}`);
    else await this.#call("DELETE", path);
  }

  async #crashInstance() {
    const { agents } = await this.#call("GET", "/manage/agents");
    const pids = agents.flatMap(({ instances }) => instances.flatMap(({ pid }) => pid ?? []));
    if (pids.length === 0) return;
    try {
      process.kill(this.#seeded.pick(pids), "SIGKILL");
    } catch {
      // The process has already exited.
    }
  }

  /** Requests one of the routes that the dashboard and scripts use. */
  async #readPage() {
    await this.#call(
      "GET",
      this.#seeded.pick([
        "/manage/workers",
        "/manage/agents",
        "/manage/events",
        "/manage/jobs",
        "/openapi.json",
        "/api/cluster",
        "/api/keys?prefix=",
        "/api/keys?prefix=scheduler/",
        "/api/leases",
        "/api/locks",
      ]),
    );
  }

  /** Watches all changes or follows a log for a short time, and then disconnects abruptly. */
  async #followStream() {
    const { url } = this.#seeded.pick(this.#scheduler.transfers);
    const name = `churn-${this.#seeded.between(0, workersTotal - 1)}`;
    const path = this.#seeded.pick(["/manage/watch", `/manage/workers/${name}/logs?follow=true`]);
    const gone = new AbortController();
    const timer = setTimeout(() => gone.abort(), 500 + this.#seeded.next() * 3_000);
    try {
      const signal = AbortSignal.any([gone.signal, this.#signal]);
      const response = await fetch(url + path, { signal });
      for await (const _ of response.body) if (signal.aborted) break;
    } catch (error) {
      if (!gone.signal.aborted) throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  async #useKey() {
    const key = `soak/${this.#seeded.between(0, 999)}`;
    const options = { timeoutMs: requestTimeoutMs };
    if (this.#seeded.next() < 0.5) await this.#client.get(key, options);
    else await this.#client.put(key, "x".repeat(100 + this.#seeded.next() * 1_000), options);
  }

  /** Compacts the history, whose growth would otherwise look like a leak. */
  async #compact() {
    const { revision } = await this.#client.put("soak/now", "");
    await sleep(5_000, undefined, { signal: this.#signal });
    await this.#client.kv.compact(revision);
  }
}
