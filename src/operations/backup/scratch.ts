// A private temporary directory for backups on their way to or from S3. It is locked while it is in
// use, so that a later command can recognize and remove the directory of a killed one.

import { lstat, mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { type DirectoryLock, lockDirectory } from "../../io/lock/directory-lock.ts";

const namePrefix = "portal-s3-scratch-";
/** This subdirectory is created once the lock is held. Without it, the owner may still be starting. */
const filesName = "files";
const maxStartMs = 10 * 60_000;

export class Scratch {
  readonly #parent: string | undefined;
  #opened: Promise<{ readonly folder: string; readonly lock: DirectoryLock }> | undefined;
  #files = 0;

  /**
   * Without `parent`, the system's temporary directory is used. If that is not writable, as in a
   * container with a read-only root, the working directory is used.
   */
  constructor(parent: string | undefined) {
    this.#parent = parent;
  }

  /** Resolves to an unused path. Rejects with an OperationError if no directory is writable. */
  async newPath(): Promise<string> {
    this.#opened ??= this.#open();
    return join((await this.#opened).folder, filesName, `backup-${++this.#files}`);
  }

  async close(): Promise<void> {
    const opened = await this.#opened?.catch(() => undefined);
    if (opened === undefined) return;
    await opened.lock.release();
    await systemDisk.remove(opened.folder);
  }

  async #open() {
    const reasons: string[] = [];
    for (const parent of this.#parent === undefined ? [tmpdir(), "."] : [this.#parent]) {
      try {
        if (this.#parent !== undefined) await systemDisk.makeFolder(parent);
        await removeAbandoned(parent).catch(() => {});
        const folder = await mkdtemp(join(parent, namePrefix));
        const lock = await lockDirectory(folder);
        await systemDisk.makeFolder(join(folder, filesName));
        return { folder, lock };
      } catch (error) {
        reasons.push(errorText(error));
      }
    }
    this.#opened = undefined;
    throw new OperationError(
      `cannot create a temporary directory: ${reasons.join("; ")}`,
      "pass --temp-dir with a writable directory that has room for a snapshot",
    );
  }
}

async function removeAbandoned(parent: string): Promise<void> {
  for (const name of await systemDisk.list(parent)) {
    if (!name.startsWith(namePrefix)) continue;
    const folder = join(parent, name);
    const stats = await lstat(folder);
    const isOwn = stats.isDirectory() && stats.uid === (process.getuid?.() ?? stats.uid);
    const isOld = Date.now() - stats.mtimeMs > maxStartMs;
    if (!isOwn || !(isOld || (await systemDisk.exists(join(folder, filesName))))) continue;
    const lock = await lockDirectory(folder).catch(() => undefined);
    if (lock === undefined) continue;
    await lock.release();
    await systemDisk.remove(folder);
  }
}
