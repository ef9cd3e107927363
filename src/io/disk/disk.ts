// The file operations that the WAL, the database and snapshots need. Tests use MemoryDisk
// (io/testing/memory-disk.ts), which simulates torn writes, lost unsynced data and full disks.
// test/contracts/disk.test.ts runs against both implementations.

import * as fs from "node:fs";
import { link, mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import { resolve as absolutePath, dirname } from "node:path";
import { platform } from "../platform/platform.ts";
import { systemClock } from "../time/clock.ts";
import { GradualRemover } from "./gradual-remover.ts";
import { freeBytesIn } from "./no-space.ts";
import { withSharingRetries } from "./sharing-retries.ts";
import { UncachedReads } from "./uncached-reads.ts";

/**
 * In a "durable" mode, a write resolves only when it has reached the disk, as if `datasync`
 * followed it. Linux uses O_DSYNC, which needs one system call and one thread pool round trip
 * instead of two. A 400-byte append to a preallocated file took 140 to 150 µs, against 180 µs for
 * write plus fdatasync. A 400 KB append took 300 µs against 330 µs.
 *
 * In "read-uncached" mode, `read` bypasses the page cache on systems that have O_DIRECT. Some file
 * systems refuse that with EINVAL, so use it through `readUncached`.
 */
export type OpenMode =
  | "read"
  | "read-uncached"
  | "read-write"
  | "read-write-durable"
  | "create-exclusive"
  | "create-exclusive-durable";

/**
 * An open file. Offsets and lengths are in bytes. A failed operation rejects with the operating
 * system's error, including its `code`. Concurrent operations must not touch the same bytes.
 */
export interface DiskFile {
  /**
   * Fills `buffer` and resolves to the number of bytes read, which is smaller only at the end of
   * the file.
   */
  read(buffer: Uint8Array, position: number): Promise<number>;
  /**
   * Reads up to `length` bytes synchronously, blocking the event loop. The database uses it because
   * its reads are synchronous.
   */
  readNow(buffer: Uint8Array, length: number, position: number): number;
  /**
   * Writes source[start, end) at `position`. The bytes must not change until the promise resolves.
   * If it rejects, any part of them may have been written.
   *
   * With `mayBlock`, the write may run on the calling thread, which saves the thread pool's round trip.
   */
  write(
    source: Uint8Array,
    start: number,
    end: number,
    position: number,
    mayBlock?: boolean,
  ): Promise<void>;
  /** Makes the written data and the file size durable (fdatasync). */
  datasync(): Promise<void>;
  /** Shortens the file, or extends it with zeros. */
  truncate(sizeBytes: number): Promise<void>;
  /** Resolves to the current length of the file in bytes. */
  size(): Promise<number>;
  /** Resolves to false once the file has been deleted, and to true if it has only been moved. */
  hasName?(): Promise<boolean | undefined>;
  /** Releases the file descriptor. It does not sync the written data. */
  close(): Promise<void>;
}

/** The file operations that Portal uses. Tests can implement it to replace the file system. */
export interface Disk {
  /**
   * Opens a file. The "create-exclusive" modes fail if it exists, and the others if it does not.
   */
  open(path: string, mode: OpenMode): Promise<DiskFile>;
  /** Returns the sorted names in a directory, or an empty list if the directory does not exist. */
  list(folder: string): Promise<string[]>;
  /** Resolves to true if a file or a directory has this path. */
  exists(path: string): Promise<boolean>;
  /**
   * Creates the directory and its parents with mode 0700. A power failure may undo that, so data
   * that must last needs `makeDurableFolder`.
   */
  makeFolder(folder: string): Promise<void>;
  /**
   * Replaces a file at `to`. For Windows' sake, the caller must not keep that file open, or any file
   * in a directory that it renames. A file that is open may be renamed.
   */
  rename(from: string, to: string): Promise<void>;
  /** Creates a hard link. Some file systems reject that. */
  readonly link?: ((from: string, to: string) => Promise<void>) | undefined;
  /**
   * Removes a file, or a directory and its contents. Does nothing if the path does not exist. On
   * Windows, an open file may keep its name, and so its directory, until it is closed.
   */
  remove(path: string): Promise<void>;
  /**
   * Like `remove`, for a large file that is no longer being read. Its space is freed gradually, so
   * that other writes are not delayed.
   */
  removeGently?(path: string): Promise<void>;
  /** Syncs a directory, which makes the creation, renaming and removal of its entries durable. */
  syncFolder(folder: string): Promise<void>;
  /** Returns the free space on a directory's file system, or Infinity if it is unknown. */
  readonly freeBytes?: ((folder: string) => Promise<number>) | undefined;
  /** Returns when a file was last written, in milliseconds since the Unix epoch, if it exists. */
  modifiedAt?(path: string): Promise<number | undefined>;
  /**
   * Returns when a file was created, if the system records that. A rename keeps the time, and a copy
   * gets a new one.
   */
  createdAt?(path: string): Promise<number | undefined>;
  /**
   * Calls `onChange` at the next change of a file, and returns a function that cancels this. Returns
   * undefined if the file cannot be watched, so that the caller has to poll.
   */
  watchOnce?(path: string, onChange: () => void): (() => void) | undefined;
}

const durableFlag = platform.hasDurableOpenFlag ? fs.constants.O_DSYNC : 0;

const removal = new GradualRemover();
const uncachedReads = new UncachedReads();

const plainDisk: Disk = {
  async open(path, mode) {
    const durable = mode === "read-write-durable" || mode === "create-exclusive-durable";
    const direct = mode === "read-uncached" ? (fs.constants.O_DIRECT ?? 0) : 0;
    const isReadOnly = mode === "read" || mode === "read-uncached";
    let flags = isReadOnly ? fs.constants.O_RDONLY | direct : fs.constants.O_RDWR;
    if (mode.startsWith("create")) flags |= fs.constants.O_CREAT | fs.constants.O_EXCL;
    if (durable) flags |= durableFlag;
    const descriptor = await settle<number>((done) => fs.open(path, flags, 0o600, done));
    const file = new SystemFile(descriptor, durable && durableFlag === 0);
    if (direct) file.read = (buffer, position) => uncachedReads.read(descriptor, buffer, position);
    return file;
  },
  list: (folder) => readdir(folder).then((names) => names.sort(), ifMissing([])),
  exists: (path) => stat(path).then(() => true, ifMissing(false)),
  async makeFolder(folder) {
    try {
      await mkdir(folder, { recursive: true, mode: 0o700 });
    } catch (error) {
      if (!isMissing(error)) throw error;
      // Node's recursive mkdir reports ENOENT on a read-only or full disk. Only the plain call
      // reports the real cause.
      const parent = dirname(folder);
      if (parent !== folder) await systemDisk.makeFolder(parent);
      await mkdir(folder, { mode: 0o700 });
    }
  },
  freeBytes: freeBytesIn,
  modifiedAt: (path) => stat(path).then(({ mtimeMs }) => mtimeMs, ifMissing(undefined)),
  createdAt,
  watchOnce,
  link,
  rename: (from, to) => rename(from, to),
  remove: (path) => rm(path, { recursive: true, force: true }),
  removeGently(path) {
    return removal.remove(
      path,
      () => this.remove(path),
      () => this.syncFolder(dirname(path)),
    );
  },
  async syncFolder(folder) {
    const { flags, unsupported } = platform.directorySync;
    let descriptor: number | undefined;
    try {
      descriptor = await settle<number>((done) => fs.open(folder, flags, done));
      await settle<void>((done) => fs.fsync(descriptor as number, done));
    } catch (error) {
      if (!unsupported.includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
    } finally {
      // Each thread pool round trip costs a busy member one turn of the event loop, so the caller
      // waits for the close only where an open directory cannot be renamed.
      const closing = new Promise((done) =>
        descriptor === undefined ? done(0) : fs.close(descriptor, done),
      );
      if (platform.hasSharingRules) await closing;
    }
  },
};

async function createdAt(path: string): Promise<number | undefined> {
  const file = await stat(path).catch(ifMissing(undefined));
  if (!file || file.birthtimeMs <= 0) return undefined;
  // Without the statx system call, Node reports every file's last change as its creation.
  for (
    let at = absolutePath(path), one = file;
    one.birthtimeMs === one.ctimeMs;
    one = await stat(at)
  ) {
    if (at === dirname(at)) return undefined;
    at = dirname(at);
  }
  return file.birthtimeMs;
}

/** The real file system. */
export const systemDisk: Disk = platform.hasSharingRules
  ? // Gentle removal keeps the file open, and with it its name.
    {
      ...plainDisk,
      ...withSharingRetries(plainDisk, systemClock),
      removeGently: (path) => systemDisk.remove(path),
    }
  : plainDisk;

/** Uses a raw descriptor and callbacks, because a FileHandle adds about 10 µs to each operation. */
class SystemFile implements DiskFile {
  readonly #descriptor: number;
  readonly #syncsAfterWrite: boolean;

  constructor(descriptor: number, syncsAfterWrite: boolean) {
    this.#descriptor = descriptor;
    this.#syncsAfterWrite = syncsAfterWrite;
  }

  async read(buffer: Uint8Array, position: number): Promise<number> {
    let filled = 0;
    while (filled < buffer.length) {
      const count = await settle<number>((done) =>
        fs.read(this.#descriptor, buffer, filled, buffer.length - filled, position + filled, done),
      );
      if (count === 0) break;
      filled += count;
    }
    return filled;
  }

  readNow(buffer: Uint8Array, length: number, position: number): number {
    return readNow(this.#descriptor, buffer, length, position);
  }

  write(
    source: Uint8Array,
    start: number,
    end: number,
    position: number,
    mayBlock = false,
  ): Promise<void> {
    if (mayBlock) return this.#writeNow(source, start, end, position);
    return new Promise((resolve, reject) => {
      let from = start;
      const step = (error: Error | null, count: number): void => {
        if (error !== null) {
          reject(error);
          return;
        }
        from += count;
        if (from < end)
          fs.write(this.#descriptor, source, from, end - from, position + from - start, step);
        else if (!this.#syncsAfterWrite) resolve();
        else fs.fdatasync(this.#descriptor, (failure) => (failure ? reject(failure) : resolve()));
      };
      fs.write(this.#descriptor, source, from, end - from, position, step);
    });
  }

  async #writeNow(source: Uint8Array, start: number, end: number, position: number): Promise<void> {
    for (let from = start; from < end; )
      from += fs.writeSync(this.#descriptor, source, from, end - from, position + from - start);
    if (this.#syncsAfterWrite) fs.fdatasyncSync(this.#descriptor);
  }

  datasync(): Promise<void> {
    return settle<void>((done) => fs.fdatasync(this.#descriptor, done));
  }

  truncate(sizeBytes: number): Promise<void> {
    return settle<void>((done) => fs.ftruncate(this.#descriptor, sizeBytes, done));
  }

  async size(): Promise<number> {
    return requireFile(await settle<fs.Stats>((done) => fs.fstat(this.#descriptor, done))).size;
  }

  async hasName(): Promise<boolean> {
    return (await settle<fs.Stats>((done) => fs.fstat(this.#descriptor, done))).nlink > 0;
  }

  close(): Promise<void> {
    return settle<void>((done) => fs.close(this.#descriptor, done));
  }
}

/** Throws EISDIR for a directory, which Windows opens like an empty file. */
export function requireFile(stats: fs.Stats): fs.Stats {
  if (!stats.isDirectory()) return stats;
  throw Object.assign(new Error("EISDIR: illegal operation on a directory"), { code: "EISDIR" });
}

export function readNow(
  descriptor: number,
  buffer: Uint8Array,
  length: number,
  position: number,
): number {
  let filled = 0;
  while (filled < length) {
    const count = fs.readSync(descriptor, buffer, filled, length - filled, position + filled);
    if (count === 0) break;
    filled += count;
  }
  return filled;
}

function settle<T>(
  start: (done: (error: NodeJS.ErrnoException | null, value: T) => void) => void,
): Promise<T> {
  return new Promise((resolve, reject) => {
    start((error, value) => (error ? reject(error) : resolve(value)));
  });
}

/** Returns a rejection handler that turns ENOENT into `fallback`. */
function ifMissing<T>(fallback: T): (error: unknown) => T | Promise<never> {
  return (error) => (isMissing(error) ? fallback : Promise.reject(error));
}

function isMissing(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === "ENOENT";
}

/**
 * See `Disk.watchOnce`. The watch ends with the first change, so that a file that is written
 * continuously does not flood the event loop.
 */
function watchOnce(path: string, onChange: () => void): (() => void) | undefined {
  if (!platform.reportsWritesToOpenFiles) return undefined;
  try {
    const notify = (): void => {
      watcher.close();
      onChange();
    };
    const watcher = fs.watch(path, { persistent: false }, notify).on("error", notify);
    return () => watcher.close();
  } catch {
    return undefined;
  }
}
