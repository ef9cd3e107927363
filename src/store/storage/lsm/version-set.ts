// Owns the current version of the LSM tree, the older versions that snapshots pin, and the files of
// all of them. Every commit and every compaction changes the database through `change`, which
// implements the manifest protocol:
//
// 1. Write the new files under a number that no existing file has. Each write is synced.
// 2. Wait for earlier installs to finish, then apply the edit to the current version. Step 1 runs
//    concurrently for different changes, so an edit is a function instead of a finished version.
// 3. Write the complete new manifest to a temporary file and sync it. At the same time, sync the
//    directory of the new files.
// 4. Rename the temporary file over the manifest, then sync the manifest's directory. The rename is
//    the commit point.
// 5. Make the new version visible to reads.
// 6. Some time later, remove the files that no version uses.
//
// Invariant: whichever manifest survives a crash, every file that it lists exists and is complete.
// This holds because the contents and the names of new files are durable before step 4, and old
// files are removed only after step 4 is durable. A crash before the commit point leaves only
// unlisted files, which the first change after the restart removes.
//
// If step 4 fails, either manifest may be the one on disk. Reads keep using the old version, so its
// files stay. The new files must stay too, until a later manifest is durable (`#inDoubt`). Removing
// them with the other debris of a failed change could leave a manifest that lists missing files.
//
// Every one of these syncs is required. Without the one in step 4, for example, the member could
// truncate its WAL after a flush that a power failure then undoes. sim/planted/storage-bugs.ts
// checks that the simulator detects an omitted sync in step 3 or 4.
//
// A VersionSet writes and removes nothing before its first change.

import { basename, dirname, join } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { makeDurableFolder } from "../../../io/disk/durable-folder.ts";
import { isNoSpace } from "../../../io/disk/no-space.ts";
import { damageBehind, readUncached, withFile } from "../../../io/disk/with-file.ts";
import { DatabaseMovedError } from "../errors.ts";
import { type Manifest, ManifestEncoder } from "./format/manifest.ts";
import { allRuns, filesOf, type Version } from "./format/version.ts";
import type { ColdReads } from "./read/cold-reads.ts";
import { OpenFiles } from "./read/open-files.ts";
import type { Tuning } from "./tuning.ts";

export interface VersionSetOptions extends Manifest {
  /** Path of the manifest. */
  readonly path: string;
  readonly tuning: Tuning;
}

/** Produces the next version from the version that is current when the change is installed. */
export type Edit = (version: Version) => Version;

/**
 * Returns the directory with the files of database `id`. Without an id, returns the parent of all
 * such directories.
 */
export function tablesFolderOf(manifestPath: string, id: number | "" = ""): string {
  return join(dirname(manifestPath), "tables", String(id));
}

const copyBytes = 1024 * 1024;

export class VersionSet {
  readonly id: number;
  readonly folder: string;
  readonly files: OpenFiles;
  path: string;
  current: Version;
  /** Whether this instance may have put a manifest on disk. */
  isWritten = false;
  readonly #disk: Disk;
  readonly #encoder = new ManifestEncoder();
  readonly #pinned: Version[] = [];
  /** File numbers of the changes in progress. Their files must not be removed. */
  readonly #pendingNumbers = new Set<number>();
  /**
   * File numbers of changes whose manifest may or may not be on disk. Their files are kept until a
   * later manifest is durable.
   */
  readonly #inDoubt = new Set<number>();
  #nextNumber = 1;
  #prepared: Promise<void> | undefined;
  readonly #installs = new SerialQueue();
  readonly #removals = new SerialQueue();
  readonly #restores = new SerialQueue();
  #frozenReason: StatusError | undefined;

  constructor({ path, id, version, tuning }: VersionSetOptions, disk: Disk, coldReads: ColdReads) {
    this.path = path;
    this.id = id;
    this.current = version;
    this.folder = tablesFolderOf(path, id);
    this.files = new OpenFiles({ ...tuning, folder: this.folder }, disk, coldReads);
    this.#disk = disk;
  }

