// Implements DatabaseFiles for the LSM tree. A database's path is the path of its manifest, so a
// rename is atomic however many files the database has.
//
// Opening a format 1 (LMDB) file converts it to SSTables. The LMDB file stays unchanged until the
// first commit replaces it with a manifest, so the earlier release can still open it after a crash
// or a failed start before that point.

import { dirname, join } from "node:path";
import { type Logger, silentLogger } from "../../../base/log/logger.ts";
import { StatusError } from "../../../base/status.ts";
import { type Disk, systemDisk } from "../../../io/disk/disk.ts";
import type { DiskMonitor } from "../../../io/disk/disk-monitor.ts";
import { diskWithoutSync } from "../../../io/disk/disk-without-sync.ts";
import { monitoredDisk } from "../../../io/disk/monitored-disk.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";
import { systemDiskReadCounters } from "../../../io/runtime/process-stats.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import { copyLmdb } from "../compat/copy-lmdb.ts";
import { isLmdbFile } from "../compat/lmdb-file.ts";
import type { DatabaseFiles, OpenDatabaseOptions } from "../database-files.ts";
import { readError } from "../errors.ts";
import { CompactionWorker } from "./compaction/compaction-worker.ts";
import { decodeManifest, type Manifest, maxManifestBytes } from "./format/manifest.ts";
import { allRuns, filesOf, versionOf } from "./format/version.ts";
import { LsmBackend } from "./lsm-backend.ts";
import { ColdReads } from "./read/cold-reads.ts";
import { defaultTuning, type Tuning } from "./tuning.ts";
import { tablesFolderOf, VersionSet } from "./version-set.ts";

/**
 * The disk and clock default to the system's. With any other disk, compactions run on the calling
 * thread.
 */
export interface LsmDatabaseFilesDependencies {
  readonly disk?: Disk;
  readonly diskMonitor?: DiskMonitor | undefined;
  readonly clock?: Clock;
  readonly logger?: Logger | undefined;
}

export class LsmDatabaseFiles implements DatabaseFiles {
  readonly #tuning: Tuning;
  readonly #disk: Disk;
  readonly #diskMonitor: DiskMonitor | undefined;
  readonly #isSystemDisk: boolean;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #open = new Map<string, LsmBackend>();
  /** The databases that have open files, and whether a rename has durably replaced each. */
  readonly #isReplaced = new Map<LsmBackend, boolean>();
  #lastId = 0;

  constructor(tuning: Partial<Tuning> = {}, dependencies: LsmDatabaseFilesDependencies = {}) {
    this.#tuning = { ...defaultTuning, ...tuning };
    const { disk = systemDisk, diskMonitor } = dependencies;
    this.#disk = diskMonitor ? monitoredDisk(disk, diskMonitor) : disk;
    this.#diskMonitor = diskMonitor;
    this.#isSystemDisk = disk === systemDisk;
    this.#clock = dependencies.clock ?? systemClock;
    this.#logger = (dependencies.logger ?? silentLogger).named("storage/sorted");
  }

