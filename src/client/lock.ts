// A named lock that one holder in the whole cluster has at a time. Fair: who waits gets it in the order of asking.

import type { LockOptions } from "./queues.ts";
import { Turn, type TurnDependencies } from "./turn.ts";

interface Locking {
  lock(name: string, options?: LockOptions): Promise<Lock>;
  tryLock(name: string, options?: LockOptions): Promise<Lock | undefined>;
}

export class Lock extends Turn {
  readonly name: string;

  /** @internal */
  constructor(name: string, parts: TurnDependencies) {
    super(parts);
    this.name = name;
  }

  /** Gives it back; the next in line has it at once. When that fails, it may be called again. */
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
