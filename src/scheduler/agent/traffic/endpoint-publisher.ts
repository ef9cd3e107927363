// Keeps the endpoint records and discovery keys of this agent's instances equal to their state.
//
// A record lists the discovery keys that were written with it, and all change in one transaction.
// That transaction is conditional on the record's revision in the agent's view and fenced, so a delayed
// write cannot bring back a withdrawn instance. Every change that the view sees is compared again. The
// publisher therefore also repairs what an earlier agent left on a resumed lease, and what expired
// with a lost one.

import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import type { LiveView } from "../../../client/watch/live-view.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { type EndpointRecord, endpointRecordSchema } from "../../shared/model/endpoint-records.ts";
import { isAuthError } from "../../shared/store/auth-errors.ts";
import { CommitFence } from "../../shared/store/commit-fence.ts";
import { recordOf, textOf } from "../../shared/store/record.ts";
import { type Change, type Store, unchangedKey } from "../../shared/store/store.ts";

export interface Publication {
  readonly record: Omit<EndpointRecord, "keys">;
  /** Values by key. See discovery-keys.ts. */
  readonly discovery: ReadonlyMap<string, string>;
  /** Called with the keys if the store denies writing them, and with none once it allows that. */
  readonly onDenied: (keys: readonly string[]) => void;
}

export interface EndpointPublisherDependencies {
  readonly store: Pick<Store, "commit" | "readKeys">;
  readonly clock: Clock;
  readonly view: Pick<LiveView, "get" | "ready" | "reaches">;
  /** Returns what a key should hold. With "unknown", the key is left as it is. */
  readonly publicationOf: (
    key: string,
    stored: EndpointRecord | undefined,
  ) => Publication | "unknown" | undefined;
}

const maxParallel = 16;
const retryMs = 1_000;
const deniedRetryMs = 10_000;

/** Serves one registration of the agent. */
export class EndpointPublisher {
  readonly #lease: bigint;
  readonly #fence: CommitFence;
  readonly #dependencies: EndpointPublisherDependencies;
  readonly #changed = new Set<string>();
  /** Records whose discovery keys were denied. They are retried together. */
  readonly #denied = new Set<string>();
  #retryDeniedAtMs = 0;
  readonly #closed = new AbortController();
  readonly #wakeup: AutoResetEvent;

  constructor(lease: bigint, dependencies: EndpointPublisherDependencies) {
    this.#lease = lease;
    this.#dependencies = dependencies;
    this.#fence = new CommitFence(dependencies.store);
    this.#wakeup = new AutoResetEvent(dependencies.clock, this.#closed.signal);
    void this.#run();
  }

  enqueue(key: string): void {
    this.#changed.add(key);
    this.#wakeup.set();
  }

  close(): void {
    this.#closed.abort();
  }

  async #run(): Promise<void> {
    const { clock, view } = this.#dependencies;
    const { signal } = this.#closed;
    await view.ready;
    while (!signal.aborted) {
      if (clock.now() >= this.#retryDeniedAtMs) {
        for (const key of this.#denied) this.#changed.add(key);
        this.#denied.clear();
      }
      const batch: string[] = [];
      for (const key of this.#changed) if (batch.push(key) === maxParallel) break;
      for (const key of batch) this.#changed.delete(key);
      const results = await Promise.allSettled(batch.map((key) => this.#publish(key)));
      const failed = batch.filter((_, at) => results[at]?.status === "rejected");
      for (const key of failed) this.#changed.add(key);
      // The agent logs that the store is unreachable or rejects it.
      if (failed.length > 0) await delay(clock, retryMs, signal);
      if (this.#changed.size > 0) continue;
      await this.#wakeup.wait(this.#denied.size > 0 ? deniedRetryMs : undefined);
    }
  }

  async #publish(key: string): Promise<void> {
    const { clock, view, publicationOf } = this.#dependencies;
    const entry = view.get(key);
    const stored = entry && recordOf(endpointRecordSchema, entry);
    const wanted = publicationOf(key, stored);
    if (wanted === "unknown") return;
    const write = async (discovery: ReadonlyMap<string, string>, obsolete: readonly string[]) => {
      const value = wanted && JSON.stringify({ ...wanted.record, keys: [...discovery.keys()] });
      if (value === (entry && textOf(entry))) return;
      const lease = this.#lease;
      const changes: Change[] = [
        value ? { put: key, value, lease } : { delete: key },
        ...[...discovery].map(([put, value]) => ({ put, value, lease })),
        ...obsolete.map((old) => ({ delete: old })),
      ];
      const unchanged = unchangedKey(key, entry);
      // After a conflict, the view delivers the conflicting change, which enqueues the key again.
      const { committed, revision } = await this.#fence.commit([unchanged], changes);
      if (committed) await view.reaches(revision);
    };
    const discovery = (!this.#denied.has(key) && wanted?.discovery) || new Map<string, string>();
    const obsolete = stored?.keys.filter((old) => !discovery.has(old)) ?? [];
    try {
      await write(discovery, obsolete);
      if (discovery.size > 0) wanted?.onDenied([]);
    } catch (error) {
      if (!isAuthError(error) || error.reason !== "permissionDenied") throw error;
      // The stable address must not depend on permissions outside the scheduler's keys.
      await write(new Map(), []);
      if (this.#denied.size === 0) this.#retryDeniedAtMs = clock.now() + deniedRetryMs;
      this.#denied.add(key);
      wanted?.onDenied([...discovery.keys()]);
    }
  }
}
