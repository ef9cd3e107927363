// Recovers a log rotation that an earlier release left unfinished. Those releases copied the log to
// `log.part`, truncated the log, and then renamed the copy.

import { join } from "node:path";
import type { Disk } from "../../../../../io/disk/disk.ts";
import { listLogs, partFileName, rotatedName, withFile } from "../log-files.ts";

/** Keeps the copy if the log was truncated, which `logBytes` shows, and removes it otherwise. */
export async function recoverLogPart(disk: Disk, folder: string, logBytes: number): Promise<void> {
  const part = join(folder, partFileName);
  const copied = await withFile(disk, part, "read", (copy) => copy.size());
  if (copied === undefined) return;
  const { next } = await listLogs(disk, folder);
  if (copied > logBytes) await disk.rename(part, join(folder, rotatedName(next)));
  else await disk.remove(part);
}
