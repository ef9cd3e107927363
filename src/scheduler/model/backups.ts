// The result of a server's backups. `portal data backup` writes it, and the planner and the views
// derive from it whether the backups need attention.

import { z } from "zod";

/** Backups run hourly, so this tolerates a reboot and one slow run. */
const overdueHours = 3;

export const backupRecordSchema = z.object({
  /** The start of the last attempt that has ended. Before that, when a backup was first expected. */
  startedAt: z.number(),
  /** The start of the last backup that saved everything. */
  succeededAt: z.number().optional(),
  /** Why the last attempt failed. Deploy tokens can read it, so it has no output of any app. */
  error: z.string().optional(),
  /** The server's host name, by which restic's locks name it. */
  host: z.string().optional(),
  /** Set by the planner when it reports a problem, and removed by the next success. */
  isReported: z.boolean().optional(),
});

export type BackupRecord = z.output<typeof backupRecordSchema>;

/** Returns undefined if the backups of the agent's server are in order. */
export function describeBackupProblem(
  agent: string,
  { startedAt, succeededAt = startedAt, error }: BackupRecord,
  now: number,
): string | undefined {
  const remedy = "`sudo portal data backup` on that server tries again and shows the details.";
  if (error !== undefined) return `The last backup of ${agent} failed: ${error}. ${remedy}`;
  if (now - succeededAt < overdueHours * 3_600_000) return undefined;
  return `The backup of ${agent} is overdue: none has finished for over ${overdueHours} hours. ${remedy}`;
}
