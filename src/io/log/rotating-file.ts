// A log file that rotates by size, with the file names and rules of lumberjack, the library that
// etcd uses.
//
// The active file keeps its name. A backup gets a timestamp in its name, is optionally compressed,
// and is deleted when it is too old or there are too many. The `LogOutput` in front of this sink
// makes one call at a time, and decides from `roomBytes` when to rotate.

import { createReadStream, createWriteStream } from "node:fs";
import { mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import { basename, dirname, extname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import { systemDisk } from "../disk/disk.ts";
import { FileSink } from "./file-sink.ts";

/** Settings for when a log file is rotated and how its backups are kept. */
export interface LogRotation {
  readonly maxBytes: number;
  /** Age at which a backup is deleted, in days. 0 means no limit. */
  readonly maxAgeDays: number;
  /** Number of backups to keep. 0 means no limit. */
  readonly maxBackups: number;
  /** Whether the timestamps in backup names use local time instead of UTC. */
  readonly isLocalTime: boolean;
  readonly isCompressed: boolean;
}

const dayMs = 24 * 3_600_000;
const stampPattern = /^\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}$/;

export class RotatingFile extends FileSink {
  readonly #path: string;
  readonly #rotation: LogRotation;
  readonly #now: () => Date;
  #mode = 0o600;
  #exemptBytes = 0;
  /** Chain of background tasks that compress and delete backups, one at a time. */
  #cleanup: Promise<void> = Promise.resolve();

  constructor(path: string, rotation: LogRotation, now: () => Date = () => new Date()) {
    super();
    this.#path = path;
    this.#rotation = rotation;
    this.#now = now;
  }

  get roomBytes(): number {
    return Math.max(0, this.#rotation.maxBytes + this.#exemptBytes - this.sizeBytes);
  }

  /** Lets the active file grow by this much more before it is rotated. */
  exempt(bytes: number): void {
    this.#exemptBytes += bytes;
  }

  /** Opens the active file for appending, and creates its directory if necessary. */
  async start(): Promise<void> {
    await mkdir(dirname(this.#path), { recursive: true });
    await this.open(this.#path, this.#mode);
    if (this.sizeBytes === 0) this.#exemptBytes = 0;
    this.#scheduleCleanup();
  }

  /** Resolves when the pending compression and deletion of backups has finished. */
  waitForCleanup(): Promise<void> {
    return this.#cleanup;
  }

  async rotate(): Promise<void> {
    // A line that exceeds the limit gets a file to itself.
    if (this.sizeBytes === 0) return;
    const path = this.#path;
    // If another program has removed the file, there is nothing to back up.
    if (!(await systemDisk.exists(path))) return this.start();
    this.#mode = (await stat(path)).mode & 0o777;
    let backup = this.#backupPath(this.#now());
    for (let later = 1; await isTaken(backup); later++) {
      backup = this.#backupPath(new Date(this.#now().getTime() + later));
    }
    try {
      await rename(path, backup);
    } catch (error) {
      // On Windows, a log viewer can hold the file. It then grows until a later line finds it free.
      if ((error as NodeJS.ErrnoException).code === "EBUSY") return;
      throw error;
    }
    try {
      await this.start();
    } catch (error) {
      await rename(backup, path);
      throw error;
    }
  }

  /**
   * Returns the path of a backup. For example, "etcd.log" becomes
   * "etcd-2026-01-02T03-04-05.678.log".
   */
  #backupPath(date: Date): string {
    const extension = extname(this.#path);
    const stem = basename(this.#path, extension);
    const stamp = stampOf(date, this.#rotation.isLocalTime);
    return join(dirname(this.#path), `${stem}-${stamp}${extension}`);
  }

  #scheduleCleanup(): void {
    // A failed cleanup is retried at the next rotation.
    this.#cleanup = this.#cleanup.then(() => this.#cleanUpBackups()).catch(() => {});
  }

  async #cleanUpBackups(): Promise<void> {
    const { maxBackups, maxAgeDays, isCompressed, isLocalTime } = this.#rotation;
    const folder = dirname(this.#path);
    const extension = extname(this.#path);
    const start = `${basename(this.#path, extension)}-`;
    const backups: { readonly name: string; readonly stamp: string }[] = [];
    for (const name of await readdir(folder)) {
      const plain = name.endsWith(".gz") ? name.slice(0, -3) : name;
      if (!plain.startsWith(start) || !plain.endsWith(extension)) continue;
      const stamp = plain.slice(start.length, plain.length - extension.length);
      if (stampPattern.test(stamp)) backups.push({ name, stamp });
    }
    backups.sort((a, b) => (a.stamp < b.stamp ? 1 : -1));
    const oldest = new Date(this.#now().getTime() - maxAgeDays * dayMs);
    const oldestStamp = maxAgeDays > 0 ? stampOf(oldest, isLocalTime) : "";
    for (const [at, { name, stamp }] of backups.entries()) {
      const path = join(folder, name);
      const isTooMany = maxBackups > 0 && at >= maxBackups;
      if (isTooMany || stamp < oldestStamp) await rm(path, { force: true });
      else if (isCompressed && !name.endsWith(".gz")) await compress(path);
    }
  }
}

async function compress(path: string): Promise<void> {
  const { mode } = await stat(path);
  const target = createWriteStream(`${path}.gz`, { mode: mode & 0o777 });
  try {
    await pipeline(createReadStream(path), createGzip(), target);
  } catch (error) {
    await rm(`${path}.gz`, { force: true });
    throw error;
  }
  await rm(path, { force: true });
}

/** Formats a date as "2026-01-02T03-04-05.678". */
function stampOf(date: Date, isLocalTime: boolean): string {
  const shifted = isLocalTime ? new Date(date.getTime() - date.getTimezoneOffset() * 60_000) : date;
  return shifted.toISOString().slice(0, -1).replaceAll(":", "-");
}

async function isTaken(backup: string): Promise<boolean> {
  return (await systemDisk.exists(backup)) || systemDisk.exists(`${backup}.gz`);
}
