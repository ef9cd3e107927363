// Reads and atomically replaces small files. A reader sees either the old or the new contents.

import type { Disk } from "./disk.ts";

const maxTextBytes = 1024 * 1024;

/**
 * Returns the text, or undefined if the file does not exist or is too large to be one that Portal
 * wrote.
 */
export async function readTextFile(disk: Disk, path: string): Promise<string | undefined> {
  return (await readSmallFile(disk, path))?.toString();
}

/** Like `readTextFile`, but returns bytes, for files that users may have saved in any encoding. */
export async function readSmallFile(disk: Disk, path: string): Promise<Buffer | undefined> {
  try {
    const file = await disk.open(path, "read");
    try {
      const size = await file.size();
      if (size > maxTextBytes) return undefined;
      const bytes = Buffer.alloc(size);
      return bytes.subarray(0, await file.read(bytes, 0));
    } finally {
      await file.close();
    }
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? ""))
      return undefined;
    throw error;
  }
}

/**
 * Replaces the file atomically. With `durable`, even a power failure leaves either the old or the
 * new contents. Concurrent writes to the same path are not allowed.
 */
export async function writeTextFile(
  disk: Disk,
  path: string,
  text: string,
  options: { readonly durable?: boolean } = {},
): Promise<void> {
  const part = `${path}.part`;
  await disk.remove(part);
  const file = await disk.open(part, "create-exclusive");
  try {
    const bytes = Buffer.from(text);
    await file.write(bytes, 0, bytes.length, 0);
    if (options.durable) await file.datasync();
  } finally {
    await file.close();
  }
  await disk.rename(part, path);
}
