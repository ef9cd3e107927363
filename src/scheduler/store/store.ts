// What the scheduler needs of a key-value store, and no more: so that it runs on Portal, on etcd, and on a model of
// one that the simulator cuts off, delays and turns back. Keys are texts; values are bytes, JSON by convention.

import { Status } from "../../base/status.ts";
import { PortalError } from "../../client/index.ts";
import type { KeySource, Snapshot } from "../../client/watch/key-source.ts";

export type { Entry, KeyChange, Snapshot } from "../../client/watch/key-source.ts";

export type Condition =
  | { readonly missing: string }
  | { readonly key: string; readonly createRevision: number }
  | { readonly key: string; readonly modRevision: number };

export type Change =
  | { readonly put: string; readonly value: string | Uint8Array; readonly lease?: bigint }
  | { readonly delete: string };

export interface Commit {
  /** False: a condition did not hold, and nothing was changed. */
  readonly committed: boolean;
  readonly revision: number;
}

/** Held until it is released or lost. */
export interface StoreLease {
  readonly id: bigint;
  readonly ttlMs: number;
  /** By the clock of this process: until then at least the lease lasts, whatever happens. Grows with every renewal. */
  readonly safeUntilMs: number;
  /** Aborts when the store has said that the lease is over, or when its time has passed without a renewal. */
  readonly lost: AbortSignal;
  /** Renews at once, besides what goes on by itself: rejects with why the store does not. */
  renew(): Promise<void>;
  /** Stops renewing and leaves it to run out: somebody may take it up again by its id. */
  release(): void;
  revoke(): Promise<void>;
}

/** The right to plan, as long as it lasts. */
export interface Mandate {
  /** Conditions for every transaction that only the leader may make. */
  readonly isOurs: Condition;
  readonly lost: AbortSignal;
  resign(): Promise<void>;
}

/** All calls reject with a PortalError when the store does not answer in time; then a commit may have happened or not. */
export interface Store extends KeySource {
  /** These keys alone, as of one revision: also for who may read no others. 100 at most; missing ones are left out. */
  readKeys(keys: readonly string[]): Promise<Snapshot>;
  /** All or nothing. 100 conditions and changes together at most (`maxCommitSteps`), and one change of a key. */
  commit(conditions: readonly Condition[], changes: readonly Change[]): Promise<Commit>;
  grantLease(ttlMs: number): Promise<StoreLease>;
  /** Takes up a lease that an earlier process has left; undefined when it is over. */
  resumeLease(id: bigint): Promise<StoreLease | undefined>;
  /** Whether who is no user may read: so it is while the store has none. */
  letsInAnybody(): Promise<boolean>;
  /** Waits until elected. Rejects when `signal` aborts. */
  campaign(name: string, value: string, signal: AbortSignal): Promise<Mandate>;
}

/** etcd takes 128 of each. */
export const maxCommitSteps = 100;

/** Throws INVALID_ARGUMENT for what no store takes, before it is sent. */
export function checkCommit(conditions: readonly Condition[], changes: readonly Change[]): void {
  const steps = conditions.length + changes.length;
  if (steps > maxCommitSteps) {
    const text = `A transaction has ${steps} conditions and changes, ${maxCommitSteps} are allowed: divide it`;
    throw new PortalError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
  }
  const seen = new Set<string>();
  for (const change of changes) {
    const key = "put" in change ? change.put : change.delete;
    if (seen.has(key)) {
      const text = `A transaction changes ${key} twice: once is enough`;
      throw new PortalError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
    }
    seen.add(key);
  }
}
