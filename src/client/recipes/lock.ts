// A named, cluster-wide mutual exclusion lock. It is fair: contenders acquire it in the order in
// which they requested it.

import type { LockOptions } from "./queues.ts";
import { Turn, type TurnDependencies } from "./turn.ts";

/** The part of a client that the deprecated static methods of `Lock` use. */
interface Locking {
  /** Acquires a lock, waiting until it is available. */
  lock(name: string, options?: LockOptions): Promise<Lock>;
  /** Acquires a lock without waiting. Resolves to undefined if it is already held. */
  tryLock(name: string, options?: LockOptions): Promise<Lock | undefined>;
}

/**
 * A cluster-wide lock that `client.lock` has acquired. Contenders get the lock in the order in
 * which they requested it.
 */
export class Lock extends Turn {
  /** The name under which the lock was requested. */
  readonly name: string;

  /** @internal */
  constructor(name: string, dependencies: TurnDependencies) {
    super(dependencies);
    this.name = name;
  }

  /**
   * Releases the lock, which passes immediately to the next contender. If the call fails, it can be
   * repeated.
   */
  unlock(): Promise<void> {
    return this[Symbol.asyncDispose]();
  }

  /** @deprecated Use `client.lock`. */
  static acquire(client: Locking, name: string, options?: LockOptions): Promise<Lock> {
    return client.lock(name, options);
  }

  /** @deprecated Use `client.tryLock`. */
  static tryAcquire(
    client: Locking,
    name: string,
    options?: LockOptions,
  ): Promise<Lock | undefined> {
    return client.tryLock(name, options);
  }
}
