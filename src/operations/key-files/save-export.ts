// Writes an export to a local file.

import { createWriteStream } from "node:fs";
import { realpath, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { pipeline } from "node:stream/promises";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { PortalError } from "../../client/errors.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { withFile } from "../../io/disk/with-file.ts";

/** Replaces the file only with a complete export. Only the file's owner can read it. */
export async function saveExport(path: string, texts: AsyncIterable<string>): Promise<void> {
  try {
    // Renaming would replace a device, a named pipe or a symbolic link instead of writing to it.
    const existing = await stat(path).catch(() => undefined);
    if (existing && !existing.isFile()) await pipeline(texts, createWriteStream(path));
    else await replaceFile(existing ? await realpath(path) : path, texts);
  } catch (error) {
    if (error instanceof PortalError) throw error;
    throw new OperationError(`cannot save to ${path}: ${errorText(error)}`);
  }
}

async function replaceFile(path: string, texts: AsyncIterable<string>): Promise<void> {
  const partPath = `${path}.part`;
  await systemDisk.remove(partPath);
  try {
    await withFile(systemDisk, partPath, "create-exclusive", async (file) => {
      let position = 0;
      for await (const text of texts) {
        const bytes = Buffer.from(text);
        await file.write(bytes, 0, bytes.length, position);
        position += bytes.length;
      }
      await file.datasync();
    });
    await systemDisk.rename(partPath, path);
    await systemDisk.syncFolder(dirname(path));
  } finally {
    await systemDisk.remove(partPath);
  }
}
