// Writes this agent's listener records, on its lease. Only the latest record of a worker is kept
// while a write is in flight.

import { AutoResetEvent } from "../../base/async/auto-reset-event.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import type { ListenerRecord } from "../model/endpoint-records.ts";
import { keys, prefixes } from "../model/keys.ts";
import { type Change, maxCommitSteps, type Store } from "../store/store.ts";

export interface ListenerReportsDependencies {
  readonly store: Pick<Store, "read" | "commit">;
  readonly clock: Clock;
  /** Returns the current record for a worker, or undefined if there should be none. */
  readonly recordOf: (worker: string) => ListenerRecord | undefined;
}

const retryMs = 1_000;

/** Serves one registration of the agent. */
export class ListenerReports {
  readonly #agent: string;
  readonly #lease: bigint;
  readonly #dependencies: ListenerReportsDependencies;
  readonly #changed = new Set<string>();
  /** The stored values by worker. An empty string stands for an unknown value. */
  readonly #stored = new Map<string, string>();
  readonly #closed = new AbortController();
  readonly #wakeup: AutoResetEvent;

  constructor(agent: string, lease: bigint, dependencies: ListenerReportsDependencies) {
    this.#agent = agent;
    this.#lease = lease;
    this.#dependencies = dependencies;
    this.#wakeup = new AutoResetEvent(dependencies.clock, this.#closed.signal);
    void this.#run();
  }

  enqueue(worker: string): void {
    this.#changed.add(worker);
    this.#wakeup.set();
  }

  close(): void {
    this.#closed.abort();
  }

  async #run(): Promise<void> {
    const { signal } = this.#closed;
    let isLoaded = false;
    while (!signal.aborted) {
      try {
        if (!isLoaded) await this.#findLeftovers();
        isLoaded = true;
        if (this.#changed.size > 0) await this.#write();
        else await this.#wakeup.wait();
      } catch {
        // The agent logs that the store is unreachable or rejects it.
        await delay(this.#dependencies.clock, retryMs, signal);
      }
    }
  }

  /** An earlier agent may have left records on the lease that this one has resumed. */
  async #findLeftovers(): Promise<void> {
    for (const { key } of (await this.#dependencies.store.read([prefixes.listeners])).entries) {
      const [worker = "", agent] = key.slice(prefixes.listeners.length).split("/");
      if (agent !== this.#agent) continue;
      this.#stored.set(worker, "");
      this.#changed.add(worker);
    }
  }

  async #write(): Promise<void> {
    const { store, recordOf } = this.#dependencies;
    const values = new Map<string, string | undefined>();
    const changes: Change[] = [];
    for (const worker of [...this.#changed].slice(0, maxCommitSteps)) {
      this.#changed.delete(worker);
      const record = recordOf(worker);
      const value = record && JSON.stringify(record);
      if (value === this.#stored.get(worker)) continue;
      const key = keys.listener(worker, this.#agent);
      changes.push(value ? { put: key, value, lease: this.#lease } : { delete: key });
      values.set(worker, value);
      this.#stored.set(worker, "");
    }
    if (changes.length === 0) return;
    await store.commit([], changes).catch((error: unknown) => {
      for (const worker of values.keys()) this.#changed.add(worker);
      throw error;
    });
    for (const [worker, value] of values) {
      if (value) this.#stored.set(worker, value);
      else this.#stored.delete(worker);
    }
  }
}
