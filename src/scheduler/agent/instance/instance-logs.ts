// Manages an instance's log, or its two logs if standard error is separate. It rotates and
// indexes them, and reads their last lines for the store.
//
// Lines are copied to the store only if the secrets of their run are known, and only after
// redaction.

import { stripVTControlCharacters } from "node:util";
import { errorFolderOf, logFileName } from "./logs/log-files.ts";
import { LogIndexer, type LogIndexerDependencies } from "./logs/log-indexer.ts";
import { LogReader } from "./logs/log-reader.ts";
import { LogSizeMonitor } from "./logs/log-size-monitor.ts";
import { redactSecrets } from "./redact-secrets.ts";
import type { RunRecord } from "./run-record.ts";
import type { InstanceOptions, LogTail } from "./types.ts";

interface Amount {
  readonly lines: number;
  readonly characters: number;
}

type Positions = readonly number[] | undefined;

/**
 * Amount of output that is kept with a failure. It is enough for an exception with its stack trace.
 */
const failureExcerpt: Amount = { lines: 20, characters: 2_000 };
const tail: Amount = { lines: 100, characters: 4_000 };
const windowBytes = 32 * 1024;
const maxLine = 400;

export class InstanceLogs {
  readonly #options: InstanceOptions;
  readonly #dependencies: LogIndexerDependencies;
  readonly #folders: readonly string[];
  readonly #monitors: readonly LogSizeMonitor[];
  readonly #indexers: readonly LogIndexer[];
  readonly #hasSecrets: boolean;
  /**
   * Log positions from which lines may be published, for the whole instance and for its latest run.
   */
  #instanceBegin: Positions;
  #runBegin: Positions;

  constructor(
    options: InstanceOptions,
    dependencies: LogIndexerDependencies,
    onDiscarded: (bytes: number) => void,
  ) {
    const { folder, spec } = options;
    this.#options = options;
    this.#dependencies = dependencies;
    this.#hasSecrets = Object.keys(spec.secrets).length > 0;
    this.#folders = spec.logs.stderrApart ? [folder, errorFolderOf(folder)] : [folder];
    this.#indexers = this.#folders.map((folder) => new LogIndexer(folder, dependencies));
    this.#monitors = this.#folders.map(
      (folder) => new LogSizeMonitor({ folder, rules: spec.logs }, dependencies, onDiscarded),
    );
  }

  start(): void {
    for (const monitor of this.#monitors) monitor.start();
  }

  /**
   * Stops rotating. Rotates one last time, unless `isWritten` says that the processes keep running
   * for another agent.
   */
  close(isWritten: boolean): void {
    for (const indexer of this.#indexers) {
      indexer.stop();
      if (!isWritten) void indexer.update();
    }
    for (const monitor of this.#monitors) {
      if (isWritten) monitor.stop();
      else monitor.finish();
    }
  }

  /** Prepares the log files for a new run, and returns their paths and current end positions. */
  async prepare() {
    const [, errorFolder] = this.#folders;
    if (errorFolder) await this.#dependencies.disk.makeFolder(errorFolder);
    const [outputPath = "", errorPath] = this.#folders.map((folder) => `${folder}/${logFileName}`);
    // Lines that were written while no agent ran must not get the time of the new run.
    await Promise.all(this.#indexers.map((indexer) => indexer.update()));
    const logPositions = await Promise.all(
      this.#folders.map((folder) => this.#reader(folder).findEnd()),
    );
    return { outputPath, errorPath, logPositions };
  }

  /**
   * Records where a run's output begins. An adopted run with secrets is not published, because the
   * secrets may have changed since it started.
   */
  noteRun({ logPositions }: RunRecord, isNew: boolean): void {
    for (const indexer of this.#indexers) indexer.start();
    const isShown = !this.#options.spec.logs.localOnly && (isNew || !this.#hasSecrets);
    this.#runBegin = isShown ? logPositions : undefined;
    this.#instanceBegin ??= this.#runBegin;
  }

  /**
   * Returns the last lines of the latest run, with standard error last, or undefined if there are
   * none. Never rejects.
   */
  async readLastLines(): Promise<string[] | undefined> {
    const lines = lastOf((await this.#read(this.#runBegin)).flat().filter(Boolean), failureExcerpt);
    return lines.length > 0 ? lines : undefined;
  }

  /** Returns the last lines of the instance's logs. Never rejects. */
  async readTail(): Promise<LogTail> {
    const [lines = [], errorLines] = (await this.#read(this.#instanceBegin)).map((all) =>
      lastOf(all, tail),
    );
    return { lines, ...(errorLines && { errorLines }) };
  }

  #read(begins: Positions): Promise<string[][]> {
    return Promise.all(
      this.#folders.map((folder, at) => this.#readLines(folder, begins?.[at]).catch(() => [])),
    );
  }

  async #readLines(folder: string, begin: number | undefined): Promise<string[]> {
    if (begin === undefined) return [];
    const end = await this.#reader(folder).findEnd();
    // If the log has shrunk, the program has truncated it, so all of its contents are from this
    // run.
    const from = Math.max(end < begin && !this.#hasSecrets ? 0 : begin, end - windowBytes);
    if (from >= end) return [];
    const reader = this.#reader(folder, from);
    const chunks: Buffer[] = [];
    for await (const chunk of reader) {
      chunks.push(Buffer.from(chunk));
      if (reader.position >= end) break;
    }
    const lines = redactSecrets(Buffer.concat(chunks).toString(), this.#options)
      .trimEnd()
      .split("\n");
    // Drop a partial first line, because it could begin with part of a secret.
    return lines.slice(from > begin && (this.#hasSecrets || lines.length > 1) ? 1 : 0);
  }

  #reader(folder: string, from?: number): LogReader {
    return new LogReader({ folder, from, lines: 0, follow: false }, this.#dependencies);
  }
}

function lastOf(lines: readonly string[], amount: Amount): string[] {
  const last = lines.slice(-amount.lines).map(sanitizeLine);
  let left = amount.characters;
  const tooMuch = last.findLastIndex(({ length }) => {
    left -= length;
    return left < 0;
  });
  return last.slice(tooMuch + 1);
}

/**
 * Returns the line as a terminal would display it, without escape sequences or control characters.
 */
function sanitizeLine(line: string): string {
  const last = line.trimEnd().split("\r").at(-1) ?? "";
  const text = stripVTControlCharacters(last.slice(0, 4 * maxLine)).replace(/[^\P{Cc}\t]/gu, "");
  return text.length > maxLine ? `${text.slice(0, maxLine)}...` : text;
}
