// The Sync interface: locks and leader election between the instances of a service. A signal aborts
// when a lock or leadership is lost, so pass it to the protected work.

import { typeName } from "../../base/encoding/to-bytes.ts";
import { hint, Kind } from "../../base/options/option-rules.ts";
import { ComponentRules } from "../component-rules.ts";
import { usageError } from "../usage-error.ts";

/** The cancellation and lease duration of a lock or a campaign. */
export interface SyncOptions {
  /** Cancels the wait. */
  readonly signal?: AbortSignal;
  /**
   * How long a dead or partitioned holder keeps the lock or leadership, in milliseconds. Default
   * 10,000.
   */
  readonly ttlMs?: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds?: number;
}

/** A lock that `Sync.lock` has acquired. Pass its signal to the protected work. */
export interface SyncLock extends AsyncDisposable {
  /** The name under which the lock was requested. */
  readonly name: string;
  /** False once the lock is released or lost. */
  readonly held: boolean;
  /** Aborts when the lock is lost. */
  readonly signal: AbortSignal;
  /**
   * A fencing token. It is higher for each later holder, so a protected resource can reject a stale
   * holder.
   */
  readonly revision: number;
  /** Releases the lock. The next waiter acquires it immediately. */
  unlock(): Promise<void>;
}

/** The leadership that `Sync.lead` has won. Pass its signal to the leader's work. */
export interface SyncLeadership extends AsyncDisposable {
  /** False once the leader has resigned or lost the leadership. */
  readonly held: boolean;
  /** Aborts when the leadership is lost. */
  readonly signal: AbortSignal;
  /** A fencing token that is higher for each later leader. */
  readonly revision: number;
  /** Gives up the leadership, so that the next candidate is elected. */
  resign(): Promise<void>;
}

/**
 * Locks and leader election between the instances of a service. `PortalSync` and `MemorySync`
 * implement it.
 */
export interface Sync {
  /** The name of the implementation, such as "memory" or "portal". */
  readonly name: string;
  /** Acquires a lock. Waiters are served in FIFO order. Rejects if the signal aborts. */
  lock(name: string, options?: SyncOptions): Promise<SyncLock>;
  /** Acquires a lock without waiting. Resolves to undefined if it is already held. */
  tryLock(name: string, options?: SyncOptions): Promise<SyncLock | undefined>;
  /**
   * Campaigns in the election `name` and resolves when elected. `candidate` identifies this
   * instance.
   */
  lead(name: string, candidate: string, options?: SyncOptions): Promise<SyncLeadership>;
  /** Returns the `candidate` value of the current leader, or undefined if there is none. */
  leader(name: string): Promise<string | undefined>;
  /**
   * Releases the implementation's resources. A `PortalSync` leaves its locks held, so unlock them
   * first.
   */
  close(): Promise<void>;
}

export const syncRules = new ComponentRules<SyncOptions>(
  "lock and lead",
  { signal: Kind.signal, ttlMs: Kind.timeout, ttlSeconds: Kind.number },
  { timeoutMs: hint("use signal: AbortSignal.timeout(ms)") },
);

/**
 * Returns the key of a lock or election. Throws INVALID_ARGUMENT for a value that would become a
 * shared name such as "undefined" or "[object Object]".
 */
export function keyOf(kind: "lock" | "leader", name: string): string {
  if (name !== undefined && name !== null && !/^\[object \w+\]$/.test(name))
    return `${kind}/${name}`;
  const text = `Cannot use ${typeName(name)} as the name of a ${kind}: pass a string`;
  throw usageError(text);
}
