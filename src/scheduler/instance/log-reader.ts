// Reads an instance's log: its last lines, older files included, and then what is added, also while the files are
// rotated. Holds one buffer of 64 KiB, however long the log is.

import { join } from "node:path";
import type { Disk, DiskFile } from "../../io/disk/disk.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { type LogFolder, listLogs, logFileName, olderName, withFile } from "./log-files.ts";

export interface LogReaderOptions {
  /** The instance's. */
  readonly folder: string;
  /** So many of the last lines come first. */
  readonly lines: number;
  /** In their place: all that comes after the `position` of a reader before this one. */
  readonly from?: number | undefined;
  /** Goes on with what is added, until the signal aborts. */
  readonly follow: boolean;
  readonly signal?: AbortSignal;
}

/** Lines that are in one file. Where they begin and end is counted as in LogFolder.begin. */
interface Part {
  readonly name: string;
  readonly begin: number;
  readonly end: number;
  /** Where `begin` is in the file. */
  readonly skip: number;
}

const chunkBytes = 64 * 1024;
const LINE_FEED = 10;
const pollMs = 200;
/** A rotation takes less; after that it is taken for one whose agent was killed. */
const maxRotationPolls = 25;

export class LogReader implements AsyncIterable<Uint8Array> {
  readonly #options: LogReaderOptions;
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #buffer = Buffer.allocUnsafe(chunkBytes);
  /** The older file that was read last: it stays as it is. */
  #older: Part | undefined;
  #position = 0;

  constructor(
    options: LogReaderOptions,
    dependencies: { readonly disk: Disk; readonly clock: Clock },
  ) {
    this.#options = options;
    this.#disk = dependencies.disk;
    this.#clock = dependencies.clock;
  }

  /** Behind the last chunk, counted as in LogFolder.begin. */
  get position(): number {
    return this.#position;
  }

  /** The position behind all that is written by now. */
  async findEnd(): Promise<number> {
    const logs = await this.#settled();
    const { end } = await this.#currentPart(logs);
    return (await this.#isStill(logs)) ? end : this.findEnd();
  }

  /**
   * Chunks of at most 64 KiB, cut anywhere. Each is overwritten when the next is asked for. Ends at the end of the log
   * as it was at the beginning, or, when following, after the signal.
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

  /** One chunk from there on. `isEnd`: nothing more for now. */
  async #read(
    at: number,
    length: number,
  ): Promise<{ count: number; next: number; isEnd: boolean }> {
    const older = this.#older;
    if (older && at >= older.begin && at < older.end) {
      const count = await this.#readPart(older, at, length);
      if (count === 0) this.#older = undefined; // It is gone.
      return { count, next: at + count, isEnd: false };
    }
    const logs = await this.#settled();
    if (at < logs.begin) {
      // What is gone by now is left out.
      let next = logs.begin;
      for await (const part of this.#olderParts(logs)) {
        this.#older = part;
        next = Math.max(at, part.begin);
        if (part.begin <= at) break;
      }
      return { count: 0, next, isEnd: false };
    }
    const current = await this.#currentPart(logs);
    const count = await this.#readPart(current, at, length);
    // It may have been cut while it was read: again, then, from the file that has it now.
    if (!(await this.#isStill(logs))) return { count: 0, next: at, isEnd: false };
    if (count > 0) return { count, next: at + count, isEnd: false };
    // Where no older files are kept, only its size tells that it was cut.
    return { count: 0, next: current.end < at ? current.begin : at, isEnd: true };
  }

  /** The folder, when nothing is being moved in it. */
  async #settled() {
    for (let polls = 0; ; polls++) {
      const logs = await listLogs(this.#disk, this.#options.folder);
      const isOver = this.#options.signal?.aborted === true || polls >= maxRotationPolls;
      if (!logs.isRotating || isOver) return logs;
      await this.#pause();
    }
  }

  /** The end of the log, and where the last `lines` lines before that begin. */
  async #findStart(): Promise<{ start: number; end: number }> {
    const logs = await this.#settled();
    const current = await this.#currentPart(logs);
    const { end } = current;
    const { lines, from } = this.#options;
    if (from !== undefined || lines === 0) return { start: from ?? end, end };
    const count = { wanted: lines, isEnd: true };
    let start = await this.#countBack(current, count);
    if (!(await this.#isStill(logs))) return this.#findStart();
    if (count.wanted >= 0) {
      for await (const part of this.#olderParts(logs)) {
        start = await this.#countBack(part, count);
        if (count.wanted < 0) break;
      }
    }
    return { start, end };
  }

  /** Where the wanted lines begin: then `wanted` is -1. Or the part does, and `wanted` has fewer. */
  async #countBack(part: Part, count: { wanted: number; isEnd: boolean }): Promise<number> {
    for (let end = part.end; end > part.begin; ) {
      const from = Math.max(part.begin, end - chunkBytes);
      const bytes = await this.#readPart(part, from, end - from);
      // The line feed that ends the last line begins none. Without it the line counts as well.
      let at = bytes - 1;
      if (count.isEnd && bytes > 0 && this.#buffer[at] === LINE_FEED) at--;
      if (bytes > 0) count.isEnd = false;
      for (; at >= 0; at--) {
        if (this.#buffer[at] !== LINE_FEED || --count.wanted > 0) continue;
        count.wanted = -1;
        return from + at + 1;
      }
      end = from;
    }
    return part.begin;
  }

  async #isStill({ begin, skip, isRotating }: LogFolder): Promise<boolean> {
    const now = await listLogs(this.#disk, this.#options.folder);
    return now.begin === begin && now.skip === skip && now.isRotating === isRotating;
  }

  async #currentPart({ begin, skip }: LogFolder): Promise<Part> {
    const size = (await this.#size(logFileName)) ?? 0;
    return { name: logFileName, begin, end: begin + Math.max(0, size - skip), skip };
  }

  /** From the newest on. */
  async *#olderParts({ older, begin: end }: LogFolder): AsyncGenerator<Part, void> {
    for (const number of older.toReversed()) {
      const name = olderName(number);
      const size = await this.#size(name);
      if (size === undefined) return; // Removed just now, as those before it.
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
