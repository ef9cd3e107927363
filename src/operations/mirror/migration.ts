// Replicates one store into another. It makes a base copy at one revision, and then applies every
// later change in order. If the source compacts changes that are still needed, or the destination
// loses a lease and its keys, it makes a new base copy that writes only the differences.
//
// Invariant: the destination has every change to keys, values and lease IDs up to the source's
// `revision`. Later changes may be in flight.

import { batchesOf } from "../../base/collections/batches.ts";
import type { Client } from "../../client/client.ts";
import { hasReason } from "../../client/errors.ts";
import { allKeys } from "../../client/kv/key-range.ts";
import type { WatchBatch } from "../../client/watch/watch-event.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { type Change, ChangeWriter, changeLimits, changeOf } from "./change-writer.ts";
import { differences, type Pair, pairsOf } from "./compare-stores.ts";
import { LeaseMirror } from "./lease-mirror.ts";
import { maxBatchesAhead, readInBatches } from "./read-in-batches.ts";
import {
  iterateOnSide,
  onSide,
  type RetryOptions,
  retryTransient,
  SideError,
} from "./retry-transient.ts";

/** Progress callbacks. They are called frequently and must not throw. */
export interface MigrationEvents extends Omit<RetryOptions, "signal"> {
  onBaseStarted(revision: number, keys: number, why: string | undefined): void;
  onBaseProgress(keys: number): void;
  onBaseDone(revision: number, changed: number): void;
}

const leaseSyncMs = 1_000;

export class Migration {
  readonly #source: Client;
  readonly #destination: Client;
  readonly #events: MigrationEvents;
  readonly #signal: AbortSignal;
  readonly #writer: ChangeWriter;
  readonly #leases: LeaseMirror;
  /** Cancels the watch, so that a new base copy starts. */
  #rebase = new AbortController();
  #rebaseReason: string | undefined;
  #revision = 0;
  #changes = 0;
  #isFollowing = false;

