// Writes this agent's listener records, on its lease. Only the latest record of a worker is kept
// while a write is in flight.
//
// The fence does not cover a late write of an earlier registration, or one to a full store. For some
// time after a start or a failure, the stored records are therefore read and compared again.

import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import type { ListenerRecord } from "../../shared/model/endpoint-records.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { CommitFence, maxFencedSteps } from "../../shared/store/commit-fence.ts";
import { textOf } from "../../shared/store/record.ts";
import type { Change, Store } from "../../shared/store/store.ts";

export interface ListenerReportsDependencies {
  readonly store: Pick<Store, "read" | "readKeys" | "commit">;
  readonly clock: Clock;
  /** Returns the current record for a worker, or undefined if there should be none. */
  readonly recordOf: (worker: string) => ListenerRecord | undefined;
}

const retryMs = 1_000;
const recheckMs = 5_000;
const maxRechecks = 60;

/** Serves one registration of the agent. */
export class ListenerReports {
  readonly #agent: string;
  readonly #lease: bigint;
  readonly #fence: CommitFence;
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
    this.#fence = new CommitFence(dependencies.store);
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
    const { clock } = this.#dependencies;
    let loadAtMs = 0;
    // A write of the previous agent or registration may be delayed too.
    let rechecks = maxRechecks;
    while (!signal.aborted) {
      try {
        if (clock.now() >= loadAtMs) {
          await this.#load();
          loadAtMs = rechecks-- > 0 ? clock.now() + recheckMs : Number.POSITIVE_INFINITY;
        }
        if (this.#changed.size > 0) await this.#write();
        else await this.#wakeup.wait(Number.isFinite(loadAtMs) ? recheckMs : undefined);
      } catch {
        // The agent logs that the store is unreachable or rejects it.
        rechecks = maxRechecks;
        loadAtMs = Math.min(loadAtMs, clock.now() + recheckMs);
        await delay(clock, retryMs, signal);
      }
    }
  }

  /** Reads this agent's records, which include those that an earlier agent left. */
  async #load(): Promise<void> {
    const { entries } = await this.#dependencies.store.read([prefixes.listeners]);
    const before = new Map(this.#stored);
    this.#stored.clear();
    for (const worker of before.keys()) this.#changed.add(worker);
    for (const entry of entries) {
      const [worker = "", agent] = entry.key.slice(prefixes.listeners.length).split("/");
      if (agent !== this.#agent) continue;
      // A record that this registration did not write may be on another lease, even if it is equal.
      this.#stored.set(worker, before.get(worker) === textOf(entry) ? textOf(entry) : "");
      this.#changed.add(worker);
    }
  }

  async #write(): Promise<void> {
    const { recordOf } = this.#dependencies;
    const values = new Map<string, string | undefined>();
    const changes: Change[] = [];
    for (const worker of [...this.#changed].slice(0, maxFencedSteps)) {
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
    await this.#fence.commit([], changes).catch((error: unknown) => {
      for (const worker of values.keys()) this.#changed.add(worker);
      throw error;
    });
    for (const [worker, value] of values) {
      if (value) this.#stored.set(worker, value);
      else this.#stored.delete(worker);
    }
  }
}
