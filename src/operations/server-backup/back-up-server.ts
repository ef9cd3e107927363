// Takes one backup of this server, and records the result in the store.
//
// A failure of one app's data, dump or database does not keep the other files from being saved. A run
// that is killed or cannot reach the store records nothing, and the planner then reports it as overdue.
//
// Only the store knows whose kept data this server holds. A server that was cut off, and whose app
// has since been restored elsewhere, therefore never offers its stale copy as that app's backup.
// Without the store, it marks the snapshot as unverified, and a restore makes that check instead.

import { join } from "node:path";
import { parseJsonObject } from "../../base/encoding/try-parse-json.ts";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { withoutCaseTag } from "../../io/disk/letter-case.ts";
import { readTextFile, writeTextFile } from "../../io/disk/text-file.ts";
import { usersOfData } from "../../scheduler/commands/data/change-data.ts";
import {
  type ClusterState,
  readClusterState,
} from "../../scheduler/planner/state/cluster-state.ts";
import { type BackupRecord, describeDamage } from "../../scheduler/shared/model/backups.ts";
import { dataRecordSchema } from "../../scheduler/shared/model/kept-data.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { appOf, isName } from "../../scheduler/shared/model/names.ts";
import { putJson, type Store, unchangedEntry } from "../../scheduler/shared/store/store.ts";
import { checkBackupPrograms } from "./backup-programs.ts";
import { destinationKey, readSettings } from "./backup-settings.ts";
import { inspectData } from "./collect-data.ts";
import { type BackupCommandDependencies, runBackupCommands } from "./dumps-in-files.ts";
import { type DumpDependencies, forgetOldDumps, saveDumps } from "./dumps-save.ts";
import { clusterOf, type Snapshot, type Writer } from "./repository.ts";
import { thinOut } from "./retention.ts";
import { type SaveDependencies, type SavedFiles, saveFiles } from "./save-files.ts";
import type { Server } from "./server.ts";
import type { ServerFiles } from "./server-files.ts";
import { tryRestore } from "./trial-restore.ts";
import { forgetDamaged } from "./verify-backup.ts";

export type { Server };

export interface BackupDependencies
  extends BackupCommandDependencies,
    DumpDependencies,
    Omit<SaveDependencies, "writer"> {
  readonly store: Store;
  /** The owner has asked to delete the snapshots that cannot be repaired. */
  readonly forgetsDamaged?: boolean | undefined;
}

/** The state of one backup, whose steps update the record and add problems. */
interface Attempt {
  readonly cluster: ClusterState;
  readonly before: BackupRecord | undefined;
  readonly record: BackupRecord;
  readonly problems: string[];
}

/** The caller must hold the server's lock. Rejects with an OperationError unless all was saved. */
export async function backUpServer(
  server: Server,
  dependencies: BackupDependencies,
): Promise<void> {
  const { store, warn } = dependencies;
  const startedAt = Date.now();
  const cluster = await readClusterState(store);
  const before = cluster.backups.get(server.agent)?.value;
  const { succeededAt, checked, trial, damaged } = before ?? {};
  const record: BackupRecord = { startedAt, succeededAt, checked, trial, damaged };
  const problems: string[] = [];
  await runSteps(server, { cluster, before, record, problems }, dependencies).catch((error) =>
    problems.unshift(errorText(error)),
  );
  record.error = problems.slice(0, 3).join("; ").replace(/\.$/, "") || undefined;
  if (record.error !== undefined) record.isReported = before?.isReported;
  if (record.damaged && record.damaged <= (damaged ?? 0))
    record.isDamageReported = before?.isDamageReported;
  for (const problem of [...problems.slice(3), describeDamage(record)]) if (problem) warn(problem);
  // If backups have been turned off meanwhile, a record would become overdue.
  const conditions = (await store.readKeys([destinationKey])).entries.map(unchangedEntry);
  if (!(await readSettings(store))?.isOff)
    await store.commit(conditions, [putJson(keys.backup(server.agent), record)]);
  if (record.error) throw new OperationError(`The backup has failed: ${record.error}`);
}

/**
 * Saves the files without dumps, the store or a record, and warns of what the snapshot lacks. It
 * checks the kept data against the records that the last regular backup has read.
 */
