// The result of a server's backups. `portal data backup` writes it, and the planner and the views
// derive from it whether the backups need attention.

import { z } from "zod";

/** Backups run hourly, so this tolerates a reboot and one slow run. */
const overdueHours = 3;

/** The part of the repository's data that a check has read, as in `--read-data-subset=PART/PARTS`. */
const checkPositionSchema = z.object({ part: z.int().min(1), parts: z.int().min(1) });

export type CheckPosition = z.output<typeof checkPositionSchema>;

export const backupRecordSchema = z.object({
  /** The start of the last attempt that has ended. Before that, when a backup was first expected. */
  startedAt: z.number(),
  /** The start of the last backup that saved everything, and passed its checks. */
  succeededAt: z.number().optional(),
  /** Why the last attempt failed. Deploy tokens can read it, so it has no output of any app. */
  error: z.string().optional(),
  /** Only release 0.4.0 writes its host name here, so that it never removes a newer one's lock. */
  host: z.string().optional(),
  /** Set by the planner when it reports a problem, and removed by the next success. */
  isReported: z.boolean().optional(),
  /** The last check that has passed. The next one reads the following part. */
  checked: checkPositionSchema.optional(),
  /** The start of the last backup whose trial restore succeeded, and what that trial covered. */
  trial: z
    .object({ at: z.number(), workers: z.array(z.string()), hasStore: z.boolean() })
    .optional(),
  /** The workers whose kept data has links to files that the last backup has not saved. */
  withOutsideLinks: z.array(z.string()).optional(),
  /** The number of snapshots, of any server, that have lost data. It is absent if there is none. */
  damaged: z.number().optional(),
  /** Set by the planner when it reports those, and removed when their number grows or is zero. */
  isDamageReported: z.boolean().optional(),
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

/** Returns undefined unless the last check has found damage that it could not repair. */
export function describeDamage({ damaged }: Pick<BackupRecord, "damaged">): string | undefined {
  if (!damaged) return undefined;
  const subject = damaged === 1 ? "One earlier backup has" : `${damaged} earlier backups have`;
  return `${subject} lost data at the backup location, and no space is freed there while any remains. Check that disk or bucket. \`sudo portal data list\` marks the damaged backups, and \`sudo portal data backup --forget-damaged\` deletes them.`;
}
