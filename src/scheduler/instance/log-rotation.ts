// Keeps an instance's log within its bounds. The processes hold `log` open for appending: it can not be given another
// name, and a pipe in its place would tear the lines of several writers, and stop them when nobody reads. So lines are
// copied into older files, and then the kernel takes them away from the front of `log` (see cut-front.ts): what is
// written meanwhile stays where it is. It cuts at whole blocks, and what is left of the lines before is made blank.
//
// Where that can not be done the log is copied to its end and emptied. What is written between the last read and that
// (some ten microseconds) is lost there.

import { createHash } from "node:crypto";
import { join } from "node:path";
import type { Disk, DiskFile } from "../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../io/disk/text-file.ts";
import type { WorkerSpec } from "../model/worker-spec.ts";
import { blockBytes, type CutFront, canCutFront } from "./cut-front.ts";
import {
  cutFileName,
  isSkipName,
  type LogFolder,
  listLogs,
  logFileName,
  olderName,
  partFileName,
  skipName,
  withFile,
} from "./log-files.ts";

const COPY_BYTES = 256 * 1024;
const lookBackBytes = 64 * 1024;
const LINE_FEED = 10;
/** Of an older file that is not complete, or whose lines are still in `log` as well. */
const NEW = ".new";

interface Piece {
  readonly number: number;
  readonly from: number;
  readonly to: number;
}

/** In `log.cut`: what is about to happen to `log`, for whoever comes after a crash. */
interface Cut {
  /** Gone from its front. */
  readonly bytes: number;
  /** Blank after that. */
  readonly skip: number;
  /** Where the last copy begins in all that was ever written; without one, what is left of `log`. */
  readonly lastBegin: number;
  /** What it begins with as long as nothing has happened. */
  readonly begin: string;
}

export class LogRotation {
  readonly #folder: string;
  readonly #rules: WorkerSpec["logs"];
  readonly #disk: Disk;
  readonly #cutFront: CutFront;
  #canCut: boolean | undefined;
  #isMended = false;
  #givenUpBytes = 0;

  constructor(
    options: { readonly folder: string; readonly rules: WorkerSpec["logs"] },
    dependencies: { readonly disk: Disk; readonly cutFront: CutFront },
  ) {
    this.#folder = options.folder;
    this.#rules = options.rules;
    this.#disk = dependencies.disk;
    this.#cutFront = dependencies.cutFront;
  }

