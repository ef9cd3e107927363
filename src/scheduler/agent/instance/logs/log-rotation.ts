// Keeps an instance's log within its size limit.
//
// The processes hold `log` open for appending, so renaming it would not redirect their output. A
// pipe would interleave the lines of concurrent writers, and would block them while no agent reads.
// Rotation therefore copies lines into numbered files, and then has the kernel remove them from the
// start of `log` (see collapse-range.ts). Concurrent writes are preserved. The kernel removes whole
// blocks only, so the rest of the copied lines is overwritten with blanks.
//
// If the file system does not support that, the log is copied to its end and truncated. Output that
// is written between the last read and the truncation, a window of some tens of microseconds, is
// then lost.

import { createHash } from "node:crypto";
import { join } from "node:path";
import type { Disk, DiskFile } from "../../../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../../../io/disk/text-file.ts";
import { withFile as withRequiredFile } from "../../../../io/disk/with-file.ts";
import type { WorkerSpec } from "../../../shared/model/worker-spec.ts";
import { blockBytes, type CollapseRange, canCollapseRange } from "./collapse-range.ts";
import { recoverLogPart } from "./compat/recover-log-part.ts";
import {
  cutFileName,
  isSkipName,
  type LogListing,
  listLogs,
  logFileName,
  rotatedName,
  skipName,
  withFile,
} from "./log-files.ts";

const copyBufferBytes = 256 * 1024;
const lookBackBytes = 64 * 1024;
const lineFeed = 10;
/** Suffix of a rotated file that is incomplete, or whose lines are still in `log` too. */
const newSuffix = ".new";

interface Segment {
  readonly number: number;
  readonly from: number;
  readonly to: number;
}

/**
 * The contents of `log.cut`. It describes the pending change to `log`, for recovery after a crash.
 */
interface Cut {
  /** Number of bytes to remove from the start of `log`. */
  readonly bytes: number;
  /** Number of bytes to blank out after the removal. */
  readonly skip: number;
  /** Log position of the last copied file or, if nothing was copied, of the remainder of `log`. */
  readonly lastBegin: number;
  /**
   * Hash of the first block of `log` before the change. Recovery uses it to detect whether the
   * change happened.
   */
  readonly begin: string;
}

export class LogRotation {
  readonly #folder: string;
  readonly #rules: WorkerSpec["logs"];
  readonly #disk: Disk;
  readonly #collapseRange: CollapseRange;
  #canCollapse: boolean | undefined;
  #isRecovered = false;
  #discardedBytes = 0;

  constructor(
    options: { readonly folder: string; readonly rules: WorkerSpec["logs"] },
    dependencies: { readonly disk: Disk; readonly collapseRange: CollapseRange },
  ) {
    this.#folder = options.folder;
    this.#rules = options.rules;
    this.#disk = dependencies.disk;
    this.#collapseRange = dependencies.collapseRange;
  }