  /**
   * Runs one change through the manifest protocol. `write` creates files whose names start with the
   * given number and returns the edit. Once the new manifest is durable, `publish` must call
   * `makeVisible` to switch reads to the new version.
   *
   * Resolves when the edit is durable and visible. If writing or installing fails, it rejects and
   * reads see no part of the edit.
   */
  async change(
    write: (number: number) => Promise<Edit>,
    publish: (makeVisible: () => void) => void | Promise<void> = (makeVisible) => makeVisible(),
  ): Promise<void> {
    if (this.#frozenReason) throw this.#frozenReason;
    await this.#prepare();
    const number = this.#nextNumber++;
    this.#pendingNumbers.add(number);
    try {
      const edit = await write(number);
      await this.#serialize(async () => {
        const version = edit(this.current);
        await this.#install(version, number);
        await publish(() => {
          this.current = version;
        });
      });
      this.#pendingNumbers.delete(number);
    } catch (error) {
      this.#pendingNumbers.delete(number);
      await this.removeUnused(isNoSpace(error));
      throw error;
    }
  }

  /**
   * Pins the files of the current version. Returns a function that unpins them, which must be
   * called exactly once.
   */
  hold(): () => void {
    const version = this.current;
    this.#pinned.push(version);
    return () => {
      this.#pinned.splice(this.#pinned.indexOf(version), 1);
      if (version !== this.current) void this.removeUnused();
    };
  }

  /**
   * Removes the files that no version or pending change uses. Never rejects, because the next call
   * finds any leftovers. With `isUrgent`, their space is free when this resolves.
   */
  removeUnused(isUrgent = false): Promise<void> {
    return this.#removals.run(() => this.#removeUnused(isUrgent)).catch(() => {});
  }

  /** Resolves to the problem if the manifest that this instance wrote last has changed on disk. */
  checkManifest(): Promise<string | undefined> {
    return this.#installs.run(async () => {
      if (!this.isWritten || this.#inDoubt.size > 0 || this.#frozenReason) return undefined;
      const written = this.#encoder.encode({ id: this.id, version: this.current });
      const found = Buffer.allocUnsafe(written.length + 1);
      return readUncached(this.#disk, this.path, found, 0).then(
        (count) =>
          written.equals(found.subarray(0, count)) ? undefined : "its contents have changed",
        (error: unknown) => damageBehind(error) ?? Promise.reject(error),
      );
    });
  }

  /**
   * Writes the manifest and the table files again if they were deleted, and then resolves to a finding.
   * All table files are open, so their contents still exist. Rejects with a DatabaseMovedError if the
   * whole directory has only been moved, because a second copy would compete with that one.
   */
  restoreFiles(): Promise<string | undefined> {
    return this.#restores.run(async () => {
      // No version is installed meanwhile, so no file of the current one is removed on purpose.
      const missing = await this.#installs.run(() => this.#findMissing());
      if (missing.length === 0) return undefined;
      await this.change(async (number) => {
        await makeDurableFolder(this.#disk, this.folder);
        for (const path of missing) if (path !== this.path) await this.#copyOpenFile(path, number);
        return (version) => version;
      });
      const others = missing.length > 1 ? ` and ${missing.length - 1} more files` : "";
      return `${missing[0]}${others} had been deleted, and could be restored`;
    });
  }

  async #findMissing(): Promise<string[]> {
    if (this.#frozenReason) return [];
    const disk = this.#disk;
    const names = [...filesOf(allRuns(this.current)).keys()];
    const found = new Set(await disk.list(this.folder));
    const missing = names.filter((name) => !found.has(name)).map((name) => join(this.folder, name));
    if (await disk.exists(this.path)) return missing;
    const handle = names[0] === undefined ? undefined : this.files.get(names[0]).handle;
    if (!(await disk.exists(dirname(this.path))) && (await handle?.hasName?.()) !== false)
      throw new DatabaseMovedError(dirname(this.path));
    return handle ? [...missing, this.path] : [];
  }

  async #copyOpenFile(path: string, number: number): Promise<void> {
    // A compaction may have replaced the file since.
    if (!filesOf(allRuns(this.current)).has(basename(path))) return;
    const release = this.hold();
    const { handle } = this.files.get(basename(path));
    const [temporaryPath, buffer] = [join(this.folder, `${number}-copy`), Buffer.alloc(copyBytes)];
    await withFile(this.#disk, temporaryPath, "create-exclusive-durable", async (copy) => {
      for (let at = 0, count = copyBytes; count === copyBytes; at += count) {
        if (this.#frozenReason) throw this.#frozenReason;
        count = await handle.read(buffer, at);
        await copy.write(buffer, 0, count, at);
      }
    })
      .then(() => this.#disk.rename(temporaryPath, path))
      .finally(release);
  }

  /**
   * Renames the manifest within its directory. The rename is serialized with the installation of
   * changes.
   */
  rename(path: string): Promise<void> {
    return this.#serialize(async () => {
      await this.#disk.rename(this.path, path);
      this.path = path;
    });
  }

  /**
   * Rejects all further changes with `reason`. Once this resolves, the manifest no longer changes
   * and no file is removed. Reads continue to work.
   */
  async freeze(
    reason = new StatusError(Status.UNAVAILABLE, "the database is closed"),
  ): Promise<void> {
    this.#frozenReason ??= reason;
    await this.#restores.whenIdle();
    await this.#installs.whenIdle();
    await this.#removals.whenIdle();
  }

  #serialize(work: () => Promise<void>): Promise<void> {
    return this.#installs.run(() =>
      this.#frozenReason ? Promise.reject(this.#frozenReason) : work(),
    );
  }

  #prepare(): Promise<void> {
    this.#prepared ??= this.#makeFolder().catch((error: unknown) => {
      this.#prepared = undefined;
      throw error;
    });
    return this.#prepared;
  }

  async #makeFolder(): Promise<void> {
    const disk = this.#disk;
    await makeDurableFolder(disk, this.folder);
    this.#skipNumbersOf(await disk.list(this.folder));
    await this.removeUnused();
  }

  #skipNumbersOf(names: Iterable<string>): void {
    for (const name of names)
      this.#nextNumber = Math.max(this.#nextNumber, (numberOf(name) || 0) + 1);
  }

  async #install(version: Version, number: number): Promise<void> {
    const disk = this.#disk;
    const files = filesOf(allRuns(version));
    await this.files.open(files);
    const temporaryPath = join(this.folder, `${number}-manifest`);
    const bytes = this.#encoder.encode({ id: this.id, version });
    // Run both syncs concurrently, so that a journaling file system can commit them together.
    const steps = await Promise.allSettled([
      writeDurably(disk, temporaryPath, bytes),
      disk.syncFolder(this.folder),
    ]);
    for (const step of steps) if (step.status === "rejected") throw step.reason;
    // Files extracted from an archive keep their original numbers, which later changes must not
    // reuse.
    if (!this.isWritten) this.#skipNumbersOf(files.keys());
    this.isWritten = true;
    this.#inDoubt.add(number);
    await disk.rename(temporaryPath, this.path);
    await disk.syncFolder(dirname(this.path));
    this.#inDoubt.clear();
  }

  async #removeUnused(isUrgent: boolean): Promise<void> {
    if (this.#frozenReason) return;
    const names = await this.#disk.list(this.folder);
    const used = filesOf([this.current, ...this.#pinned].flatMap(allRuns));
    const isPending = (number: number) =>
      this.#pendingNumbers.has(number) || this.#inDoubt.has(number);
    for (const name of names.filter((one) => !used.has(one) && !isPending(numberOf(one)))) {
      await this.files.close([name]);
      const path = join(this.folder, name);
      await ((!isUrgent && this.#disk.removeGently?.(path)) || this.#disk.remove(path));
    }
    // A journaling file system reuses the blocks only after it has committed the removal.
    if (isUrgent) await this.#disk.syncFolder(this.folder);
  }
}

function numberOf(fileName: string): number {
  return Number.parseInt(fileName, 10);
}

export function writeDurably(disk: Disk, path: string, bytes: Buffer): Promise<void> {
  return withFile(disk, path, "create-exclusive-durable", (file) =>
    file.write(bytes, 0, bytes.length, 0),
  );
}
