// An in-memory DatabaseFiles for tests. A database survives being closed, but `crash` discards it
// unless it was made durable. `onStep` injects failures.

import type { Backend } from "../backend.ts";
import type { DatabaseFiles, OpenDatabaseOptions } from "../database-files.ts";
import { MemoryBackend } from "../memory-backend.ts";

interface MemoryDatabase {
  readonly backend: MemoryBackend;
  isDurable: boolean;
}

export class MemoryDatabaseFiles implements DatabaseFiles {
  /** Called before each open, sync, rename and removal. If it throws, that operation fails. */
  onStep: (step: string) => void = () => {};
  /** The value that `freeBytes` returns. */
  free = Number.POSITIVE_INFINITY;
  readonly #databases = new Map<string, MemoryDatabase>();

  async open(path: string, { isDurable = true }: OpenDatabaseOptions = {}): Promise<Backend> {
    this.onStep(`open ${path}`);
    const database = this.#databases.get(path) ?? { backend: new MemoryBackend(), isDurable };
    this.#databases.set(path, database);
    return database.backend;
  }

  async exists(path: string): Promise<boolean> {
    return this.#databases.has(path);
  }

  async makeDurable(path: string): Promise<void> {
    this.onStep(`makeDurable ${path}`);
    const database = this.#databases.get(path);
    if (database) database.isDurable = true;
  }

  async rename(from: string, to: string): Promise<void> {
    this.onStep(`rename ${from} ${to}`);
    const database = this.#databases.get(from);
    if (!database) throw new Error(`there is no database ${from}`);
    this.#databases.delete(from);
    this.#databases.set(to, database);
  }

  async remove(path: string): Promise<void> {
    this.onStep(`remove ${path}`);
    this.#databases.delete(path);
  }

  async freeBytes(): Promise<number> {
    return this.free;
  }

  /** Simulates a power failure by discarding the databases that are not durable. */
  crash(): void {
    for (const [path, { isDurable }] of this.#databases) {
      if (!isDurable) this.#databases.delete(path);
    }
  }

  names(): string[] {
    return [...this.#databases.keys()].sort();
  }
}
