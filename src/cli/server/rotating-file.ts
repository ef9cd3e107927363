// A log file that rotates by size, with the file names and rules of lumberjack, the library that
// etcd uses.
//
// The active file keeps its name. A backup gets a timestamp in its name, is optionally compressed,
// and is deleted when it is too old or there are too many. Writes are synchronous, so that no line
// is lost when the process exits. A failed write must never stop the member, so the caller catches
// errors from `write`.

import {
  closeSync,
  createReadStream,
  createWriteStream,
  fstatSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { readdir, rm } from "node:fs/promises";
import { basename, dirname, extname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import type { LogRotation } from "../../store/config/log-settings.ts";

const dayMs = 24 * 3_600_000;
const stampPattern = /^\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}$/;

export class RotatingFile {
  readonly #path: string;
  readonly #rotation: LogRotation;
  readonly #now: () => Date;
  #file: number;
  #bytes: number;
  /** Chain of background tasks that compress and delete backups, one at a time. */
  #cleanup: Promise<void> = Promise.resolve();

  /** Opens the file for appending. Throws if it cannot be opened. */
  constructor(path: string, rotation: LogRotation, now: () => Date = () => new Date()) {
    this.#path = path;
    this.#rotation = rotation;
    this.#now = now;
    mkdirSync(dirname(path), { recursive: true });
    this.#file = openSync(path, "a", 0o600);
    this.#bytes = fstatSync(this.#file).size;
    this.#scheduleCleanup();
  }

  write(line: string): void {
    const bytes = Buffer.from(line);
    if (this.#bytes > 0 && this.#bytes + bytes.length > this.#rotation.maxBytes) this.#rotate();
    writeSync(this.#file, bytes);
    this.#bytes += bytes.length;
  }

  /** Resolves when the pending compression and deletion of backups has finished. */
  waitForCleanup(): Promise<void> {
    return this.#cleanup;
  }

  #rotate(): void {
    const path = this.#path;
    const { mode } = fstatSync(this.#file);
    let backup = this.#backupPath(this.#now());
    for (let later = 1; exists(backup) || exists(`${backup}.gz`); later++) {
      backup = this.#backupPath(new Date(this.#now().getTime() + later));
    }
    try {
      renameSync(path, backup);
    } catch (error) {
      // On Windows, a log viewer can hold the file. It then grows until a later line finds it free.
      if ((error as NodeJS.ErrnoException).code === "EBUSY") return;
      throw error;
    }
    // Close the old descriptor only after the new file is open. Otherwise a failed open would leave
    // a stale descriptor number, and later lines would go to whichever file reuses it.
    const full = this.#file;
    try {
      this.#file = openSync(path, "a", mode & 0o777);
    } catch (error) {
      renameSync(backup, path);
      throw error;
    }
    this.#bytes = 0;
    closeSync(full);
    this.#scheduleCleanup();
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
  const { mode } = statSync(path);
  const target = createWriteStream(`${path}.gz`, { mode: mode & 0o777 });
  try {
    await pipeline(createReadStream(path), createGzip(), target);
  } catch (error) {
    rmSync(`${path}.gz`, { force: true });
    throw error;
  }
  rmSync(path, { force: true });
}

/** Formats a date as "2026-01-02T03-04-05.678". */
function stampOf(date: Date, isLocalTime: boolean): string {
  const shifted = isLocalTime ? new Date(date.getTime() - date.getTimezoneOffset() * 60_000) : date;
  return shifted.toISOString().slice(0, -1).replaceAll(":", "-");
}

function exists(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false }) !== undefined;
}
