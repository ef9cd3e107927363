// An in-memory database for crash tests. Committed batches survive a crash, and a batch that was in
// flight may or may not survive. Tests can make commits fail or delay them.

import type { Backend, WriteBatch } from "../../storage/backend.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { CommittedBackend } from "../../storage/testing/committed-backend.ts";

/** The durable part of the database, which outlives each simulated process. */
export class CrashableDatabase {
  readonly committed = new MemoryBackend();
  /** While this is set, commits fail with this error. */
  commitError: Error | undefined;
  /** Number of event loop turns before a commit becomes durable. */
  commitDelayTurns = 0;
  commits = 0;
  #session: CrashableBackend | undefined;

  open(): Backend {
    this.#session = new CrashableBackend(this);
    return this.#session;
  }

  /**
   * Simulates a crash of the process that has the database open. Resolves once each commit in
   * flight is either durable or lost.
   */
  async crash(): Promise<void> {
    this.#session?.die();
    await this.committed.close();
  }
}

class CrashableBackend extends CommittedBackend {
  readonly #database: CrashableDatabase;
  #isDead = false;

  constructor(database: CrashableDatabase) {
    super(database.committed);
    this.#database = database;
  }

  die(): void {
    this.#isDead = true;
  }

  protected override async applyBatch(
    batch: WriteBatch,
    onVisible: (() => void) | undefined,
  ): Promise<void> {
    const database = this.#database;
    for (let turn = 0; turn < database.commitDelayTurns; turn++) await nextTurn();
    if (this.#isDead) return forever();
    if (database.commitError) throw database.commitError;
    database.commits++;
    await database.committed.commit(batch, () => {
      // The batch is durable, but a crashed process must not get the callback.
      if (!this.#isDead) onVisible?.();
    });
    if (this.#isDead) return forever();
  }
}

export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

function forever(): Promise<never> {
  return new Promise(() => {});
}