  constructor(source: Client, destination: Client, events: MigrationEvents, signal: AbortSignal) {
    this.#source = source;
    this.#destination = destination;
    this.#writer = new ChangeWriter(destination);
    this.#events = events;
    this.#signal = signal;
    this.#leases = new LeaseMirror(source, destination, (id) =>
      this.#startOver(`the destination lost lease ${id.toString(16)}`),
    );
  }

  /**
   * The source revision up to which all changes are copied, or 0 until the first base copy
   * completes.
   */
  get revision(): number {
    return this.#revision;
  }

  get changes(): number {
    return this.#changes;
  }

  get leases(): number {
    return this.#leases.count;
  }

  /** True while the base copy is complete and changes are being followed. */
  get isFollowing(): boolean {
    return this.#isFollowing;
  }

  /**
   * Runs the migration until the signal aborts. Rejects with a SideError on a permanent failure.
   */
  async run(): Promise<void> {
    const leases = this.#followLeases();
    leases.catch(() => {}); // The race below reports the error.
    try {
      while (!this.#signal.aborted) {
        this.#rebase = new AbortController();
        const why = this.#rebaseReason;
        this.#rebaseReason = undefined;
        try {
          this.#isFollowing = false;
          const revision = await this.#copyBase(why);
          this.#isFollowing = true;
          await Promise.race([this.#follow(revision), leases]);
        } catch (error) {
          if (this.#signal.aborted) return;
          if (!(error instanceof SideError) || !error.isCompacted) throw error;
          this.#rebaseReason = "the source compacted changes that were not copied yet";
        }
      }
    } finally {
      this.#isFollowing = false;
    }
  }

  /** Finishes the migration by renewing every lease for its full TTL. */
  handOver(): Promise<void> {
    return this.#retry(() => this.#leases.handOver());
  }

  /** Returns the source's current revision. */
  async sourceRevision(): Promise<number> {
    const { header } = await this.#retry(() => onSide("source", () => this.#source.kv.count("\0")));
    return header.revision;
  }

  #startOver(reason: string): void {
    this.#rebaseReason ??= reason;
    this.#rebase.abort();
  }

  async #copyBase(why: string | undefined): Promise<number> {
    return this.#retry(async () => {
      if (why === undefined) await this.#leases.begin();
      await this.#synchroniseLeases();
      let revision = 0;
      let keys = 0;
      let changed = 0;
      const events = this.#events;
      const seen = async function* (pairs: AsyncIterable<Pair>) {
        for await (const pair of pairs) {
          keys += 1;
          if (keys % 256 === 0) events.onBaseProgress(keys);
          yield pair;
        }
      };
      const ours = pairsOf(this.#source, (at, count) => {
        revision = at;
        events.onBaseStarted(at, count, why);
      });
      const theirs = iterateOnSide("destination", pairsOf(this.#destination));
      const signal = this.#signal;
      async function* changes() {
        for await (const { change } of differences(seen(iterateOnSide("source", ours)), theirs)) {
          signal.throwIfAborted();
          changed += 1;
          yield change;
        }
      }
      for await (const batch of batchesOf(changes(), changeLimits)) await this.#send(batch);
      this.#revision = revision;
      events.onBaseProgress(keys);
      events.onBaseDone(revision, changed);
      return revision;
    });
  }

  async #follow(baseRevision: number): Promise<void> {
    const signal = AbortSignal.any([this.#signal, this.#rebase.signal]);
    const watcher = this.#source.watch(allKeys, {
      startRevision: baseRevision + 1,
      progressNotify: true,
      signal,
      onInterrupted: (error) => this.#events.onUnavailable("source", error as Error),
    });
    try {
      const batches = iterateOnSide("source", watcher.batches());
      for await (const some of readInBatches(batches, maxBatchesAhead)) await this.#apply(some);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  async #apply(watched: readonly WatchBatch[]): Promise<void> {
    const changes = watched.flatMap(({ events }) => events.map((event) => changeOf(event)));
    for await (const batch of batchesOf(changes, changeLimits)) {
      this.#changes += batch.length;
      await this.#send(batch);
    }
    this.#revision = watched.at(-1)?.revision ?? this.#revision;
  }

  async #send(changes: readonly Change[]): Promise<void> {
    await this.#retry(async () => {
      // A lease can end on either side between the check and the transaction. If so, check again.
      for (let tries = 0; ; tries++) {
        const alive = await this.#activeLeases(changes);
        try {
          await this.#writer.commit(changes, (lease) => (alive.has(lease) ? lease : undefined));
          return;
        } catch (error) {
          const isGone = error instanceof SideError && hasReason(error.cause, "leaseNotFound");
          if (!isGone || tries > 5) throw error;
        }
      }
    });
  }

  /** Mirrors the leases that the changes use, and returns those that are still alive. */
  async #activeLeases(changes: readonly Change[]): Promise<ReadonlySet<bigint>> {
    const alive = new Set<bigint>();
    const asked = new Set([0n]);
    for (const change of changes) {
      if (change.kind === "delete" || asked.has(change.lease)) continue;
      asked.add(change.lease);
      if (await this.#leases.ensure(change.lease)) alive.add(change.lease);
    }
    return alive;
  }

  async #followLeases(): Promise<void> {
    while (!this.#signal.aborted) {
      await delay(systemClock, leaseSyncMs, this.#signal);
      if (this.#isFollowing && !this.#signal.aborted) await this.#synchroniseLeases();
    }
  }

  #synchroniseLeases(): Promise<void> {
    return this.#retry(() => this.#leases.synchronise());
  }

  #retry<Result>(act: () => Promise<Result>): Promise<Result> {
    return retryTransient(act, {
      signal: this.#signal,
      onUnavailable: (side, error) => this.#events.onUnavailable(side, error),
      onRecovered: (side) => this.#events.onRecovered(side),
    });
  }
}
