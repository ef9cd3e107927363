// Reads the last lines of an instance's log, including rotated files, and optionally follows new
// output across rotations. It uses one 64 KiB buffer, regardless of the log's size.

import { join } from "node:path";
import type { Disk, DiskFile } from "../../../../io/disk/disk.ts";
import type { Clock } from "../../../../io/time/clock.ts";
import { delay } from "../../../../io/time/delay.ts";
import { type LogListing, listLogs, logFileName, rotatedName, withFile } from "./log-files.ts";

export interface LogReaderOptions {
  /** Directory that contains the log files. */
  readonly folder: string;
  /** Number of lines to read from the end of the log. */
  readonly lines: number;
  /**
   * Position to start at, instead of the last `lines` lines. Usually the `position` of an earlier
   * reader.
   */
  readonly from?: number | undefined;
  /** Whether to keep reading new output until the signal aborts. */
  readonly follow: boolean;
  readonly signal?: AbortSignal;
}

/**
 * The part of the log that one file holds. `begin` and `end` are log positions (see log-files.ts).
 */
interface Part {
  readonly name: string;
  readonly begin: number;
  readonly end: number;
  /** File offset that corresponds to `begin`. */
  readonly skip: number;
}

const chunkBytes = 64 * 1024;
const lineFeed = 10;
const pollMs = 200;
/**
 * A rotation that is still unfinished after this many polls is assumed to have been interrupted by
 * a crash.
 */
const maxRotationPolls = 25;

export class LogReader implements AsyncIterable<Uint8Array> {
  readonly #options: LogReaderOptions;
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #buffer = Buffer.allocUnsafe(chunkBytes);
  /** The rotated file that was read last. It can be cached, because rotated files never change. */
  #rotatedPart: Part | undefined;
  #position = 0;

  constructor(
    options: LogReaderOptions,
    dependencies: { readonly disk: Disk; readonly clock: Clock },
  ) {
    this.#options = options;
    this.#disk = dependencies.disk;
    this.#clock = dependencies.clock;
  }

  /** Log position after the last chunk. */
  get position(): number {
    return this.#position;
  }

  /** Returns the position of the log's current end. */
  async findEnd(): Promise<number> {
    return (await this.findCurrentFile()).end;
  }

