// The time index of a log, which gives each line a timestamp.
//
// Processes append directly to the log, so that they keep logging while no agent runs. Nothing can
// therefore add a timestamp to their lines. Instead, the agent appends a mark to the file `times`
// whenever the log has grown. A mark is a log position and the log's modification time, and says
// that all earlier bytes had been written by then. A line has the time of the first mark at or
// after its end, so its timestamp can be late, but never early.
//
// A mark is two little-endian doubles. Positions increase and times never decrease, so both can be
// found by binary search. The index is not synced. If it is lost, lines only get later timestamps.

import { join } from "node:path";
import type { Disk, DiskFile } from "../../../../io/disk/disk.ts";
import { logFileName, withFile } from "./log-files.ts";

export interface Mark {
  readonly position: number;
  /** Milliseconds since the Unix epoch. */
  readonly at: number;
}

const timesFileName = "times";
const markBytes = 16;
/** An index of this many marks (2 MiB) is reduced to at most half. */
const defaultMaxMarks = 131_072;
const marksPerRead = 1_024;

export class LogTimes {
  readonly #folder: string;
  readonly #path: string;
  readonly #disk: Disk;
  readonly #maxMarks: number;

  constructor(folder: string, disk: Disk, maxMarks = defaultMaxMarks) {
    this.#folder = folder;
    this.#path = join(folder, timesFileName);
    this.#disk = disk;
    this.#maxMarks = maxMarks;
  }

  /**
   * Records that the log ends at `end`. `begin` is the position at which its current file begins.
   * Calls must not overlap.
   */
  async record({ begin, end }: { readonly begin: number; readonly end: number }): Promise<void> {
    const append = async (file: DiskFile): Promise<number> => {
      let count = await countOf(file);
      let [last] = await readMarks(file, count - 1, 1);
      if (last && last.position > end) {
        // The log was truncated, so its new lines reuse positions.
        count = await search(file, ({ position }) => position > begin);
        await file.truncate(count * markBytes);
        [last] = await readMarks(file, count - 1, 1);
      }
      if (end <= (last?.position ?? 0)) return count;
      const at = Math.max(await this.#modifiedAt(), last?.at ?? 0);
      await file.write(encode([{ position: end, at }]), 0, markBytes, count * markBytes);
      return count + 1;
    };
    let count = await withFile(this.#disk, this.#path, "read-write", append);
    if (count === undefined && end > 0) {
      count = await withFile(this.#disk, this.#path, "create-exclusive", append);
    }
    if (count !== undefined && count >= this.#maxMarks) await this.#thin();
  }

  /** Returns a position before which all bytes were written earlier than `time`. */
  async positionAt(time: number): Promise<number | undefined> {
    return withFile(this.#disk, this.#path, "read", async (file) => {
      const index = await search(file, ({ at }) => at >= time);
      return (await readMarks(file, index - 1, 1))[0]?.position;
    });
  }

  /** Returns the marks that divide the bytes from `from` to `to`. The last one is at `to`. */
  async marksBetween(from: number, to: number): Promise<Mark[]> {
    const marks: Mark[] = [];
    await withFile(this.#disk, this.#path, "read", async (file) => {
      const first = await search(file, ({ position }) => position > from);
      for (let index = first; ; index += marksPerRead) {
        const read = await readMarks(file, index, marksPerRead);
        for (const { position, at } of read) {
          // Skip the zeros that a crash can leave in the file.
          if (!(position > (marks.at(-1)?.position ?? from))) continue;
          marks.push({ position: Math.min(position, to), at });
          if (position >= to) return;
        }
        if (read.length < marksPerRead) return;
      }
    });
    if (marks.at(-1)?.position === to) return marks;
    return [...marks, { position: to, at: await this.#modifiedAt() }];
  }

  async #modifiedAt(): Promise<number> {
    const at = await this.#disk.modifiedAt?.(join(this.#folder, logFileName));
    return Math.ceil(at ?? 0);
  }

  /**
   * Merges old marks that are close in time. The newest quarter is kept as it is, and so is the
   * last mark before each long pause.
   */
  async #thin(): Promise<void> {
    const all = await withFile(this.#disk, this.#path, "read", (file) =>
      readMarks(file, 0, this.#maxMarks + 1),
    );
    const quarter = Math.floor(this.#maxMarks / 4);
    let old = all?.slice(0, -quarter) ?? [];
    for (let stepMs = 64; old.length > quarter && stepMs < Number.MAX_SAFE_INTEGER; stepMs *= 2) {
      const stepOf = (mark: Mark | undefined) => Math.floor((mark?.at ?? -1) / stepMs);
      old = old.filter((mark, index, marks) => stepOf(mark) !== stepOf(marks[index + 1]));
    }
    const bytes = encode([...old.slice(-quarter), ...(all?.slice(-quarter) ?? [])]);
    const temporary = `${this.#path}.part`;
    await this.#disk.remove(temporary);
    await withFile(this.#disk, temporary, "create-exclusive", (file) =>
      file.write(bytes, 0, bytes.length, 0),
    );
    await this.#disk.rename(temporary, this.#path);
  }
}

/** An incomplete last mark is not counted, so the next one overwrites it. */
async function countOf(file: DiskFile): Promise<number> {
  return Math.floor((await file.size()) / markBytes);
}

/** Returns the index of the first mark that `isReached` selects, or the number of marks. */
async function search(file: DiskFile, isReached: (mark: Mark) => boolean): Promise<number> {
  let [low, high] = [0, await countOf(file)];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const [mark] = await readMarks(file, middle, 1);
    if (!mark || isReached(mark)) high = middle;
    else low = middle + 1;
  }
  return low;
}

async function readMarks(file: DiskFile, first: number, count: number): Promise<Mark[]> {
  if (first < 0) return [];
  const bytes = Buffer.allocUnsafe(count * markBytes);
  const length = Math.floor((await file.read(bytes, first * markBytes)) / markBytes);
  return Array.from({ length }, (_, index) => ({
    position: bytes.readDoubleLE(index * markBytes),
    at: bytes.readDoubleLE(index * markBytes + 8),
  }));
}

function encode(marks: readonly Mark[]): Buffer {
  const bytes = Buffer.allocUnsafe(marks.length * markBytes);
  for (const [index, { position, at }] of marks.entries()) {
    bytes.writeDoubleLE(position, index * markBytes);
    bytes.writeDoubleLE(at, index * markBytes + 8);
  }
  return bytes;
}
