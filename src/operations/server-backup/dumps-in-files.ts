// Runs the `backup:` commands of portal.yaml, which write a dump into an app's kept data before the
// server's files are saved. `dump:` is their successor, which needs no kept data (dumps-save.ts).
//
// A restore brings such a file back, and its owner may need it at that path: if the database was lost
// too, the next command would replace it with the dump of an empty one. The commands therefore pause
// after a restore, and the backup reports that until the owner resumes them. Portal cannot know
// whether the database has survived, so no message advises loading the file.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { systemDisk } from "../../io/disk/disk.ts";
import { withCaseTag } from "../../io/disk/letter-case.ts";
import type { ProgramResult } from "../../io/process/run-program.ts";
import { usersOfData } from "../../scheduler/commands/data/change-data.ts";
import type { ClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import type { ServerFiles } from "./server-files.ts";

export interface BackupCommandDependencies {
  /** The worker whose paused backup commands the user resumes, if any. */
  readonly loaded?: string | undefined;
  runInWorker(worker: string, command: readonly string[]): Promise<ProgramResult>;
  /** Reports details that are not meant for other apps' tokens, which can read the record. */
  warn(text: string): void;
}

/** More output than this is probably the dump itself, which would be lost without notice. */
const maxOutputLength = 10_000;
const dumpAdvice = "Its output is not saved. To save it, rename `backup` to `dump` in portal.yaml.";
/** A failure in a pipeline must count, and the sh of Debian 12 has no pipefail. */
export const dumpShell = ["/bin/bash", "--norc", "-o", "pipefail", "-c"];

/**
 * Runs the backup commands that write to a worker's data, which must be on this server. Adds their
 * failures to `problems`, and returns the tags that the server's snapshot needs for them.
 */
export async function runBackupCommands(
  files: ServerFiles,
  cluster: ClusterState,
  worker: string,
  { loaded, runInWorker, warn }: BackupCommandDependencies,
  problems: string[],
): Promise<string[]> {
  const tags: string[] = [];
  const dumps = dumpsOf(cluster, worker);
  const marker = join(files.restored, withCaseTag(worker));
  // A destroyed app may get its backup command back with the next deploy.
  const hasNoDump = dumps.length === 0 && cluster.workers.has(worker);
  if (worker === loaded || hasNoDump) await systemDisk.remove(marker);
  for (const { name, line } of dumps.filter(({ stopped }) => !stopped)) {
    if (existsSync(marker)) {
      problems.push(describeRestoredDump(worker));
      break;
    }
    const { exitCode, output, errors } = await runInWorker(name, [...dumpShell, line]);
    const isTooLong = output.length > maxOutputLength;
    if (exitCode === 0 && !isTooLong) continue;
    const problem = `the backup command of ${name} ${isTooLong ? "prints too much" : "failed"}`;
    warn(`${problem}:\n${isTooLong ? dumpAdvice : errors.slice(-2000)}`);
    problems.push(problem);
    tags.push(`partial=${worker}`);
  }
  return tags;
}

/** Lists the backup commands that write to a worker's data. */
export function dumpsOf(cluster: ClusterState, owner: string) {
  return usersOfData(cluster, owner).flatMap((name) => {
    const { spec, stopped } = cluster.workers.get(name)?.written?.value ?? {};
    return spec?.backupCommand ? [{ name, line: spec.backupCommand, stopped }] : [];
  });
}

export function describeRestoredDump(worker: string): string {
  return `${worker} makes no new dump, because that would overwrite the restored dump file. The restore has not changed its database. \`sudo portal data backup --resume ${worker}\` resumes the dumps, and the earlier backups keep that file`;
}
