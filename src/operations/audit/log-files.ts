// Finds and opens the files of audit logs, which their members may be rotating at the same time.

import { type FileHandle, open, readdir, realpath, stat } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { refusalsPathOf } from "../../wire/audit-record.ts";

export interface LogFile {
  readonly name: string;
  readonly chunks: AsyncIterable<Uint8Array | string>;
}

/** The files of one log, oldest first. A file is closed when the next one is requested. */
export type Log = AsyncIterable<LogFile> | Iterable<LogFile>;

/** The names that io/log/rotating-file.ts gives to backups. */
const backupPattern = /^(.*)-\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}(\.[^.]*)?$/s;

/**
 * Groups the paths into logs, in which no file occurs twice. An active file brings along its backups
 * and its file of refusals, while a backup stands only for itself. A log throws an OperationError if a file cannot be opened.
 */
export async function findLogs(paths: readonly string[]): Promise<Log[]> {
  const logs = new Map<string, string[]>();
  for (const given of paths) {
    // A pipe has no real path, and a missing file is reported when it is opened.
    const path = await realpath(given).catch(() => resolve(given));
    const active = activePathOf(path);
    logs.set(active, [...(logs.get(active) ?? []), path]);
  }
  for (const [active, named] of [...logs]) {
    const refusals = refusalsPathOf(active);
    if (named.includes(active) && (await stat(refusals).catch(() => undefined))?.isFile())
      logs.set(refusals, [refusals]);
  }
  return [...logs].map(([active, named]) =>
    named.includes(active) ? openWithBackups(active) : openBackups(named),
  );
}

/** Returns the files that are not in `paths` but have the name of one with a number or date appended. */
export async function findForeignBackups(paths: readonly string[]): Promise<string[]> {
  const named = new Set(paths.map((path) => resolve(path)));
  const found: string[] = [];
  for (const folder of new Set([...named].map((path) => dirname(path)))) {
    for (const name of await readdir(folder).catch(() => [])) {
      const path = join(folder, name);
      if (
        !named.has(path) &&
        activePathOf(path) === path &&
        named.has(withoutGzip(path).replace(/[.-]\d[\d-]*$/, ""))
      )
        found.push(path);
    }
  }
  return found;
}

async function* openWithBackups(path: string): AsyncGenerator<LogFile> {
  // The file is opened before the listing, so that a later rotation cannot move its records away.
  const active = await open(path).catch(failure(path));
  try {
    const stats = await active.stat({ bigint: true });
    if (stats.isDirectory())
      throw new OperationError(`cannot read ${path}: it is a directory`, "name the log file in it");
    const folder = dirname(path);
    const names = stats.isFile() ? await readdir(folder).catch(failure(folder)) : [];
    const backups = names
      .map((name) => join(folder, name))
      .filter((other) => other !== path && activePathOf(other) === path);
    yield* openBackups(backups, stats.ino);
    yield fileOf(path, active);
  } finally {
    await active.close();
  }
}

async function* openBackups(paths: readonly string[], activeInode = 0n): AsyncGenerator<LogFile> {
  for (const plain of [...new Set(paths.map(withoutGzip))].sort()) {
    let path = plain;
    // While both forms exist, the compressed one may be incomplete.
    const handle = await open(path)
      .catch((error: NodeJS.ErrnoException) => {
        if (error.code !== "ENOENT") throw error;
        path += ".gz";
        return open(path);
      })
      .catch(failure(plain));
    try {
      const { ino } = await handle.stat({ bigint: true });
      if (activeInode === 0n || ino !== activeInode) yield fileOf(path, handle);
    } finally {
      await handle.close();
    }
  }
}

function fileOf(name: string, handle: FileHandle): LogFile {
  return { name, chunks: handle.createReadStream() };
}

function activePathOf(path: string): string {
  const [, stem, extension = ""] = backupPattern.exec(withoutGzip(basename(path))) ?? [];
  return stem === undefined ? path : join(dirname(path), stem + extension);
}

function withoutGzip(path: string): string {
  return path.replace(/\.gz$/, "");
}

function failure(path: string) {
  return (error: NodeJS.ErrnoException): never => {
    const hint =
      error.code === "EACCES"
        ? "run the command as the member's user, or with sudo"
        : "name the file of a member's --audit-log";
    const cause = error.code === "ENOENT" ? "it does not exist" : errorText(error);
    throw new OperationError(`cannot read ${path}: ${cause}`, hint);
  };
}
