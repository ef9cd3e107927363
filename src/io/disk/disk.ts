// Files as an input: the few operations that log, database and snapshots need. A fake with torn writes,
// lost unsynced data and full disks (disk-memory.ts) implements the same interface for tests; the suite
// test/contracts/disk.test.ts runs on both.

import * as fs from "node:fs";
import { mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { GradualRemover } from "./gradual-remover.ts";

/**
 * `durable`: every write has reached the disk, as after a datasync, when it resolves. On Linux that is O_DSYNC:
 * one system call and one trip to a thread instead of two. Measured with 400-byte appends to a preallocated file:
 * 140 to 150 µs against 180 µs for write + fdatasync; with 400 KB: 300 µs against 330 µs.
 */
export type OpenMode =
  | "read"
  | "read-write"
  | "read-write-durable"
  | "create-exclusive"
  | "create-exclusive-durable";

/**
 * One open file. Offsets and lengths are bytes. Failures reject with the operating system's error (its `code`
 * kept). Operations that overlap in time must not touch the same bytes.
 */
export interface DiskFile {
  /** Reads up to `buffer.length` bytes; resolves to how many were read, less only at the end of the file. */
  read(buffer: Uint8Array, position: number): Promise<number>;
  /** As `read`, of up to `length` bytes, while everything waits: for reads of the database, which are synchronous. */
  readNow(buffer: Uint8Array, length: number, position: number): number;
  /**
   * Writes source[start, end) at `position`; the bytes must not change until it resolves. When it rejects, any part
   * of them may have been written.
   */
  write(source: Uint8Array, start: number, end: number, position: number): Promise<void>;
  /** fdatasync: what was written, and the size needed to read it, is durable. */
  datasync(): Promise<void>;
  /** Cuts, or extends with zeros. */
  truncate(sizeBytes: number): Promise<void>;
  size(): Promise<number>;
  close(): Promise<void>;
}

export interface Disk {
  open(path: string, mode: OpenMode): Promise<DiskFile>;
  /** Names in a folder, sorted; empty when the folder is missing. */
  list(folder: string): Promise<string[]>;
  exists(path: string): Promise<boolean>;
  /** Creates the folder and its parents, mode 0700. */
  makeFolder(folder: string): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  /** Removes a file, or a folder with all that is in it; nothing happens when it is missing. */
  remove(path: string): Promise<void>;
  /** As `remove`, for a large file that nobody reads any more: its space comes back a little later, and disturbs no other write. */
  removeGently?(path: string): Promise<void>;
  /** fsync of a folder, so that created, renamed and removed names are durable. */
  syncFolder(folder: string): Promise<void>;
}

const durableFlag = process.platform === "linux" ? fs.constants.O_DSYNC : 0;

const removal = new GradualRemover();

/** The machine's file system. */
export const systemDisk: Disk = {
  async open(path, mode) {
    const durable = mode === "read-write-durable" || mode === "create-exclusive-durable";
    let flags = mode === "read" ? fs.constants.O_RDONLY : fs.constants.O_RDWR;
    if (mode.startsWith("create")) flags |= fs.constants.O_CREAT | fs.constants.O_EXCL;
    if (durable) flags |= durableFlag;
    const descriptor = await settle<number>((done) => fs.open(path, flags, 0o600, done));
    return new SystemFile(descriptor, durable && durableFlag === 0);
  },
  async list(folder) {
    try {
      return (await readdir(folder)).sort();
    } catch (error) {
      if (isMissing(error)) return [];
      throw error;
    }
  },
  async exists(path) {
    try {
      await stat(path);
      return true;
    } catch (error) {
      if (isMissing(error)) return false;
      throw error;
    }
  },
  async makeFolder(folder) {
    try {
      await mkdir(folder, { recursive: true, mode: 0o700 });
    } catch (error) {
      if (!isMissing(error)) throw error;
      // Node's recursive form says ENOENT for a disk that is read-only or full; only the plain one tells why.
      const parent = dirname(folder);
      if (parent !== folder) await systemDisk.makeFolder(parent);
      await mkdir(folder, { mode: 0o700 });
    }
  },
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
    if (process.platform === "win32") return; // folders can not be opened there
    // Only the sync waits for the disk; each trip to a thread costs a busy member a turn of its event loop.
    const descriptor = fs.openSync(folder, "r");
    try {
      await settleVoid((done) => fs.fsync(descriptor, done));
    } finally {
      fs.closeSync(descriptor);
    }
  },
};

/** On a raw descriptor with callbacks: a FileHandle adds about 10 µs to each operation. */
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

  write(source: Uint8Array, start: number, end: number, position: number): Promise<void> {
    return new Promise((resolve, reject) => {
      let from = start;
      const step = (error: Error | null, count: number): void => {
        if (error !== null) {
          reject(error);
          return;
        }
        from += count;
        if (from < end) this.#writeOnce(source, from, end, position + from - start, step);
        else if (!this.#syncsAfterWrite) resolve();
        else fs.fdatasync(this.#descriptor, (failure) => (failure ? reject(failure) : resolve()));
      };
      this.#writeOnce(source, from, end, position, step);
    });
  }

  #writeOnce(
    source: Uint8Array,
    from: number,
    end: number,
    position: number,
    done: (error: Error | null, count: number) => void,
  ): void {
    fs.write(this.#descriptor, source, from, end - from, position, done);
  }

  datasync(): Promise<void> {
    return settleVoid((done) => fs.fdatasync(this.#descriptor, done));
  }

  truncate(sizeBytes: number): Promise<void> {
    return settleVoid((done) => fs.ftruncate(this.#descriptor, sizeBytes, done));
  }

  async size(): Promise<number> {
    return (await settle<fs.Stats>((done) => fs.fstat(this.#descriptor, done))).size;
  }

  close(): Promise<void> {
    return settleVoid((done) => fs.close(this.#descriptor, done));
  }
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
    start((error, value) => (error === null ? resolve(value) : reject(error)));
  });
}

function settleVoid(
  start: (done: (error?: NodeJS.ErrnoException | null) => void) => void,
): Promise<void> {
  return new Promise((resolve, reject) => {
    start((error) => (error === null || error === undefined ? resolve() : reject(error)));
  });
}

function isMissing(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === "ENOENT";
}
