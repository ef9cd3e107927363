// A helper for tests that inspect real processes.

import { type ProcessRow, readProcessTable } from "../process/process-table.ts";

/** Returns the live processes in the groups with these leaders. */
export async function groupMembers(...leaderPids: readonly number[]): Promise<ProcessRow[]> {
  const { byPid } = await readProcessTable();
  return [...byPid.values()].filter(({ group }) => leaderPids.includes(group));
}
