// Small files that are read whole, and replaced whole: whoever reads one sees the old text or the new one.

import type { Disk } from "./disk.ts";

const maxTextBytes = 1024 * 1024;

/** Undefined when there is none, or when it is too large to be one of ours. */
export async function readTextFile(disk: Disk, path: string): Promise<string | undefined> {
  return (await readSmallFile(disk, path))?.toString();
}

/** The same as bytes, for files that people have saved. */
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

/** `durable`: also a power failure leaves the old or the new text. One writer at a time. */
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
