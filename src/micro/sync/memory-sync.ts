// In-process locks and leader election, for tests and single-instance services. Users of the same
// object share them.

import { Status, StatusError } from "../../base/status.ts";
import {
  keyOf,
  type Sync,
  type SyncLeadership,
  type SyncLock,
  type SyncOptions,
  syncRules,
} from "./sync.ts";

/** The queue for one lock or election. The first entry is the holder. */
type WaitQueue = Ticket[];

const maxWaiting = 10_000;

/** Provides locks and leader election within one process. */
export class MemorySync implements Sync {
  readonly name = "memory";
  readonly #queues = new Map<string, WaitQueue>();
  #revision = 0;

  async lock(name: string, options: SyncOptions = {}): Promise<SyncLock> {
    return this.#join(keyOf("lock", name), name, syncRules.read(options).signal);
  }

  async tryLock(name: string, options: SyncOptions = {}): Promise<SyncLock | undefined> {
    return this.#queues.has(keyOf("lock", name)) ? undefined : this.lock(name, options);
  }

  async lead(name: string, candidate: string, options: SyncOptions = {}): Promise<SyncLeadership> {
    return this.#join(keyOf("leader", name), candidate, syncRules.read(options).signal);
  }

  async leader(name: string): Promise<string | undefined> {
    return this.#queues.get(keyOf("leader", name))?.[0]?.name;
  }

  /** Revokes everything that is held, and rejects all waiters. */
  async close(): Promise<void> {
    for (const queue of [...this.#queues.values()]) {
      for (const ticket of [...queue].reverse()) ticket.lose(closedError());
    }
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #join(key: string, name: string, signal: AbortSignal | undefined): Promise<Ticket> {
    signal?.throwIfAborted();
    const queue = this.#queues.get(key) ?? [];
    if (queue.length >= maxWaiting) {
      const text = `Cannot wait for ${key}: ${queue.length} callers are already queued. Try again later`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    this.#queues.set(key, queue);
    const ticket = new Ticket(name, ++this.#revision, () => this.#leave(key, queue, ticket));
    queue.push(ticket);
    if (queue[0] === ticket) ticket.grant();
    const onAbort = () => ticket.lose(signal?.reason);
    signal?.addEventListener("abort", onAbort, { once: true });
    try {
      await ticket.granted;
    } finally {
      signal?.removeEventListener("abort", onAbort);
    }
    return ticket;
  }

  #leave(key: string, queue: WaitQueue, ticket: Ticket): void {
    const at = queue.indexOf(ticket);
    if (at === -1) return;
    queue.splice(at, 1);
    if (queue.length === 0) this.#queues.delete(key);
    else queue[0]?.grant();
  }
}

/** An entry in a wait queue. It becomes the lock or leadership when it reaches the front. */
class Ticket implements SyncLock, SyncLeadership {
  readonly name: string;
  readonly revision: number;
  readonly granted: Promise<void>;
  readonly #abort = new AbortController();
  readonly #leave: () => void;
  #settle!: { resolve: () => void; reject: (error: unknown) => void };
  #isOver = false;

  constructor(name: string, revision: number, leave: () => void) {
    this.name = name;
    this.revision = revision;
    this.#leave = leave;
    this.granted = new Promise((resolve, reject) => {
      this.#settle = { resolve, reject };
    });
  }

  get held(): boolean {
    return !this.#isOver;
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  grant(): void {
    this.#settle.resolve();
  }

  lose(error: unknown): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#settle.reject(error);
    this.#abort.abort(error);
    this.#leave();
  }

  async unlock(): Promise<void> {
    this.#isOver = true;
    this.#leave();
  }

  resign(): Promise<void> {
    return this.unlock();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.unlock();
  }
}

function closedError(): StatusError {
  return new StatusError(Status.CANCELLED, "The MemorySync is closed");
}
