// An in-memory DatabaseFiles for crash tests. It holds the current database and those that are
// built to replace it.

import { basename } from "node:path";
import type { Backend } from "../../storage/backend.ts";
import type { DatabaseFiles, OpenDatabaseOptions } from "../../storage/database-files.ts";
import { CrashableDatabase } from "./crashable-backend.ts";

/** The owner of the current database, `db`. */
interface Holder {
  database: CrashableDatabase;
}

export class CrashableDatabases implements DatabaseFiles {
  readonly #holder: Holder;
  /** All databases except the current one, by path. */
  readonly #others = new Map<string, CrashableDatabase>();
  readonly #notDurable = new Set<string>();
  /** Called before every operation. Throwing from it makes that operation fail. */
  onStep: (step: string) => void = () => {};

  constructor(holder: Holder) {
    this.#holder = holder;
  }

  async open(path: string, { isDurable = true }: OpenDatabaseOptions = {}): Promise<Backend> {
    this.onStep(`open ${path}`);
    if (isCurrent(path)) return this.#holder.database.open();
    const database = this.#others.get(path) ?? new CrashableDatabase();
    this.#others.set(path, database);
    if (!isDurable) this.#notDurable.add(path);
    return database.open();
  }

  async exists(path: string): Promise<boolean> {
    return isCurrent(path) || this.#others.has(path);
  }

  async makeDurable(path: string): Promise<void> {
    this.onStep(`makeDurable ${path}`);
    this.#notDurable.delete(path);
  }

  async rename(from: string, to: string): Promise<void> {
    this.onStep(`rename ${from} ${to}`);
    const database = this.#others.get(from);
    if (!database) throw new Error(`there is no database ${from}`);
    this.#others.delete(from);
    if (isCurrent(to)) this.#holder.database = database;
    else this.#others.set(to, database);
  }

  async remove(path: string): Promise<void> {
    this.onStep(`remove ${path}`);
    this.#others.delete(path);
  }

  async freeBytes(): Promise<number> {
    return Number.POSITIVE_INFINITY;
  }

  async crash(): Promise<void> {
    for (const path of this.#notDurable) this.#others.delete(path);
    this.#notDurable.clear();
    const all = [this.#holder.database, ...this.#others.values()];
    await Promise.all(all.map((database) => database.crash()));
  }
}

function isCurrent(path: string): boolean {
  return basename(path) === "db";
}
