// A log file that repeats a failed write until it succeeds, for lines that are worth waiting for. A
// full disk then looks like a slow one to the `LogOutput` in front, and leaves no partial line.
//
// An operator may free that disk by deleting the file, and logrotate may move it. The sink therefore
// checks before each write that the path still leads to its file, and opens the path again otherwise.

import { lstat, open, stat } from "node:fs/promises";
import { Wakeup } from "../../base/async/wakeup.ts";
import type { Clock } from "../time/clock.ts";
import { FileSink } from "./file-sink.ts";
import type { LogSink } from "./log-output.ts";
import { type LogRotation, RotatingFile } from "./rotating-file.ts";

export interface RetryingFileOptions {
  readonly path: string;
  /** It applies only to a regular file, and not to a pipe, a device or a symbolic link. */
  readonly rotation: LogRotation;
}

export interface RetryingFileDependencies {
  readonly clock: Clock;
  /** Called once for each write that has to be repeated. */
  readonly onFailure: (error: unknown) => void;
}

const retryMs = 1000;
const newline = 0x0a;

export class RetryingFile implements LogSink {
  readonly usesThreadPool = true;
  readonly #path: string;
  readonly #dependencies: RetryingFileDependencies;
  readonly #rotating: RotatingFile;
  readonly #retry = new Wakeup();
  #file: FileSink;
  #isLinkToFile = false;
  #needsNewline = false;
  #isStopped = false;

  constructor({ path, rotation }: RetryingFileOptions, dependencies: RetryingFileDependencies) {
    this.#path = path;
    this.#dependencies = dependencies;
    this.#file = this.#rotating = new RotatingFile(path, rotation);
  }

  get descriptor(): number | undefined {
    return this.#file.descriptor;
  }

  /** True if the path leads to a regular file, directly or through a link. */
  get isRegular(): boolean {
    return this.isRotated || this.#isLinkToFile;
  }

  get isRotated(): boolean {
    return this.#file === this.#rotating;
  }

  get roomBytes(): number {
    return this.isRotated ? this.#rotating.roomBytes : Number.POSITIVE_INFINITY;
  }

  exempt(bytes: number): void {
    this.#rotating.exempt(bytes);
  }

  /** Opens the path. If this fails, the next write tries again. */
  async open(): Promise<void> {
    // A deleted file takes up its space until it is closed.
    this.#file.close();
    const found = await lstat(this.#path).catch(() => undefined);
    const isRegular = found?.isFile() ?? true;
    this.#file = isRegular ? this.#rotating : new FileSink();
    await (isRegular ? this.#rotating.start() : this.#file.open(this.#path));
    this.#isLinkToFile =
      !isRegular && (await stat(this.#path).catch(() => undefined))?.isFile() === true;
    this.#needsNewline = await endsInPartialLine(this.#path).catch(() => false);
  }

  rotate(): Promise<void> {
    return this.#rotating.rotate();
  }

  /** Writes whole lines. It rejects only after `stop`. */
  async write(lines: Buffer): Promise<void> {
    const { clock, onFailure } = this.#dependencies;
    for (let at = 0, isRetry = false; ; isRetry = true) {
      try {
        if (await this.#isReplaced()) {
          at = lines.subarray(0, at).lastIndexOf(newline) + 1;
          await this.open();
        }
        const file = this.#file;
        if (this.#needsNewline) await file.write(Buffer.of(newline));
        this.#needsNewline = false;
        const sizeBefore = file.sizeBytes;
        return await file.write(lines.subarray(at)).finally(() => {
          at += file.sizeBytes - sizeBefore;
        });
      } catch (error) {
        if (this.#isStopped) throw error;
        if (!isRetry) onFailure(error);
        clock.setTimer(retryMs, () => this.#retry.wake(), { unref: true });
        await this.#retry.wait();
      }
    }
  }

  /** Gives each remaining write one more attempt. */
  stop(): void {
    this.#isStopped = true;
    this.#retry.wake();
  }

  /** No write may be in flight. */
  close(): void {
    this.#file.close();
  }

  /** Reports whether the file has been deleted, moved or truncated. */
  async #isReplaced(): Promise<boolean> {
    if (this.descriptor === undefined) return true;
    const found = await stat(this.#path).catch(() => undefined);
    if (found?.ino !== this.#file.inode) return true;
    return found.isFile() && found.size < this.#file.sizeBytes;
  }
}

/** A crash can leave half a line, which must not spoil the next one. */
async function endsInPartialLine(path: string): Promise<boolean> {
  const found = await stat(path);
  if (!found.isFile() || found.size === 0) return false;
  const file = await open(path, "r");
  const reading = file.read(Buffer.alloc(1), 0, 1, found.size - 1);
  return (await reading.finally(() => file.close())).buffer[0] !== newline;
}
