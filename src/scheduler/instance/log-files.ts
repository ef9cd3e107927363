// An instance's log is the file `log`, to which its processes append, and older ones beside it: `log.1`, `log.2` ... in
// the order in which they were filled, so that a number stands for the same lines for ever. Each ends with a whole line.
// `log.skip-123-4567`: the first 123 bytes of `log` are blank, since their lines are in an older file, and what comes then
// is at 4567, counted from the instance's first line over all that was ever moved away: so readers find their place again,
// also when the file in which they were is gone. While `log.cut` is there, lines are on their way from `log` to older files;
// `log.part` is the same of an earlier version.

import type { Disk, DiskFile } from "../../io/disk/disk.ts";

export interface LogFolder {
  /** Numbers of the older files, in order. */
  readonly older: readonly number[];
  /** The number that the first lines of `log` will get. */
  readonly next: number;
  /** Where the lines of `log` begin in it. */
  readonly skip: number;
  /** And where in all that was ever written: what older files have is before that. */
  readonly begin: number;
  readonly isRotating: boolean;
}

export const logFileName = "log";
export const cutFileName = "log.cut";
export const partFileName = "log.part";

/** Where standard error is when it is kept apart: a folder of the same kind within the instance's. */
export function errorFolderOf(folder: string): string {
  return `${folder}/stderr`;
}

export function olderName(number: number): string {
  return `${logFileName}.${number}`;
}

export function skipName({ skip, begin }: Pick<LogFolder, "skip" | "begin">): string {
  return `${logFileName}.skip-${skip}-${begin}`;
}

export function isSkipName(name: string): boolean {
  return name.startsWith(`${logFileName}.skip-`);
}

export async function listLogs(disk: Disk, folder: string): Promise<LogFolder> {
  const names = await disk.list(folder);
  const older: number[] = [];
  let [skip, begin] = [0, 0];
  for (const name of names) {
    const number = Number(/^log\.(\d{1,15})$/.exec(name)?.[1] ?? 0);
    if (number > 0) older.push(number);
    const [, bytes, at] = /^log\.skip-(\d{1,15})-(\d{1,15})$/.exec(name) ?? [];
    // After a crash there may be two.
    if (Number(at) >= begin) [skip, begin] = [Number(bytes), Number(at)];
  }
  older.sort((a, b) => a - b);
  const next = (older.at(-1) ?? 0) + 1;
  const isRotating = names.includes(cutFileName) || names.includes(partFileName);
  return { older, next, skip, begin, isRotating };
}

/** Calls `use` with the open file; undefined when it is not there. */
export async function withFile<Result>(
  disk: Disk,
  path: string,
  mode: "read" | "read-write",
  use: (file: DiskFile) => Promise<Result>,
): Promise<Result | undefined> {
  let file: DiskFile;
  try {
    file = await disk.open(path, mode);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
  try {
    return await use(file);
  } finally {
    await file.close();
  }
}