  /**
   * Rotates the log if it exceeds its limit, and returns its new size. If the disk is too full for
   * the copies, old files are deleted first, and then lines are discarded.
   */
  async rotate(): Promise<number> {
    const left = await withFile(this.#disk, this.#path(logFileName), "read-write", async (log) => {
      if (!this.#isRecovered) await this.#recover(log);
      // Set again at the end, so that the next call recovers from a failure in between.
      this.#isRecovered = false;
      const { skip, begin } = await listLogs(this.#disk, this.#folder);
      const size = await log.size();
      // The program has truncated its log, and may have written more since. Keep the positions of
      // that new output stable for readers.
      if (size < skip) await this.#writeSkip({ skip: 0, begin });
      else if (!(await isBlank(log, skip))) await this.#writeSkip({ skip: 0, begin: begin - skip });
      else if (size - skip > this.#rules.maxBytes) await this.#rotateOnce(log, size);
      this.#isRecovered = true;
      return log.size();
    });
    return left ?? 0;
  }

  /** Returns the number of bytes that were discarded for lack of space since the last call. */
  takeDiscardedBytes(): number {
    const bytes = this.#discardedBytes;
    this.#discardedBytes = 0;
    return bytes;
  }

  async #rotateOnce(log: DiskFile, size: number): Promise<void> {
    const { files } = this.#rules;
    const { rotated, next, skip, begin } = await listLogs(this.#disk, this.#folder);
    if (files === 0) {
      await log.truncate(0);
      // Remove the files that remain from a time when `logs.files` was not 0.
      for (const number of rotated) await this.#remove(rotatedName(number));
      return this.#writeSkip({ skip: 0, begin });
    }
    this.#canCollapse ??= await canCollapseRange(this.#folder, {
      disk: this.#disk,
      collapseRange: this.#collapseRange,
    });
    const segments = await this.#split(log, { from: skip, size, number: next });
    const end = segments.at(-1)?.to ?? skip;
    // Do not copy segments that the file limit would delete immediately.
    let wanted = segments.slice(-files);
    const wantedBytes = bytesOf(wanted);
    const kept = [...rotated];
    while (kept.length > files - wanted.length) await this.#remove(rotatedName(kept.shift() ?? 0));
    while (wanted.length > 0 && !(await this.#copy(log, wanted))) {
      if (kept.length > 0) await this.#remove(rotatedName(kept.shift() ?? 0));
      else wanted.shift();
    }
    // Segments that did not fit on the disk are removed from `log` too, and are lost.
    const bytes = this.#canCollapse ? end - (end % blockBytes) : end;
    const lastBegin = begin + (wanted.at(-1)?.from ?? end) - skip;
    const cut: Cut = { bytes, skip: end - bytes, lastBegin, begin: await hashFirstBlock(log) };
    while (!(await this.#writeIntent(cut))) {
      if (kept.length > 0) {
        await this.#remove(rotatedName(kept.shift() ?? 0));
        continue;
      }
      // There is no space for `log.cut`. Drop the copies, so that a crash cannot leave anything to
      // recover.
      await this.#removeNew();
      wanted = [];
      break;
    }
    if (!this.#canCollapse) await this.#truncate(log, wanted.at(-1));
    else if (bytes > 0 && !(await this.#collapseRange(this.#path(logFileName), bytes))) {
      this.#canCollapse = false; // Fall back to truncation next time.
      return this.#abort();
    }
    await this.#finish(log, cut);
    this.#discardedBytes += wantedBytes - bytesOf(wanted);
  }

  async #writeIntent(cut: Cut): Promise<boolean> {
    try {
      await writeTextFile(this.#disk, this.#path(cutFileName), JSON.stringify(cut));
      return true;
    } catch {
      await this.#remove(`${cutFileName}.part`);
      return false;
    }
  }

  /**
   * Splits the log at line ends into segments of up to `maxBytes`. The remainder stays in `log`, or
   * joins the last segment if the log will be truncated.
   */
  async #split(
    log: DiskFile,
    { from, size, number }: { from: number; size: number; number: number },
  ): Promise<Segment[]> {
    const { maxBytes } = this.#rules;
    const segments: Segment[] = [];
    for (let at = from; size - at > maxBytes; ) {
      const isLast = this.#canCollapse !== true && size - at <= 2 * maxBytes;
      const to = isLast ? size : await lineEnd(log, at, at + maxBytes);
      segments.push({ number: number + segments.length, from: at, to });
      at = to;
    }
    return segments;
  }

  /**
   * Copies the segments into new files. If that fails, removes the partial copies and returns
   * false.
   */
  async #copy(log: DiskFile, segments: readonly Segment[]): Promise<boolean> {
    try {
      for (const segment of segments) {
        const path = this.#path(rotatedName(segment.number) + newSuffix);
        await this.#disk.remove(path);
        await withRequiredFile(this.#disk, path, "create-exclusive", (copy) =>
          copyBytes(log, copy, segment),
        );
      }
      return true;
    } catch {
      await this.#removeNew();
      return false;
    }
  }

  /** Appends any new output to the last copy, and then truncates the log. */
  async #truncate(log: DiskFile, last: Segment | undefined): Promise<void> {
    if (last === undefined) return log.truncate(0);
    const path = this.#path(rotatedName(last.number) + newSuffix);
    await withRequiredFile(this.#disk, path, "read-write", async (copy) => {
      await copyBytes(log, copy, { ...last, to: Number.POSITIVE_INFINITY }, last.to);
      await log.truncate(0);
    });
  }

