// Cleans up the storages of a backup command when it ends or is interrupted.

import { orAborted } from "../../base/async/abort.ts";
import { isS3Url } from "../../operations/backup/s3/s3-url.ts";
import { type StorageFlags, Storages } from "../../operations/backup/storages.ts";
import { onInterrupt } from "../terminal/interrupt.ts";

/**
 * Runs a command that works on `paths`. With `usesScratch`, a signal ends the process only after the
 * cleanup, because unfinished uploads and temporary copies would otherwise stay behind.
 */
export async function withStorages(
  paths: readonly string[],
  flags: StorageFlags,
  use: (storages: Storages) => Promise<void>,
  usesScratch: boolean = paths.filter(isS3Url).length > 0,
): Promise<void> {
  using interruption = usesScratch ? onInterrupt() : undefined;
  const storages = new Storages(flags);
  try {
    await (interruption ? orAborted(use(storages), interruption.signal) : use(storages));
  } finally {
    await storages.close();
    if (interruption?.signal.aborted) process.kill(process.pid, interruption.signal.reason);
  }
}
