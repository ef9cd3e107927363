// Takes over a state that came as a database file: builds a database from it while everything goes on, and changes
// to that one once the log says so. A file that can not be used is refused while it is built, before anyone relies
// on it.

import { assert } from "../../../base/assert.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import { readMarks } from "../../mvcc/import-export/history-export.ts";
import type { Store } from "../../mvcc/store.ts";
import type { Backend } from "../../storage/backend.ts";
import type { DatabaseFiles } from "../../storage/database-files.ts";
import { isArchive } from "../../storage/lsm/archive.ts";
import { buildDatabase } from "./build-database.ts";
import {
  buildDatabasePart,
  completeDatabasePart,
  installNextDatabase,
  openNextDatabase,
} from "./database-swap.ts";
import type { SnapshotPoint } from "./snapshot-files.ts";

export interface DatabaseInstallerDependencies {
  readonly clock: Clock;
  readonly disk: Disk;
  readonly databases: DatabaseFiles;
  /** Where `db` lies. */
  readonly memberFolder: string;
  readonly store: Store;
  /** Gets the database that the store has left; it is open, and nobody's. */
  readonly onReplaced: (old: Backend) => void;
}

export class DatabaseInstaller {
  readonly #parts: DatabaseInstallerDependencies;
  readonly #abort = new AbortController();
  #building: Promise<void> | undefined;
  /** What the built database was sent for. */
  #built: SnapshotPoint | undefined;
  #isInstalling = false;
  /** Of the database in use. */
  #defragmentation: { readonly abort: AbortController; readonly done: Promise<void> } | undefined;

  constructor(parts: DatabaseInstallerDependencies) {
    this.#parts = parts;
  }

  /** Builds a database, so that `install` finds it done; the one that was built before is given up. */
  async prepare(path: string, point: SnapshotPoint): Promise<void> {
    while (this.#building) await this.#building.catch(() => {}); // told to whoever asked for it
    if (!isSame(this.#built, point)) await this.#alone(this.#build(path, point));
  }

  /** As SnapshotFiles has it. One at a time; nothing may be applied from the call of `note` on. */
  async install(path: string, point: SnapshotPoint, note: () => Promise<void>): Promise<void> {
    assert(!this.#isInstalling, "two snapshots are installed at once");
    this.#isInstalling = true;
    try {
      // It would work on files that are about to go.
      this.#defragmentation?.abort.abort(beingReplaced());
      await this.#defragmentation?.done;
      const { databases, memberFolder, store, onReplaced } = this.#parts;
      while (this.#building || !isSame(this.#built, point)) await this.prepare(path, point);
      this.#built = undefined;
      await this.#alone(completeDatabasePart(databases, memberFolder));
      await note();
      const next = await openNextDatabase(databases, memberFolder);
      while (store.isFlushing) await store.whenFlushed();
      const old = store.backend;
      store.adopt(next);
      onReplaced(old);
      await installNextDatabase(databases, memberFolder);
    } finally {
      this.#isInstalling = false;
    }
  }

  /** As Backend.defragment, for the database in use. Not while another one takes its place. */
  async defragment(): Promise<void> {
    if (this.#isInstalling) throw beingReplaced();
    const abort = this.#defragmentation?.abort ?? new AbortController();
    const work = this.#parts.store.backend.defragment(abort.signal);
    const done = work
      .catch(() => {}) // told to whoever asked for it
      .finally(() => {
        this.#defragmentation = undefined;
      });
    this.#defragmentation ??= { abort, done };
    await work;
  }

  /** Gives up what is being built. */
  async close(): Promise<void> {
    this.#abort.abort(toStatusError(EtcdErrors.stopped));
    this.#defragmentation?.abort.abort(toStatusError(EtcdErrors.stopped));
    await this.#defragmentation?.done;
    await this.#building?.catch(() => {}); // told to whoever asked for it
  }

  async #build(path: string, point: SnapshotPoint): Promise<void> {
    const { clock, disk, databases, memberFolder } = this.#parts;
    const { signal } = this.#abort;
    this.#built = undefined;
    await buildDatabasePart(databases, memberFolder, async (backend) => {
      if (backend.readArchive && (await isArchive(disk, path))) {
        await backend.readArchive(path, signal);
        requireIndex(backend, point);
      } else {
        await buildDatabase({ disk, path, backend, clock, point, signal });
      }
    });
    this.#built = point;
  }

  /** Keeps others from the database that is being built. */
  #alone(work: Promise<void>): Promise<void> {
    const done = work.finally(() => {
      this.#building = undefined;
    });
    this.#building = done;
    return done;
  }
}

function requireIndex(backend: Backend, { index }: SnapshotPoint): void {
  const { consistentIndex } = readMarks(backend);
  if (consistentIndex === index) return;
  const message = `the archive was sent for entry ${index}, but holds data up to entry ${consistentIndex}`;
  throw new StatusError(Status.DATA_LOSS, message);
}

function beingReplaced(): StatusError {
  const message = "the database is being replaced by another member's";
  return new StatusError(Status.UNAVAILABLE, message);
}

function isSame(a: SnapshotPoint | undefined, b: SnapshotPoint): boolean {
  return a !== undefined && a.index === b.index && a.term === b.term;
}
