// Notifies a caller of the next change of a file. The watch ends with the first change, so that a
// file that is written continuously does not flood the event loop.

import { watch } from "node:fs";
import { platform } from "../platform/platform.ts";

/** See `Disk.watchOnce`. */
export function watchOnce(path: string, onChange: () => void): (() => void) | undefined {
  if (!platform.reportsWritesToOpenFiles) return undefined;
  try {
    const notify = (): void => {
      watcher.close();
      onChange();
    };
    const watcher = watch(path, { persistent: false }, notify).on("error", notify);
    return () => watcher.close();
  } catch {
    return undefined;
  }
}
