// The socket and the time limit with which a backup suspends an app. See agent/app-suspension.ts.

import { join } from "node:path";

/** Visitors wait for this long at most. A disk's cache delivers a few gigabytes in that time. */
export const maxSuspensionMs = 5_000;

export function suspensionSocket(dataFolder: string): string {
  return join(dataFolder, "suspend.sock");
}
