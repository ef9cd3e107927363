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
type Line = Turn[];

const maxWaiting = 10_000;

export class MemorySync implements Sync {
  readonly name = "memory";
  readonly #lines = new Map<string, Line>();
  #revision = 0;

  async lock(name: string, options: SyncOptions = {}): Promise<SyncLock> {
    return this.#join(keyOf("lock", name), name, syncRules.read(options).signal);
  }

  async tryLock(name: string, options: SyncOptions = {}): Promise<SyncLock | undefined> {
    return this.#lines.has(keyOf("lock", name)) ? undefined : this.lock(name, options);
  }

  async lead(name: string, candidate: string, options: SyncOptions = {}): Promise<SyncLeadership> {
    return this.#join(keyOf("leader", name), candidate, syncRules.read(options).signal);
  }

  async leader(name: string): Promise<string | undefined> {
    return this.#lines.get(keyOf("leader", name))?.[0]?.name;
  }

  /** Revokes everything that is held, and rejects all waiters. */
  async close(): Promise<void> {
    for (const line of [...this.#lines.values()]) {
      for (const turn of [...line].reverse()) turn.lose(closedError());
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #join(key: string, name: string, signal: AbortSignal | undefined): Promise<Turn> {
    signal?.throwIfAborted();
    const line = this.#lines.get(key) ?? [];
    if (line.length >= maxWaiting) {
      const text = `Cannot wait for ${key}: ${line.length} callers are already queued. Try again later`;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
    }
    this.#lines.set(key, line);
    const turn = new Turn(name, ++this.#revision, () => this.#leave(key, line, turn));
    line.push(turn);
    if (line[0] === turn) turn.begin();
    const onAbort = () => turn.lose(signal?.reason);
    signal?.addEventListener("abort", onAbort, { once: true });
    try {
      await turn.begun;
    } finally {
      signal?.removeEventListener("abort", onAbort);
    }
    return turn;
  }

  #leave(key: string, line: Line, turn: Turn): void {
    const at = line.indexOf(turn);
    if (at === -1) return;
    line.splice(at, 1);
    if (line.length === 0) this.#lines.delete(key);
    else line[0]?.begin();
  }
}

/** An entry in a wait queue. It becomes the lock or leadership when it reaches the front. */
class Turn implements SyncLock, SyncLeadership {
  readonly name: string;
  readonly revision: number;
  readonly begun: Promise<void>;
  readonly #abort = new AbortController();
  readonly #leave: () => void;
  #settle!: { resolve: () => void; reject: (error: unknown) => void };
  #isOver = false;

  constructor(name: string, revision: number, leave: () => void) {
    this.name = name;
    this.revision = revision;
    this.#leave = leave;
    this.begun = new Promise((resolve, reject) => {
      this.#settle = { resolve, reject };
    });
  }

  get held(): boolean {
    return !this.#isOver;
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  begin(): void {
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