export async function backUpWithoutStore(
  server: Server,
  dependencies: Pick<BackupDependencies, "repository" | "settingsPaths" | "warn">,
): Promise<void> {
  const { files } = server;
  const { warn } = dependencies;
  const names = (await systemDisk.list(files.kept).catch(() => [])).map(withoutCaseTag);
  const known = parseJsonObject(await readTextFile(systemDisk, recordsPath(files))) ?? {};
  const workers = [...names.filter(isName), ...Object.keys(known)];
  const records = new Map(workers.map((it) => [it, dataRecordSchema.safeParse(known[it]).data]));
  const apps = (await readTextFile(systemDisk, appsPath(files)))?.split("\n").filter(isName) ?? [];
  const problems: string[] = [];
  await saveFiles(
    server,
    { records, apps, tags: ["unverified"], position: undefined },
    { ...dependencies, writer: writerOf(server, warn), saveStore: undefined },
    problems,
  );
  for (const problem of problems) warn(problem);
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

async function runSteps(server: Server, attempt: Attempt, dependencies: BackupDependencies) {
  const { cluster, before, record, problems } = attempt;
  const { repository, forgetsDamaged } = dependencies;
  const writer = writerOf(server, dependencies.warn);
  await checkBackupPrograms();
  const { records, apps, tags } = await prepareData(server, attempt, dependencies);
  const options = { records, apps, tags, position: record.checked };
  const saved = await saveFiles(server, options, { ...dependencies, writer }, problems);
  const linking = [...saved.data].flatMap(([worker, it]) => (it.outsideLinks[0] ? worker : []));
  if (linking.length > 0) record.withOutsideLinks = linking;
  record.checked = saved.position;
  record.damaged = saved.damaged || undefined;
  const snapshots = await repository.list();
  if (problems.length === 0) await runTrialIfDue(server, attempt, saved, snapshots, dependencies);
  problems.push(...(await saveDumps(server.cluster, writer, dependencies)));
  if (problems.length === 0) record.succeededAt = record.startedAt;
  problems.unshift(...findSecondWriter(server, snapshots));
  if (forgetsDamaged && record.damaged) {
    await forgetDamaged(repository, writer);
    record.damaged = undefined;
  }
  if (forgetsDamaged || (before && dayOf(before.startedAt) !== dayOf(record.startedAt))) {
    await forgetOldDumps(repository, writer);
    await thinOut(repository, writer, [...cluster.data.keys()]);
  }
}

/** Finds the data that this server holds, and runs the dumps that write into it. */
async function prepareData(
  server: Server,
  { cluster, problems }: Attempt,
  dependencies: BackupDependencies,
) {
  const { identity, files } = server;
  const held = [...cluster.data].filter(([, it]) => it.identity === identity && !it.isDeleting);
  const apps = [...new Set([...cluster.workers.keys()].map(appOf))];
  // A full disk must not prevent the backup.
  await systemDisk
    .makeFolder(files.work)
    .then(() =>
      writeTextFile(systemDisk, recordsPath(files), JSON.stringify(Object.fromEntries(held))),
    )
    .then(() => writeTextFile(systemDisk, appsPath(files), apps.join("\n")))
    .catch(() => {});
  const tags: string[] = [];
  for (const [worker, record] of held) {
    // Saving the files reports the problem. A dump would be written into the bare mount point.
    const found = await inspectData(server, worker, record).catch(() => undefined);
    if (!found || found.problem || found.paths.length === 0) continue;
    tags.push(stoppedTag(cluster, worker) ?? "");
    tags.push(...(await runBackupCommands(files, cluster, worker, dependencies, problems)));
  }
  return { records: new Map(held), apps, tags: tags.filter(Boolean) };
}

/** A trial is due each day, for the first backup in a location, and for the first of an app. */
async function runTrialIfDue(
  server: Server,
  { record, problems }: Attempt,
  saved: SavedFiles,
  snapshots: readonly Snapshot[],
  { repository, warn }: BackupDependencies,
): Promise<void> {
  const { startedAt, trial } = record;
  const workers = [...saved.data.keys()];
  const isCovered = trial && workers.every((worker) => trial.workers.includes(worker));
  const isFirst = ownSnapshots(server, snapshots).length === 1;
  if (isCovered && !isFirst && dayOf(trial.at) === dayOf(startedAt)) return;
  const snapshot = snapshots.find((it) => it.short_id === saved.id);
  if (!snapshot) throw new OperationError(`the snapshot ${saved.id} has disappeared`);
  problems.push(...(await tryRestore({ repository, snapshot, files: server.files }, saved, warn)));
  if (problems.length === 0)
    record.trial = { at: startedAt, workers, hasStore: saved.storeBytes !== undefined };
}

/** Reports another cluster that has written between this server's last two backups. */
function findSecondWriter(server: Server, all: readonly Snapshot[]): string[] {
  const previous = ownSnapshots(server, all).at(-2);
  const other =
    previous && all.slice(all.indexOf(previous)).find((it) => clusterOf(it) !== server.cluster);
  const remedy = "Turn off the servers from before the restore, or the trial's backups";
  return other
    ? [`a server ${other.hostname} of another cluster writes to the same location. ${remedy}`]
    : [];
}

function ownSnapshots({ agent, cluster }: Server, all: readonly Snapshot[]): Snapshot[] {
  return all.filter((it) => it.hostname === agent && clusterOf(it) === cluster);
}

function writerOf({ identity, cluster }: Server, warn: Writer["warn"]): Writer {
  return { tags: [`id=${identity}`, `cluster=${cluster}`], warn };
}

function recordsPath(files: ServerFiles): string {
  return join(files.work, "records.json");
}

function appsPath(files: ServerFiles): string {
  return join(files.work, "apps.txt");
}

function dayOf(ms: number): number {
  return Math.floor(ms / 86_400_000);
}
