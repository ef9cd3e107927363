// The files that make up an instance's log. A "position" is a byte offset in everything that the
// instance has ever written, so it stays valid across rotations.
//
// - `log` is the current file, to which the processes append.
// - `log.1`, `log.2` and so on are rotated files, oldest first. They are never renumbered, and they
//   are split at line ends.
// - `log.skip-123-4567` is a marker. It says that the first 123 bytes of `log` are blank, because
//   those lines were rotated, and that the next byte has position 4567.
// - `log.cut` exists while a rotation is in progress. Earlier releases used `log.part` instead.
// - `times` maps positions to times. See log-times.ts.

import type { Disk, DiskFile, OpenMode } from "../../../../io/disk/disk.ts";

export interface LogListing {
  /** Numbers of the rotated files, in ascending order. */
  readonly rotated: readonly number[];
  /** Number of the next rotated file. */
  readonly next: number;
  /** Number of blank bytes at the start of `log`. */
  readonly skip: number;
  /** Position of the first line in `log`. The rotated files end there. */
  readonly begin: number;
  readonly isRotating: boolean;
}

export const logFileName = "log";
export const cutFileName = "log.cut";
export const partFileName = "log.part";

/**
 * Returns the subdirectory for a separate standard error log. It has the same layout as the
 * instance's log.
 */
export function errorFolderOf(folder: string): string {
  return `${folder}/stderr`;
}

export function rotatedName(number: number): string {
  return `${logFileName}.${number}`;
}

export function skipName({ skip, begin }: Pick<LogListing, "skip" | "begin">): string {
  return `${logFileName}.skip-${skip}-${begin}`;
}

export function isSkipName(name: string): boolean {
  return name.startsWith(`${logFileName}.skip-`);
}

export async function listLogs(disk: Disk, folder: string): Promise<LogListing> {
  const names = await disk.list(folder);
  const rotated: number[] = [];
  let [skip, begin] = [0, 0];
  for (const name of names) {
    const number = Number(/^log\.(\d{1,15})$/.exec(name)?.[1] ?? 0);
    if (number > 0) rotated.push(number);
    const [, bytes, at] = /^log\.skip-(\d{1,15})-(\d{1,15})$/.exec(name) ?? [];
    // A crash can leave two markers. The one with the higher position is newer.
    if (Number(at) >= begin) [skip, begin] = [Number(bytes), Number(at)];
  }
  rotated.sort((a, b) => a - b);
  const next = (rotated.at(-1) ?? 0) + 1;
  const isRotating = names.includes(cutFileName) || names.includes(partFileName);
  return { rotated, next, skip, begin, isRotating };
}

/** Opens a file, calls `use` and closes the file. Returns undefined if the file does not exist. */
export async function withFile<Result>(
  disk: Disk,
  path: string,
  mode: OpenMode,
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