  /** Returns the positions between which the log has not been rotated yet. */
  async findCurrentFile(): Promise<Pick<Part, "begin" | "end">> {
    const logs = await this.#listWhenIdle();
    const part = await this.#currentPart(logs);
    return (await this.#isUnchanged(logs)) ? part : this.findCurrentFile();
  }

  /**
   * Yields chunks of up to 64 KiB, which may split lines. Each chunk is overwritten by the next.
   * Iteration stops where the log ended when reading began or, with `follow`, when the signal
   * aborts.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void> {
    const { follow, signal } = this.#options;
    let { start: at, end } = await this.#findStart();
    if (follow) end = Number.POSITIVE_INFINITY;
    while (signal?.aborted !== true && at < end) {
      const read = await this.#read(at, Math.min(end - at, chunkBytes));
      at = read.next;
      this.#position = at;
      if (read.count > 0) yield this.#buffer.subarray(0, read.count);
      else if (read.isEnd) {
        if (!follow) return;
        await this.#pause();
      }
    }
  }

  /** Reads one chunk at position `at`. `isEnd` is true if no more data is available yet. */
  async #read(
    at: number,
    length: number,
  ): Promise<{ count: number; next: number; isEnd: boolean }> {
    const rotated = this.#rotatedPart;
    if (rotated && at >= rotated.begin && at < rotated.end) {
      const count = await this.#readPart(rotated, at, length);
      if (count === 0) this.#rotatedPart = undefined; // The file has been removed.
      return { count, next: at + count, isEnd: false };
    }
    const logs = await this.#listWhenIdle();
    if (at < logs.begin) {
      // Skip data whose files have already been removed.
      let next = logs.begin;
      for await (const part of this.#rotatedParts(logs)) {
        this.#rotatedPart = part;
        next = Math.max(at, part.begin);
        if (part.begin <= at) break;
      }
      return { count: 0, next, isEnd: false };
    }
    const current = await this.#currentPart(logs);
    const count = await this.#readPart(current, at, length);
    // If the log was rotated during the read, retry with the file that now holds this position.
    if (!(await this.#isUnchanged(logs))) return { count: 0, next: at, isEnd: false };
    if (count > 0) return { count, next: at + count, isEnd: false };
    // If no rotated files are kept, a smaller size is the only sign that the log was truncated.
    return { count: 0, next: current.end < at ? current.begin : at, isEnd: true };
  }

  /** Waits until no rotation is in progress, and lists the log files. */
  async #listWhenIdle() {
    for (let polls = 0; ; polls++) {
      const logs = await listLogs(this.#disk, this.#options.folder);
      const isOver = this.#options.signal?.aborted === true || polls >= maxRotationPolls;
      if (!logs.isRotating || isOver) return logs;
      await this.#pause();
    }
  }

  /** Returns the positions at which reading starts and at which the log currently ends. */
  async #findStart(): Promise<{ start: number; end: number }> {
    const logs = await this.#listWhenIdle();
    const current = await this.#currentPart(logs);
    const { end } = current;
    const { lines, from } = this.#options;
    if (from !== undefined || lines === 0) return { start: from ?? end, end };
    const count = { wanted: lines, isEnd: true };
    let start = await this.#countBack(current, count);
    if (!(await this.#isUnchanged(logs))) return this.#findStart();
    if (count.wanted >= 0) {
      for await (const part of this.#rotatedParts(logs)) {
        start = await this.#countBack(part, count);
        if (count.wanted < 0) break;
      }
    }
    return { start, end };
  }

  /**
   * Scans a part backwards for the start of the wanted lines. If it is found, returns its position
   * and sets `count.wanted` to -1. Otherwise returns the part's start and reduces `count.wanted` by
   * the lines seen.
   */
  async #countBack(part: Part, count: { wanted: number; isEnd: boolean }): Promise<number> {
    for (let end = part.end; end > part.begin; ) {
      const from = Math.max(part.begin, end - chunkBytes);
      const bytes = await this.#readPart(part, from, end - from);
      // A trailing line feed does not start another line. A last line without one still counts.
      let at = bytes - 1;
      if (count.isEnd && bytes > 0 && this.#buffer[at] === lineFeed) at--;
      if (bytes > 0) count.isEnd = false;
      for (; at >= 0; at--) {
        if (this.#buffer[at] !== lineFeed || --count.wanted > 0) continue;
        count.wanted = -1;
        return from + at + 1;
      }
      end = from;
    }
    return part.begin;
  }

  async #isUnchanged({ begin, skip, isRotating }: LogListing): Promise<boolean> {
    const now = await listLogs(this.#disk, this.#options.folder);
    return now.begin === begin && now.skip === skip && now.isRotating === isRotating;
  }

  async #currentPart({ begin, skip }: LogListing): Promise<Part> {
    const size = (await this.#size(logFileName)) ?? 0;
    return { name: logFileName, begin, end: begin + Math.max(0, size - skip), skip };
  }

  /** Yields the rotated files, newest first. */
  async *#rotatedParts({ rotated, begin: end }: LogListing): AsyncGenerator<Part, void> {
    for (const number of rotated.toReversed()) {
      const name = rotatedName(number);
      const size = await this.#size(name);
      if (size === undefined) return; // This file was just removed, and so were all older ones.
      yield { name, begin: end - size, end, skip: 0 };
      end -= size;
    }
  }

  #size(name: string): Promise<number | undefined> {
    const path = join(this.#options.folder, name);
    return withFile(this.#disk, path, "read", (file) => file.size());
  }

  async #readPart({ name, begin, skip }: Part, at: number, length: number): Promise<number> {
    const path = join(this.#options.folder, name);
    const into = this.#buffer.subarray(0, length);
    const read = (file: DiskFile) => file.read(into, skip + at - begin);
    return (await withFile(this.#disk, path, "read", read)) ?? 0;
  }

  #pause(): Promise<void> {
    return delay(this.#clock, pollMs, this.#options.signal);
  }
}