  async open(path: string, { isDurable = true }: OpenDatabaseOptions = {}): Promise<LsmBackend> {
    const found = await this.#read(path);
    // A killed process may have renamed the manifest without syncing the directory. Sync it now,
    // because the WAL may soon be truncated on the assumption that this manifest is durable.
    if (found !== "none") await this.#disk.syncFolder(dirname(path));
    const isStored = typeof found === "object";
    const manifest = isStored
      ? found
      : await (found === "lmdb" ? this.#convert(path) : this.#newManifest(path));
    const disk = isDurable ? this.#disk : diskWithoutSync(this.#disk);
    const coldReads = new ColdReads(this.#tuning, {
      clock: this.#clock,
      diskMonitor: this.#diskMonitor,
      counters: this.#isSystemDisk ? systemDiskReadCounters : undefined,
    });
    const versions = new VersionSet({ ...manifest, path, tuning: this.#tuning }, disk, coldReads);
    const backend: LsmBackend = new LsmBackend(this.#tuning, {
      versions,
      coldReads,
      disk,
      clock: this.#clock,
      logger: this.#logger,
      diskMonitor: this.#diskMonitor,
      worker: this.#isSystemDisk ? new CompactionWorker(this.#diskMonitor) : undefined,
      freeBytes: (folder) => this.freeBytes(folder),
      onClosed: async () => {
        if (this.#open.get(versions.path) === backend) this.#open.delete(versions.path);
        const isReplaced = this.#isReplaced.get(backend);
        this.#isReplaced.delete(backend);
        if (isReplaced || (!isStored && !versions.isWritten))
          await this.#removeTables(path, versions.id);
      },
    });
    this.#open.set(path, backend);
    this.#isReplaced.set(backend, false);
    try {
      await versions.files.open(filesOf(allRuns(manifest.version)));
    } catch (error) {
      await backend.close();
      throw error;
    }
    return backend;
  }

  exists(path: string): Promise<boolean> {
    return this.#disk.exists(path);
  }

  async makeDurable(path: string): Promise<void> {
    const disk = this.#disk;
    const manifest = await this.#read(path);
    if (typeof manifest !== "object") return;
    const folder = tablesFolderOf(path, manifest.id);
    const files = [...filesOf(allRuns(manifest.version)).keys()].map((name) => join(folder, name));
    for (const one of [...files, path])
      await withFile(disk, one, "read-write", (file) => file.datasync());
    for (const one of [folder, dirname(folder), dirname(path)]) await disk.syncFolder(one);
  }

  async rename(from: string, to: string): Promise<void> {
    // Stop the database that is being replaced, or its next manifest write would undo the rename.
    const old = this.#open.get(to);
    await old?.retire();
    const replaced = await this.#idOf(to);
    const backend = this.#open.get(from);
    await (backend ? backend.versions.rename(to) : this.#disk.rename(from, to));
    this.#open.delete(from);
    this.#open.delete(to);
    if (backend) this.#open.set(to, backend);
    await this.#disk.syncFolder(dirname(to));
    // Windows cannot remove a directory with open files, so a database that is still being read
    // keeps its SSTables until it is closed.
    if (old && this.#isReplaced.has(old)) this.#isReplaced.set(old, true);
    else if (replaced !== undefined) await this.#removeTables(to, replaced);
  }

  async remove(path: string): Promise<void> {
    if (!(await this.#disk.exists(path))) return;
    const id = await this.#idOf(path);
    await this.#disk.remove(path);
    await this.#disk.syncFolder(dirname(path));
    if (id !== undefined) await this.#removeTables(path, id);
  }

  async removeOthers(path: string): Promise<void> {
    const own = this.#open.get(path)?.versions.id;
    if (own === undefined) return;
    for (const id of await this.#existingIds(path))
      if (id !== own) await this.#removeTables(path, id);
  }

  async freeBytes(folder: string): Promise<number> {
    return this.#disk.freeBytes?.(folder) ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Reads the manifest at `path`, or detects an LMDB file. An empty file counts as missing, because
   * LMDB leaves one if the first start is killed.
   */
  async #read(path: string): Promise<Manifest | "lmdb" | "none"> {
    if (!(await this.#disk.exists(path))) return "none";
    return withFile(this.#disk, path, "read", async (file) => {
      const size = await file.size();
      if (size === 0) return "none";
      if (await isLmdbFile(file)) return "lmdb";
      return decodeManifest(await readAt(file, 0, Math.min(size, maxManifestBytes)), path);
    }).catch((error: unknown) => Promise.reject(readError(error, path)));
  }

  /**
   * Returns the id of the database at `path`, or undefined if it has no readable manifest.
   * `removeOthers` later removes the files of a corrupt one.
   */
  async #idOf(path: string): Promise<number | undefined> {
    try {
      const found = await this.#read(path);
      return typeof found === "object" ? found.id : undefined;
    } catch (error) {
      if (error instanceof StatusError) return undefined;
      throw error;
    }
  }

  async #existingIds(path: string): Promise<number[]> {
    return (await this.#disk.list(tablesFolderOf(path))).map(Number).filter(Number.isSafeInteger);
  }

  async #newManifest(path: string): Promise<Manifest> {
    const taken = await this.#existingIds(path);
    this.#lastId = Math.max(this.#lastId, ...taken) + 1;
    return { id: this.#lastId, version: versionOf(() => []) };
  }

  async #convert(path: string): Promise<Manifest> {
    this.#logger.warn(
      "converting a format 1 (LMDB) database to the current format; this happens only once",
      {
        path,
      },
    );
    const temporaryPath = `${path}.converted`;
    await this.remove(temporaryPath);
    const backend = await this.open(temporaryPath, { isDurable: false });
    try {
      await copyLmdb(this.#disk, path, backend).finally(() => backend.close());
      await this.makeDurable(temporaryPath);
      await this.#disk.remove(temporaryPath);
      await this.#disk.syncFolder(dirname(path));
    } catch (error) {
      await this.remove(temporaryPath).catch(() => {}); // the next start removes any leftover
      throw error;
    }
    return { id: backend.versions.id, version: backend.versions.current };
  }

  /**
   * Removes the directory with a database's SSTables. Never rejects, because the next start removes
   * any leftovers.
   */
  async #removeTables(path: string, id: number): Promise<void> {
    // A stale manifest can outlive its directory after a crash, so its id may since have been
    // reused by an open database.
    if ([...this.#open.values()].some(({ versions }) => versions.id === id)) return;
    try {
      await this.#disk.remove(tablesFolderOf(path, id));
      const isEmpty = (await this.#disk.list(tablesFolderOf(path))).length === 0;
      if (isEmpty && this.#open.size === 0) await this.#disk.remove(tablesFolderOf(path));
    } catch (error) {
      this.#logger.warn("failed to remove the files of an obsolete database", { error });
    }
  }
}
