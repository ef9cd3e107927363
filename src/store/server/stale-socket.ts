// Removes a stale Unix socket file, which outlives the process that listened on it.

import { systemDisk } from "../../io/disk/disk.ts";
import { systemNetwork } from "../../io/net/network.ts";

/**
 * Deletes the socket file if it refuses connections. A socket that is in use stays, and the bind
 * then fails.
 */
export async function removeStaleSocket(path: string): Promise<void> {
  if (!(await systemDisk.exists(path))) return;
  try {
    (await systemNetwork.connect({ path })).destroy();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ECONNREFUSED") await systemDisk.remove(path);
  }
}
