// A helper for tests that inspect real processes.

import type { ProcessRow } from "../process/process-table.ts";
import { systemProcesses } from "../process/processes.ts";

/** Returns the live processes in the groups with these leaders. */
export async function groupMembers(...leaderPids: readonly number[]): Promise<ProcessRow[]> {
  const { byPid } = await systemProcesses().table();
  return [...byPid.values()].filter(({ group }) => leaderPids.includes(group));
}
