// For tests that look at real processes.

import { type ProcessRow, readProcessTable } from "../process/process-table.ts";

/** Who lives of the process groups that these have founded. */
export async function groupMembers(...leaderPids: readonly number[]): Promise<ProcessRow[]> {
  const { byPid } = await readProcessTable();
  return [...byPid.values()].filter(({ group }) => leaderPids.includes(group));
}
