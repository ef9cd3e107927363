// Loads parts of files into the kernel's page cache on libuv's thread pool, and remembers which
// pages it has loaded. The bytes themselves are discarded.
//
// A load costs far more CPU time than its bytes do. Once a few pages of a 128 KiB window have been
// needed, the next load therefore takes the whole window. A database that fits in memory is warm
// after a few loads per window, and sparse reads of a larger one load only their own blocks.

import type { DiskFile } from "../../../../io/disk/disk.ts";

export interface LoadableFile {
  /** A number that no other file of the database has. Files that are opened later have higher ones. */
  readonly id: number;
  readonly handle: DiskFile;
  readonly isClosed: boolean;
}

interface Load {
  readonly file: LoadableFile;
  readonly position: number;
  readonly length: number;
  readonly done: Promise<void>;
  readonly resolve: () => void;
}

const pageBytes = 4096;
/** A window has one page for each bit of an integer. */
const windowPages = 32;
const windowBytes = windowPages * pageBytes;
/** All windows are forgotten when there are this many, which cover 8 GiB. */
const maxWindows = 65_536;
const maxQueuedLoads = 16_384;
/**
 * The WAL shares the pool's queue and its threads, of which an embedded member has four. Two loads never make it wait, and more are
 * started only if they should finish within `maxPoolDelayMs` and `maxRunningBytes`. Starting more
 * matters on a busy member, which sees finished loads only once per turn of the event loop.
 */
const minRunningLoads = 2;
const maxRunningLoads = 16;
const maxPoolDelayMs = 2;
const maxRunningBytes = 512 * 1024;
const bufferBytes = 256 * 1024;

export class PageLoader {
  /** Number of loads that have finished. */
  finished = 0;
  /** For each window, a bitmap of the pages that have been loaded. */
  readonly #windows = new Map<number, number>();
  /** The queued and running loads, by their first page. */
  readonly #loads = new Map<number, Load>();
  readonly #queue: Load[] = [];
  readonly #urgentQueue: Load[] = [];
  readonly #running = new Set<Load>();
  #runningBytes = 0;
  /** The expected time for which one small read waits for the disk. */
  diskReadMs = 1;
  /** All loads read into this buffer, even concurrently. */
  #buffer: Buffer | undefined;

  /** Returns whether the range has been loaded since the last call to `forget`. */
  has(file: LoadableFile, position: number, length: number): boolean {
    const last = pageOf(file, position + length - 1);
    for (let page = pageOf(file, position); page <= last; page++)
      if ((this.#bitmapOf(page) & bitOf(page)) === 0) return false;
    return true;
  }

  /** The estimate rises more slowly than it falls, because a busy CPU makes some reads look slow. */
  noteDiskRead(ms: number): void {
    this.diskReadMs = Math.min(this.diskReadMs * 1.25, Math.max(this.diskReadMs / 2, ms));
  }

  forget(): void {
    this.#windows.clear();
  }

  /**
   * Queues a load of the range, or joins one that starts at the same page. The promise never
   * rejects. Returns undefined if the file is closed or the queue is full.
   */
  load(
    file: LoadableFile,
    from: number,
    bytes: number,
    isUrgent: boolean,
  ): Promise<void> | undefined {
    const isDense = hasThreeBits(this.#bitmapOf(pageOf(file, from)));
    const position = isDense ? from - (from % windowBytes) : from;
    const length = Math.max(from + bytes - position, isDense ? windowBytes : 0);
    const known = this.#loads.get(pageOf(file, position));
    if (known) return known.done;
    if (file.isClosed || this.#loads.size >= maxQueuedLoads) return undefined;
    let resolve = (): void => {};
    const done = new Promise<void>((resolveDone) => {
      resolve = resolveDone;
    });
    const load = { file, position, length, done, resolve };
    this.#loads.set(pageOf(file, position), load);
    (isUrgent ? this.#urgentQueue : this.#queue).push(load);
    this.#startLoads();
    return done;
  }

  /** Resolves when the thread pool no longer reads a file, which must be marked as closed. */
  async whenUnused(file: LoadableFile): Promise<void> {
    for (const load of [...this.#running]) if (load.file === file) await load.done;
  }

  #startLoads(): void {
    const maxLoads = Math.min(maxRunningLoads, maxPoolDelayMs / this.diskReadMs);
    while (
      this.#running.size < minRunningLoads ||
      (this.#running.size + 1 <= maxLoads && this.#runningBytes < maxRunningBytes)
    ) {
      const load = this.#urgentQueue.shift() ?? this.#queue.shift();
      if (!load) return;
      this.#running.add(load);
      this.#runningBytes += load.length;
      void this.#read(load).then(() => this.#finish(load));
    }
  }

  async #read({ file, position, length }: Load): Promise<void> {
    this.#buffer ??= Buffer.allocUnsafeSlow(bufferBytes);
    try {
      for (let at = 0; at < length && !file.isClosed; at += bufferBytes)
        await file.handle.read(this.#buffer.subarray(0, length - at), position + at);
    } catch {
      // The synchronous read of the same block reports the error.
    }
  }

  #finish(load: Load): void {
    const { file, position, length } = load;
    if (this.#windows.size >= maxWindows) this.forget();
    const first = pageOf(file, position);
    for (let page = pageOf(file, position + length - 1); page >= first; page--)
      this.#windows.set(Math.floor(page / windowPages), this.#bitmapOf(page) | bitOf(page));
    this.#loads.delete(first);
    this.#running.delete(load);
    this.#runningBytes -= length;
    this.finished++;
    load.resolve();
    this.#startLoads();
  }

  #bitmapOf(page: number): number {
    return this.#windows.get(Math.floor(page / windowPages)) ?? 0;
  }
}

/** Numbers the pages of all files. A file is smaller than 4 GiB. */
function pageOf(file: LoadableFile, position: number): number {
  return file.id * (2 ** 32 / pageBytes) + Math.floor(position / pageBytes);
}

function bitOf(page: number): number {
  return 1 << (page % windowPages);
}

function hasThreeBits(bitmap: number): boolean {
  const withoutLowest = bitmap & (bitmap - 1);
  return (withoutLowest & (withoutLowest - 1)) !== 0;
}
