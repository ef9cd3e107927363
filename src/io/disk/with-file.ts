// Helpers that open a file for the duration of a callback and read a byte range from it.

import type { Disk, DiskFile, OpenMode } from "./disk.ts";

export async function withFile<Result>(
  disk: Disk,
  path: string,
  mode: OpenMode,
  use: (file: DiskFile) => Promise<Result>,
): Promise<Result> {
  const file = await disk.open(path, mode);
  try {
    return await use(file);
  } finally {
    await file.close();
  }
}

/**
 * Reads `length` bytes at `position`, or fewer at the end of the file. The caller must limit
 * `length`.
 */
export async function readAt(file: DiskFile, position: number, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafe(length);
  return bytes.subarray(0, await file.read(bytes, position));
}
