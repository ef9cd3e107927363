// Takes one backup of this server, and records the result in the store.
//
// A failure of one app's dump or database does not keep the other files from being saved. A run that
// is killed or cannot reach the store records nothing, and the planner then reports it as overdue.
//
// Only the store knows whose kept data this server holds. A server that was cut off, and whose app
// has since been restored elsewhere, therefore never offers its stale copy as that app's backup.

import { existsSync } from "node:fs";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { withoutCaseTag } from "../../io/disk/letter-case.ts";
import type { ProgramResult } from "../../io/process/run-program.ts";
import type { BackupRecord } from "../../scheduler/model/backups.ts";
import { keys } from "../../scheduler/model/keys.ts";
import { type ClusterState, readClusterState } from "../../scheduler/planner/cluster-state.ts";
import { putJson, type Store, unchangedEntry } from "../../scheduler/store/store.ts";
import { destinationKey } from "./backup-settings.ts";
import { copyDatabases } from "./copy-databases.ts";
import { literalPattern, type Repository } from "./repository.ts";
import { type ServerFiles, temporaryFolder } from "./server-files.ts";

/** This machine, with the name and identity of its agent. */
export interface Server {
  readonly agent: string;
  readonly identity: string;
  readonly files: ServerFiles;
}

export interface BackupDependencies {
  readonly store: Store;
  readonly repository: Repository;
  /** The server's settings and certificates. Missing paths are skipped. */
  readonly settingsPaths: readonly string[];
  /** Undefined on a server without a member. */
  readonly saveStore: ((path: string) => Promise<unknown>) | undefined;
  runInWorker(worker: string, line: string): Promise<ProgramResult>;
  /** Reports details that are not meant for other apps' tokens, which can read the record. */
  warn(text: string): void;
}

/** More output than this is probably the dump itself, which would be lost without notice. */
const maxOutputLength = 10_000;
const dumpAdvice = "Its output is not saved. Redirect the dump to a file in a kept directory.";

/** The caller must hold the server's lock. Rejects with an OperationError unless all was saved. */
export async function backUpServer(
  server: Server,
  dependencies: BackupDependencies,
): Promise<void> {
  const { store, repository } = dependencies;
  const startedAt = Date.now();
  const cluster = await readClusterState(store);
  const before = cluster.backups.get(server.agent)?.value;
  const problems: string[] = [];
  let succeededAt = before?.succeededAt;
  try {
    problems.push(...(await saveFiles(server, cluster, dependencies)));
    if (problems.length === 0) succeededAt = startedAt;
    if (before && dayOf(before.startedAt) !== dayOf(startedAt))
      await repository.prune(server.identity);
  } catch (error) {
    problems.unshift(errorText(error));
  }
  const error = problems.slice(0, 3).join("; ").replace(/\.$/, "") || undefined;
  const isReported = error === undefined ? undefined : before?.isReported;
  const record: BackupRecord = { startedAt, succeededAt, error, isReported };
  // If backups have been turned off meanwhile, a record would become overdue.
  for (const entry of (await store.readKeys([destinationKey])).entries)
    await store.commit([unchangedEntry(entry)], [putJson(keys.backup(server.agent), record)]);
  if (error !== undefined) throw new OperationError(`The backup has failed: ${error}`);
}

/** Returns the problems that have left the snapshot incomplete. */
async function saveFiles(
  { agent, identity, files }: Server,
  cluster: ClusterState,
  { repository, settingsPaths, saveStore, runInWorker, warn }: BackupDependencies,
): Promise<string[]> {
  const problems: string[] = [];
  const words = [`--host=${agent}`, `--tag=id=${identity}`];
  const isHere = (worker: string) => cluster.data.get(worker)?.identity === identity;
  const fail = (worker: string, problem: string, details: string) => {
    warn(`${problem}:\n${details}`);
    problems.push(problem);
    words.push(`--tag=partial=${worker}`);
  };
  for (const { name, written } of cluster.workers.values()) {
    const { backupCommand, dataOf = name } = written?.value.spec ?? {};
    if (!backupCommand || written?.value.stopped || !isHere(dataOf)) continue;
    const { exitCode, output, errors } = await runInWorker(name, backupCommand);
    const subject = `the backup command of ${name}`;
    if (output.length > maxOutputLength) fail(dataOf, `${subject} prints too much`, dumpAdvice);
    else if (exitCode !== 0) fail(dataOf, `${subject} failed`, errors.slice(-2000));
  }
  await using _ = await temporaryFolder(files.saved);
  for (const name of await systemDisk.list(files.kept)) {
    const worker = withoutCaseTag(name);
    if (isHere(worker)) words.push(`--tag=data=${worker}`);
    const { replaced, failures } = await copyDatabases(files, name);
    words.push(...replaced.map((path) => `--exclude=${literalPattern(path)}`));
    if (failures[0]) fail(worker, `a database of ${worker} was not copied`, failures.join("\n"));
  }
  await saveStore?.(files.store).then(
    () => words.push("--tag=store"),
    (error) => problems.push(`the store was not saved: ${errorText(error)}`),
  );
  const paths = [...settingsPaths, files.identity, files.kept, files.saved].filter(existsSync);
  const unread = await repository.save([...words, ...paths]);
  for (const line of unread.slice(0, 20)) warn(line);
  return unread.length > 0 ? [...problems, "some files could not be read"] : problems;
}

function dayOf(ms: number): number {
  return Math.floor(ms / 86_400_000);
}
