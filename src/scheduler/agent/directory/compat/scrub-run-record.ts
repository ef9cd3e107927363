// Removes secrets from the run.json of an earlier release, which stored the whole environment.

import { join } from "node:path";
import type { Disk } from "../../../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../../../io/disk/text-file.ts";
import { formatRunRecord, parseRunRecord, runFileName } from "../../instance/run-record.ts";

/**
 * Rewrites run.json with only the known fields, and removes a partial file left by a crash. Nothing
 * else may write to the directory during the call.
 */
export async function scrubRunRecord(folder: string, disk: Disk): Promise<void> {
  const path = join(folder, runFileName);
  await disk.remove(`${path}.part`);
  const text = await readTextFile(disk, path);
  const record = parseRunRecord(text);
  if (record !== undefined && text !== formatRunRecord(record)) {
    await writeTextFile(disk, path, formatRunRecord(record));
  }
}
