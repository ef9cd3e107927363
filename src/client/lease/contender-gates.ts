// Lets only one task at a time contend for a lock or an election through a given lease.
//
// A contender's key is `<name>/<lease id>`, so the store cannot tell apart two tasks that share a lease: both would see
// their key at the head of the queue, and either could delete it under the other. Each key therefore has a gate in this
// process. A task passes the gate before it creates the key, and admits the next task after it has deleted the key.
//
// A deletion that fails may still take effect later. The next task therefore repeats it before it creates the key again.
// A deletion is conditional on the key's create revision, so a late one cannot remove the new key.

import { listenForAbort, stopListening } from "../../base/async/abort.ts";
import { Status } from "../../base/status.ts";
import { cancelled, LeaseLostError, PortalError } from "../errors.ts";
import type { Contender } from "../key-queue/key-queue.ts";

const maxWaiters = 100_000;

/** Admits a waiting task, or rejects it with the error. */
type Waiter = (error?: Error) => void;

/** The gates of one lease. A `name` is the queue's name including the client's namespace, as a latin1 string. */
export class ContenderGates {
  /** Contenders whose key could not be deleted, by queue name. */
  readonly abandoned = new Map<string, Contender>();
  /** Has an entry while a task is past the gate. The set holds the waiting tasks in arrival order. */
  readonly #waiters = new Map<string, Set<Waiter>>();
  /** Queues in which a silent member may still create this lease's key, by name. */
  readonly swept = new Set<string>();
  readonly #ended = new AbortController();
  readonly #leaseId: bigint;

  constructor(leaseId: bigint) {
    this.#leaseId = leaseId;
  }

  /** Aborts when the lease is revoked or released. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  isBusy(name: string): boolean {
    return this.#waiters.has(name);
  }

  /** Waits for the earlier tasks, and returns a function that the caller must call once to admit the next one. */
  async pass(
    name: string,
    lease: { readonly held: boolean },
    signal: AbortSignal,
  ): Promise<() => void> {
    const waiters = this.#waiters.get(name);
    if (waiters === undefined) this.#waiters.set(name, new Set());
    else if (!lease.held) throw this.#leaseEnded();
    else await this.#wait(waiters, signal);
    return () => this.#admitNext(name);
  }

  /** Rejects all waiting tasks, because the lease has been revoked or released. */
  rejectWaiters(): void {
    this.#ended.abort();
    for (const waiters of this.#waiters.values()) {
      for (const settle of waiters) settle(this.#leaseEnded());
    }
  }

  #wait(waiters: Set<Waiter>, signal: AbortSignal): Promise<void> {
    if (signal.aborted) throw cancelled(signal);
    if (waiters.size >= maxWaiters) {
      const message = `Cannot wait for the lock or election: ${maxWaiters} tasks with the same lease are already waiting. Try again later`;
      throw new PortalError(Status.RESOURCE_EXHAUSTED, message, { notExecuted: true });
    }
    return new Promise((resolve, reject) => {
      const onAbort = () => settle(cancelled(signal));
      const settle: Waiter = (error) => {
        waiters.delete(settle);
        stopListening(signal, onAbort);
        if (error) reject(error);
        else resolve();
      };
      waiters.add(settle);
      listenForAbort(signal, onAbort);
    });
  }

  #admitNext(name: string): void {
    const [admit] = this.#waiters.get(name) ?? [];
    if (admit === undefined) this.#waiters.delete(name);
    else admit();
  }

  #leaseEnded(): LeaseLostError {
    return new LeaseLostError(this.#leaseId, "it was revoked, released or not renewed in time");
  }
}
