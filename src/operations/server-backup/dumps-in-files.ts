// Runs the `backup:` commands of portal.yaml, which write a dump into an app's kept data before the
// server's files are saved.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { systemDisk } from "../../io/disk/disk.ts";
import { withCaseTag } from "../../io/disk/letter-case.ts";
import type { ProgramResult } from "../../io/process/run-program.ts";
import { usersOfData } from "../../scheduler/control/change-data.ts";
import type { ClusterState } from "../../scheduler/planner/cluster-state.ts";
import type { ServerFiles } from "./server-files.ts";

export interface BackupCommandDependencies {
  /** The worker whose restored dump the user has loaded, if any. */
  readonly loaded?: string | undefined;
  runInWorker(worker: string, command: readonly string[]): Promise<ProgramResult>;
  /** Reports details that are not meant for other apps' tokens, which can read the record. */
  warn(text: string): void;
}

/** More output than this is probably the dump itself, which would be lost without notice. */
const maxOutputLength = 10_000;
const dumpAdvice = "Its output is not saved. Redirect the dump to a file in a kept directory.";
/** A failure in a pipeline must count, and the sh of Debian 12 has no pipefail. */
const dumpShell = ["/bin/bash", "--norc", "-o", "pipefail", "-c"];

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
  return `${worker} makes no new dump until you load the restored one and run \`sudo portal data backup --loaded ${worker}\``;
}
