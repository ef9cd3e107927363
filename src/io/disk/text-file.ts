// Reads and atomically replaces small files. A reader sees either the old or the new contents.

import { dirname } from "node:path";
import type { Disk } from "./disk.ts";
import { syncFolderIfPossible } from "./durable-folder.ts";
import { readAt, withFile } from "./with-file.ts";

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
    return await withFile(disk, path, "read", async (file) => {
      const size = await file.size();
      return size > maxTextBytes ? undefined : readAt(file, 0, size);
    });
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? ""))
      return undefined;
    throw error;
  }
}

/**
 * Replaces the file atomically. With `durable`, a power failure leaves either the old or the new
 * contents, and the new ones once this has resolved. Concurrent writes to the same path are not allowed.
 */
export async function writeTextFile(
  disk: Disk,
  path: string,
  text: string | Uint8Array,
  options: { readonly durable?: boolean } = {},
): Promise<void> {
  const part = `${path}.part`;
  await disk.remove(part);
  await withFile(disk, part, "create-exclusive", async (file) => {
    const bytes = Buffer.from(text);
    await file.write(bytes, 0, bytes.length, 0);
    if (options.durable) await file.datasync();
  });
  await disk.rename(part, path);
  if (options.durable) await syncFolderIfPossible(disk, dirname(path));
}