  /**
   * Moves lines away while the log is over its size; resolves to the size that it has then. Without space for copies
   * older files make room, and if that is not enough, lines are given up: a full disk gets no fuller by it.
   */
  async rotate(): Promise<number> {
    const left = await withFile(this.#disk, this.#path(logFileName), "read-write", async (log) => {
      if (!this.#isMended) await this.#mend(log);
      // True again at the end: what fails in the middle is mended the next time.
      this.#isMended = false;
      const { skip, begin } = await listLogs(this.#disk, this.#folder);
      const size = await log.size();
      // Its program has emptied it, and may have gone on. Who has read what came then finds the place again.
      if (size < skip) await this.#writeSkip({ skip: 0, begin });
      else if (!(await isBlank(log, skip))) await this.#writeSkip({ skip: 0, begin: begin - skip });
      else if (size - skip > this.#rules.maxBytes) await this.#moveAway(log, size);
      this.#isMended = true;
      return log.size();
    });
    return left ?? 0;
  }

  /** How many bytes had no room since this was asked last, and are lost. */
  takeGivenUp(): number {
    const bytes = this.#givenUpBytes;
    this.#givenUpBytes = 0;
    return bytes;
  }

  async #moveAway(log: DiskFile, size: number): Promise<void> {
    const { files } = this.#rules;
    const { older, next, skip, begin } = await listLogs(this.#disk, this.#folder);
    if (files === 0) {
      await log.truncate(0);
      // Of a time when some were kept.
      for (const number of older) await this.#remove(olderName(number));
      return this.#writeSkip({ skip: 0, begin });
    }
    this.#canCut ??= await canCutFront(this.#folder, {
      disk: this.#disk,
      cutFront: this.#cutFront,
    });
    const pieces = await this.#divide(log, { from: skip, size, number: next });
    const end = pieces.at(-1)?.to ?? skip;
    // Those that would have to go at once are not copied.
    let wanted = pieces.slice(-files);
    const wantedBytes = bytesOf(wanted);
    const kept = [...older];
    while (kept.length > files - wanted.length) await this.#remove(olderName(kept.shift() ?? 0));
    while (wanted.length > 0 && !(await this.#copy(log, wanted))) {
      if (kept.length > 0) await this.#remove(olderName(kept.shift() ?? 0));
      else wanted.shift();
    }
    // What did not fit goes with the rest, and is in no file.
    const bytes = this.#canCut ? end - (end % blockBytes) : end;
    const lastBegin = begin + (wanted.at(-1)?.from ?? end) - skip;
    const cut: Cut = { bytes, skip: end - bytes, lastBegin, begin: await beginOf(log) };
    while (!(await this.#announce(cut))) {
      if (kept.length > 0) {
        await this.#remove(olderName(kept.shift() ?? 0));
        continue;
      }
      // Without copies there is nothing that a crash could leave half done.
      await this.#removeNew();
      wanted = [];
      break;
    }
    if (!this.#canCut) await this.#empty(log, wanted.at(-1));
    else if (bytes > 0 && !(await this.#cutFront(this.#path(logFileName), bytes))) {
      this.#canCut = false; // The next time it is emptied.
      return this.#giveUp();
    }
    await this.#finish(log, cut);
    this.#givenUpBytes += wantedBytes - bytesOf(wanted);
  }

  async #announce(cut: Cut): Promise<boolean> {
    try {
      await writeTextFile(this.#disk, this.#path(cutFileName), JSON.stringify(cut));
      return true;
    } catch {
      await this.#remove(`${cutFileName}.part`);
      return false;
    }
  }

  /** Into pieces of their size, each up to the end of a line; the rest stays. What can not stay goes with the last. */
  async #divide(
    log: DiskFile,
    { from, size, number }: { from: number; size: number; number: number },
  ): Promise<Piece[]> {
    const { maxBytes } = this.#rules;
    const pieces: Piece[] = [];
    for (let at = from; size - at > maxBytes; ) {
      const isLast = this.#canCut !== true && size - at <= 2 * maxBytes;
      const to = isLast ? size : await lineEnd(log, at, at + maxBytes);
      pieces.push({ number: number + pieces.length, from: at, to });
      at = to;
    }
    return pieces;
  }

  /** False: they did not fit, and nothing is left of them. */
  async #copy(log: DiskFile, pieces: readonly Piece[]): Promise<boolean> {
    try {
      for (const piece of pieces) {
        const path = this.#path(olderName(piece.number) + NEW);
        await this.#disk.remove(path);
        const copy = await this.#disk.open(path, "create-exclusive");
        try {
          await copyBytes(log, copy, piece);
        } finally {
          await copy.close();
        }
      }
      return true;
    } catch {
      await this.#removeNew();
      return false;
    }
  }

  /** What has been written since the last piece was copied goes with it. */
  async #empty(log: DiskFile, last: Piece | undefined): Promise<void> {
    if (last === undefined) return log.truncate(0);
    const copy = await this.#disk.open(this.#path(olderName(last.number) + NEW), "read-write");
    try {
      await copyBytes(log, copy, { ...last, to: Number.POSITIVE_INFINITY }, last.to);
      await log.truncate(0);
    } finally {
      await copy.close();
    }
  }

  /** The lines are gone from the front of `log`: the older files have them. */
  async #finish(log: DiskFile, { skip, lastBegin }: Cut): Promise<void> {
    if (skip > 0) await log.write(Buffer.from("\n".padStart(skip)), 0, skip, 0);
    const copies = (await this.#disk.list(this.#folder))
      .filter((name) => name.endsWith(NEW))
      .map((name) => Number(name.slice(`${logFileName}.`.length, -NEW.length)))
      .sort((a, b) => a - b);
    const last = this.#path(olderName(copies.at(-1) ?? 0) + NEW);
    const lastBytes = await withFile(this.#disk, last, "read", (copy) => copy.size());
    const { begin } = await listLogs(this.#disk, this.#folder);
    // It is there already when this was begun before.
    await this.#writeSkip({ skip, begin: Math.max(begin, lastBegin + (lastBytes ?? 0)) });
    for (const number of copies) {
      const path = this.#path(olderName(number));
      await this.#disk.rename(path + NEW, path);
    }
    await this.#remove(cutFileName);
  }

  async #writeSkip(to: Pick<LogFolder, "skip" | "begin">): Promise<void> {
    const name = skipName(to);
    await writeTextFile(this.#disk, this.#path(name), "");
    for (const other of await this.#disk.list(this.#folder)) {
      if (isSkipName(other) && other !== name) await this.#remove(other);
    }
  }

  /** Nothing has happened to `log`, and it stays so for now. */
  async #giveUp(): Promise<void> {
    await this.#removeNew();
    await this.#remove(cutFileName);
  }

  /** Ends what an agent has begun that was killed in the middle. */
  async #mend(log: DiskFile): Promise<void> {
    const text = await readTextFile(this.#disk, this.#path(cutFileName));
    const size = await log.size();
    if (text !== undefined) {
      const cut = parseCut(text);
      const isAsItWas = size >= cut.bytes && (await beginOf(log)) === cut.begin;
      await (isAsItWas ? this.#giveUp() : this.#finish(log, cut));
    } else await this.#removeNew();
    // Of an earlier version: the copy has the lines if the log has been cut.
    const part = this.#path(partFileName);
    const copied = await withFile(this.#disk, part, "read", (copy) => copy.size());
    if (copied === undefined) return;
    const { next } = await listLogs(this.#disk, this.#folder);
    if (copied > size) await this.#disk.rename(part, this.#path(olderName(next)));
    else await this.#remove(partFileName);
  }

  async #removeNew(): Promise<void> {
    for (const name of await this.#disk.list(this.#folder)) {
      if (name.startsWith(logFileName) && name.endsWith(NEW)) await this.#remove(name);
    }
  }

  #remove(name: string): Promise<void> {
    return this.#disk.remove(this.#path(name));
  }

  #path(name: string): string {
    return join(this.#folder, name);
  }
}

function bytesOf(pieces: readonly Piece[]): number {
  return pieces.reduce((sum, { from, to }) => sum + to - from, 0);
}

/** Where the last line ends that does so before `to`; `to` when none does after `from`. */
async function lineEnd(log: DiskFile, from: number, to: number): Promise<number> {
  const buffer = Buffer.allocUnsafe(lookBackBytes);
  for (let end = to; end > from; ) {
    const start = Math.max(from, end - lookBackBytes);
    const count = await log.read(buffer.subarray(0, end - start), start);
    const at = buffer.subarray(0, count).lastIndexOf(LINE_FEED);
    if (at >= 0) return start + at + 1;
    end = start;
  }
  return to;
}

/** From `at` on, and no further than there is something. */
async function copyBytes(log: DiskFile, copy: DiskFile, piece: Piece, at = piece.from) {
  const buffer = Buffer.allocUnsafe(COPY_BYTES);
  for (let next = at; next < piece.to; ) {
    const count = await log.read(buffer.subarray(0, Math.min(COPY_BYTES, piece.to - next)), next);
    if (count === 0) return;
    await copy.write(buffer, 0, count, next - piece.from);
    next += count;
  }
}

async function isBlank(log: DiskFile, bytes: number): Promise<boolean> {
  const buffer = Buffer.alloc(bytes);
  return (await log.read(buffer, 0)) === bytes && buffer.toString("latin1").trim() === "";
}

async function beginOf(log: DiskFile): Promise<string> {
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
