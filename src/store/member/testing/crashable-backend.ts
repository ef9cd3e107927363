// A database in memory that outlives the member that uses it: what was committed stays over a crash,
// what was on its way may or may not have landed. Its commits can be made to fail or to wait.

import type { Backend, WriteBatch } from "../../storage/backend.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { CommittedBackend } from "../../storage/testing/committed-backend.ts";

/** What stays when a process dies. */
export class CrashableDatabase {
  readonly committed = new MemoryBackend();
  /** While set, commits fail with it. */
  commitError: Error | undefined;
  /** Turns of the event loop before a commit reaches the disk. */
  commitDelayTurns = 0;
  commits = 0;
  #session: CrashableBackend | undefined;

  open(): Backend {
    this.#session = new CrashableBackend(this);
    return this.#session;
  }

  /** The process that had it open is gone. Resolves when what was under way has landed or is lost. */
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

  protected override async land(
    batch: WriteBatch,
    onVisible: (() => void) | undefined,
  ): Promise<void> {
    const database = this.#database;
    for (let turn = 0; turn < database.commitDelayTurns; turn++) await nextTurn();
    if (this.#isDead) return forever();
    if (database.commitError) throw database.commitError;
    database.commits++;
    await database.committed.commit(batch, () => {
      // A dead process learns of nothing, but its batch has landed.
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
