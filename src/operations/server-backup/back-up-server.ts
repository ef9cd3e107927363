// Takes one backup of this server, and records the result in the store.
//
// A failure of one app's dump or database does not keep the other files from being saved. A run that
// is killed or cannot reach the store records nothing, and the planner then reports it as overdue.
//
// Only the store knows whose kept data this server holds. A server that was cut off, and whose app
// has since been restored elsewhere, therefore never offers its stale copy as that app's backup.
// Without the store, it marks the snapshot as unverified, and a restore makes that check instead.

import { existsSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { withoutCaseTag } from "../../io/disk/letter-case.ts";
import { usersOfData } from "../../scheduler/control/change-data.ts";
import type { BackupRecord } from "../../scheduler/model/backups.ts";
import { keys } from "../../scheduler/model/keys.ts";
import { type ClusterState, readClusterState } from "../../scheduler/planner/cluster-state.ts";
import { putJson, type Store, unchangedEntry } from "../../scheduler/store/store.ts";
import { destinationKey, lastSettingsPath, readSettings } from "./backup-settings.ts";
import { copyDatabases } from "./copy-databases.ts";
import { type BackupCommandDependencies, runBackupCommands } from "./dumps-in-files.ts";
import { type DumpDependencies, forgetOldDumps, saveDumps } from "./dumps-save.ts";
import { clusterOf, literalPattern, type Repository, type Writer } from "./repository.ts";
import { thinOut } from "./retention.ts";
import { type ServerFiles, temporaryFolder } from "./server-files.ts";

/** This machine, with the name and identity of its agent. */
export interface Server {
  readonly agent: string;
  readonly identity: string;
  /** The id of the store's cluster. */
  readonly cluster: string;
  readonly files: ServerFiles;
}

export interface BackupDependencies extends BackupCommandDependencies, DumpDependencies {
  readonly store: Store;
  readonly repository: Repository;
  /** The server's settings and certificates. Missing paths are skipped. */
  readonly settingsPaths: readonly string[];
  /** Undefined on a server without a member. */
  readonly saveStore: ((path: string) => Promise<unknown>) | undefined;
}

/** The caller must hold the server's lock. Rejects with an OperationError unless all was saved. */
export async function backUpServer(
  server: Server,
  dependencies: BackupDependencies,
): Promise<void> {
  const { store, repository, warn } = dependencies;
  const startedAt = Date.now();
  const cluster = await readClusterState(store);
  const before = cluster.backups.get(server.agent)?.value;
  const writer = { tags: tagsOf(server), warn };
  const problems: string[] = [];
  let succeededAt = before?.succeededAt;
  try {
    const tags = await prepareData(server, cluster, dependencies, problems);
    problems.push(...(await saveFiles(server, tags, writer, dependencies)));
    problems.push(...(await saveDumps(server.cluster, writer, dependencies)));
    if (problems.length === 0) succeededAt = startedAt;
    problems.unshift(...(await findSecondWriter(server, repository)));
    if (before && dayOf(before.startedAt) !== dayOf(startedAt)) {
      await forgetOldDumps(repository, writer);
      await thinOut(repository, writer, [...cluster.data.keys()]);
    }
  } catch (error) {
    problems.unshift(errorText(error));
  }
  const error = problems.slice(0, 3).join("; ").replace(/\.$/, "") || undefined;
  const isReported = error === undefined ? undefined : before?.isReported;
  const record: BackupRecord = { startedAt, succeededAt, error, host: hostname(), isReported };
  // If backups have been turned off meanwhile, a record would become overdue.
  const conditions = (await store.readKeys([destinationKey])).entries.map(unchangedEntry);
  if (!(await readSettings(store))?.isOff)
    await store.commit(conditions, [putJson(keys.backup(server.agent), record)]);
  if (error !== undefined) throw new OperationError(`The backup has failed: ${error}`);
}

/** Saves the files as they are, without dumps, the store or a record. */
export async function backUpWithoutStore(
  server: Server,
  dependencies: Pick<BackupDependencies, "repository" | "settingsPaths" | "warn">,
): Promise<void> {
  const names = await systemDisk.list(server.files.kept);
  const tags = ["unverified", ...names.map((name) => `data=${withoutCaseTag(name)}`)];
  const writer = { tags: tagsOf(server), warn: dependencies.warn };
  await saveFiles(server, tags, writer, { ...dependencies, saveStore: undefined });
}

/**
 * Returns a tag for the present stop of all workers that use the data, or undefined if one may run.
 * Starting a worker changes the revision of its record. A snapshot that has the present tag
 * therefore has every write of those workers, whatever the servers' clocks say.
 */
export function stoppedTag(cluster: ClusterState, owner: string): string | undefined {
  const users = usersOfData(cluster, owner).map((name) => cluster.workers.get(name));
  // The processes of an offline agent can outlive their slots.
  const isOnline = cluster.agents.has(cluster.data.get(owner)?.agent ?? "");
  if (!isOnline || users.some((it) => !it?.written?.value.stopped || it.slots.size > 0)) return;
  return `stopped=${owner}@${users.map((it) => it?.written?.entry.modRevision).join("+")}`;
}

/** Runs the dumps, adds their failures to `problems`, and returns the tags for this server's data. */
async function prepareData(
  { identity, files }: Server,
  cluster: ClusterState,
  dependencies: BackupDependencies,
  problems: string[],
): Promise<string[]> {
  const tags: string[] = [];
  for (const folder of await systemDisk.list(files.kept)) {
    const worker = withoutCaseTag(folder);
    if (cluster.data.get(worker)?.identity !== identity) continue;
    tags.push(`data=${worker}`, stoppedTag(cluster, worker) ?? "");
    tags.push(...(await runBackupCommands(files, cluster, worker, dependencies, problems)));
  }
  return tags.filter(Boolean);
}

/** Returns the problems that have left the snapshot incomplete. */
async function saveFiles(
  { agent, files }: Server,
  tags: readonly string[],
  writer: Writer,
  dependencies: Pick<BackupDependencies, "repository" | "settingsPaths" | "saveStore">,
): Promise<string[]> {
  const { repository, settingsPaths, saveStore } = dependencies;
  const problems: string[] = [];
  const words = [
    `--host=${agent}`,
    `--exclude=${lastSettingsPath}`,
    ...tags.map((it) => `--tag=${it}`),
  ];
  await using _ = await temporaryFolder(files.saved);
  for (const name of await systemDisk.list(files.kept)) {
    const source = { worker: withoutCaseTag(name), directory: join(files.kept, name) };
    const { replaced, failures, notices } = await copyDatabases(
      source,
      join(files.databases, name),
      files,
    );
    for (const notice of notices) writer.warn(notice);
    words.push(...replaced.map((path) => `--exclude=${literalPattern(path)}`));
    if (failures.length === 0) continue;
    const problem = `a database of ${withoutCaseTag(name)} was not copied`;
    writer.warn(`${problem}:\n${failures.join("\n")}`);
    problems.push(problem);
    words.push(`--tag=partial=${withoutCaseTag(name)}`);
  }
  await saveStore?.(files.store).then(
    () => words.push("--tag=store"),
    (error) => problems.push(`the store was not saved: ${errorText(error)}`),
  );
  const paths = [...settingsPaths, files.identity, files.kept, files.saved].filter(existsSync);
  const saved = await repository.save([...words, ...paths], writer);
  const unread = saved.unread.filter(({ path }) => existsSync(path));
  for (const { path, message } of unread.slice(0, 20)) writer.warn(`${path}: ${message}`);
  return unread.length > 0 ? [...problems, "some files could not be read"] : problems;
}

/** Reports another cluster that has written between this server's last two backups. */
async function findSecondWriter({ agent, cluster }: Server, repository: Repository) {
  const all = await repository.list();
  const previous = all.filter((it) => it.hostname === agent && clusterOf(it) === cluster).at(-2);
  const other =
    previous && all.slice(all.indexOf(previous)).find((it) => clusterOf(it) !== cluster);
  const remedy = "Turn off the servers from before the restore, or the trial's backups";
  return other
    ? [`a server ${other.hostname} of another cluster writes to the same location. ${remedy}`]
    : [];
}

function tagsOf({ identity, cluster }: Server): string[] {
  return [`id=${identity}`, `cluster=${cluster}`];
}

function dayOf(ms: number): number {
  return Math.floor(ms / 86_400_000);
}
