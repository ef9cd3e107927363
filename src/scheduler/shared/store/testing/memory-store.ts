// A minimal in-memory model of the guarantees of Portal and etcd. One MemoryStore represents the
// cluster. Each simulated process has its own MemoryClient, which can be partitioned, delayed or
// made to lose responses.

import { CompactedError } from "../../../../client/index.ts";
import type { Clock, Timer } from "../../../../io/time/clock.ts";
import {
  type Change,
  type Commit,
  type Condition,
  checkCommit,
  type Entry,
  type KeyChange,
  type Snapshot,
} from "../store.ts";
import { leaseNotFound, MemoryClient, type MemoryClientOptions } from "./memory-client.ts";

interface ModelLease {
  readonly ttlMs: number;
  expiresAtMs: number;
  readonly keys: Set<string>;
}

export interface MemoryStoreOptions {
  /**
   * Returns an extra delay for a lease's expiry, like the one that a leader change causes. The
   * default is 0.
   */
  readonly leaseDelayMs?: () => number;
}

export class MemoryStore {
  readonly clock: Clock;
  /** The users that the store accepts. Undefined means that authentication is off. */
  users: ReadonlySet<string> | undefined;
  readonly #options: MemoryStoreOptions;
  readonly #entries = new Map<string, Entry & { readonly lease: bigint }>();
  readonly #leases = new Map<bigint, ModelLease>();
  readonly #listeners = new Set<() => void>();
  /** The changes of each retained revision. The last element belongs to the current revision. */
  #history: (readonly KeyChange[])[] = [];
  #revision = 1;
  #nextLease = 0x1000n;
  #timer: Timer | undefined;

  constructor(clock: Clock, options: MemoryStoreOptions = {}) {
    this.clock = clock;
    this.#options = options;
  }

  /** Creates the connection of one simulated process. */
  client(options?: MemoryClientOptions): MemoryClient {
    return new MemoryClient(this, options);
  }

  get revision(): number {
    return this.#revision;
  }

  /** Compacts the whole history, so that lagging watches must read again. */
  forgetHistory(): void {
    this.#history = [];
    this.#notify();
  }

  /** Calls the listener after every change. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  read(prefixes: readonly string[]): Snapshot {
    const entries: Entry[] = [];
    for (const prefix of prefixes) {
      const keys = [...this.#entries.keys()].filter((key) => key.startsWith(prefix)).sort();
      for (const key of keys) entries.push(this.#entries.get(key) as Entry);
    }
    return { revision: this.#revision, entries };
  }

  commit(conditions: readonly Condition[], changes: readonly Change[]): Commit {
    checkCommit(conditions, changes);
    if (!conditions.every((condition) => this.#holds(condition))) {
      return { committed: false, revision: this.#revision };
    }
    for (const change of changes) {
      const isLost =
        "put" in change && change.lease !== undefined && !this.#leases.has(change.lease);
      if (isLost) throw leaseNotFound();
    }
    this.#change(changes);
    return { committed: true, revision: this.#revision };
  }

  /**
   * Returns the changes under `prefix` after `revision`. Throws a CompactedError if they were
   * compacted.
   */
  eventsAfter(revision: number, prefix: string): KeyChange[] {
    const missed = this.#revision - revision;
    if (missed <= 0) return [];
    if (missed > this.#history.length) {
      throw new CompactedError(this.#revision - this.#history.length + 1);
    }
    const events = this.#history.slice(this.#history.length - missed).flat();
    return events.filter(({ entry }) => entry.key.startsWith(prefix));
  }

  grant(ttlMs: number): { readonly id: bigint; readonly ttlMs: number } {
    const id = this.#nextLease++;
    this.#leases.set(id, { ttlMs, expiresAtMs: this.#expiry(ttlMs), keys: new Set() });
    this.#schedule();
    return { id, ttlMs };
  }

  /** Renews a lease and returns its TTL, or undefined if it has expired. */
  renew(id: bigint): number | undefined {
    const lease = this.#leases.get(id);
    if (!lease) return undefined;
    lease.expiresAtMs = this.#expiry(lease.ttlMs);
    this.#schedule();
    return lease.ttlMs;
  }

  revoke(id: bigint): void {
    const lease = this.#leases.get(id);
    if (!lease) return;
    this.#leases.delete(id);
    this.#change([...lease.keys].sort().map((key) => ({ delete: key })));
    this.#schedule();
  }

  #expiry(ttlMs: number): number {
    return this.clock.now() + ttlMs + (this.#options.leaseDelayMs?.() ?? 0);
  }

  #holds(condition: Condition): boolean {
    if ("missing" in condition) return !this.#entries.has(condition.missing);
    const entry = this.#entries.get(condition.key);
    if ("createRevision" in condition) {
      return (entry?.createRevision ?? 0) === condition.createRevision;
    }
    return (entry?.modRevision ?? 0) === condition.modRevision;
  }

  #change(changes: readonly Change[]): void {
    const revision = this.#revision + 1;
    const events: KeyChange[] = [];
    for (const change of changes) {
      const key = "put" in change ? change.put : change.delete;
      const before = this.#entries.get(key);
      if (before) this.#leases.get(before.lease)?.keys.delete(key);
      if ("put" in change) {
        const { lease = 0n } = change;
        const createRevision = before?.createRevision ?? revision;
        const value = new Uint8Array(Buffer.from(change.value as string));
        const entry = { key, value, createRevision, modRevision: revision, lease };
        this.#entries.set(key, entry);
        this.#leases.get(lease)?.keys.add(key);
        events.push({ type: "put", entry });
      } else if (before) {
        this.#entries.delete(key);
        const value = new Uint8Array(0);
        const entry = { key, value, createRevision: 0, modRevision: revision };
        events.push({ type: "delete", entry });
      }
    }
    if (events.length === 0) return;
    this.#revision = revision;
    this.#history.push(events);
    this.#notify();
  }

  #notify(): void {
    for (const listener of [...this.#listeners]) listener();
  }

  #schedule(): void {
    this.#timer?.cancel();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const { expiresAtMs } of this.#leases.values()) nextMs = Math.min(nextMs, expiresAtMs);
    if (nextMs === Number.POSITIVE_INFINITY) return;
    const delayMs = Math.max(0, nextMs - this.clock.now());
    this.#timer = this.clock.setTimer(delayMs, () => this.#expire(), { unref: true });
  }

  #expire(): void {
    const now = this.clock.now();
    for (const [id, { expiresAtMs }] of [...this.#leases]) if (expiresAtMs <= now) this.revoke(id);
    this.#schedule();
  }
}