  /**
   * Completes a rotation after the lines have been removed from `log`, by publishing the copies and
   * the new marker.
   */
  async #finish(log: DiskFile, { skip, lastBegin }: Cut): Promise<void> {
    if (skip > 0) await log.write(Buffer.from("\n".padStart(skip)), 0, skip, 0);
    const copies = (await this.#disk.list(this.#folder))
      .filter((name) => name.endsWith(newSuffix))
      .map((name) => Number(name.slice(`${logFileName}.`.length, -newSuffix.length)))
      .sort((a, b) => a - b);
    const last = this.#path(rotatedName(copies.at(-1) ?? 0) + newSuffix);
    const lastBytes = await withFile(this.#disk, last, "read", (copy) => copy.size());
    const { begin } = await listLogs(this.#disk, this.#folder);
    // During recovery, the new marker may already exist.
    await this.#writeSkip({ skip, begin: Math.max(begin, lastBegin + (lastBytes ?? 0)) });
    for (const number of copies) {
      const path = this.#path(rotatedName(number));
      await this.#disk.rename(path + newSuffix, path);
    }
    await this.#remove(cutFileName);
  }

  async #writeSkip(to: Pick<LogListing, "skip" | "begin">): Promise<void> {
    const name = skipName(to);
    await writeTextFile(this.#disk, this.#path(name), "");
    for (const other of await this.#disk.list(this.#folder)) {
      if (isSkipName(other) && other !== name) await this.#remove(other);
    }
  }

  /** Aborts a rotation that has not modified `log` yet. */
  async #abort(): Promise<void> {
    await this.#removeNew();
    await this.#remove(cutFileName);
  }

  /** Completes or aborts a rotation that was interrupted by a crash or an error. */
  async #recover(log: DiskFile): Promise<void> {
    const text = await readTextFile(this.#disk, this.#path(cutFileName));
    const size = await log.size();
    if (text !== undefined) {
      const cut = parseCut(text);
      const isAsItWas = size >= cut.bytes && (await hashFirstBlock(log)) === cut.begin;
      await (isAsItWas ? this.#abort() : this.#finish(log, cut));
    } else await this.#removeNew();
    await recoverLogPart(this.#disk, this.#folder, size);
  }

  async #removeNew(): Promise<void> {
    for (const name of await this.#disk.list(this.#folder)) {
      if (name.startsWith(logFileName) && name.endsWith(newSuffix)) await this.#remove(name);
    }
  }

  #remove(name: string): Promise<void> {
    return this.#disk.remove(this.#path(name));
  }

  #path(name: string): string {
    return join(this.#folder, name);
  }
}

function bytesOf(segments: readonly Segment[]): number {
  return segments.reduce((sum, { from, to }) => sum + to - from, 0);
}

/**
 * Returns the offset after the last line feed between `from` and `to`, or `to` if there is none.
 */
async function lineEnd(log: DiskFile, from: number, to: number): Promise<number> {
  const buffer = Buffer.allocUnsafe(lookBackBytes);
  for (let end = to; end > from; ) {
    const start = Math.max(from, end - lookBackBytes);
    const count = await log.read(buffer.subarray(0, end - start), start);
    const at = buffer.subarray(0, count).lastIndexOf(lineFeed);
    if (at >= 0) return start + at + 1;
    end = start;
  }
  return to;
}

/** Copies a segment starting at offset `at`, and stops early at the end of the log. */
async function copyBytes(log: DiskFile, copy: DiskFile, segment: Segment, at = segment.from) {
  const buffer = Buffer.allocUnsafe(copyBufferBytes);
  for (let next = at; next < segment.to; ) {
    const count = await log.read(
      buffer.subarray(0, Math.min(copyBufferBytes, segment.to - next)),
      next,
    );
    if (count === 0) return;
    await copy.write(buffer, 0, count, next - segment.from);
    next += count;
  }
}

async function isBlank(log: DiskFile, bytes: number): Promise<boolean> {
  const buffer = Buffer.alloc(bytes);
  return (await log.read(buffer, 0)) === bytes && buffer.toString("latin1").trim() === "";
}

async function hashFirstBlock(log: DiskFile): Promise<string> {
  const buffer = Buffer.alloc(blockBytes);
  const count = await log.read(buffer, 0);
  return createHash("sha256").update(buffer.subarray(0, count)).digest("hex");
}

function parseCut(text: string): Cut {
  try {
    const { bytes, skip, lastBegin, begin } = JSON.parse(text);
    return {
      bytes: Number(bytes),
      skip: Number(skip),
      lastBegin: Number(lastBegin),
      begin: String(begin),
    };
  } catch {
    return { bytes: 0, skip: 0, lastBegin: 0, begin: "" };
  }
}
