// Replaces one worker's kept data with that of a backup, and pins the worker to this server. That
// serves to go back in time, to leave a server that is lost, and to move between two live servers.
// A move requires a backup from the present stop of the worker, so that it loses no write.
//
// A restore replaces the paths that the backup has. Any other path stays as it is, because the
// backup says nothing about it. If such a path is missing, the store stops promising it.
//
// The app's home directory returns from the same backup. An app without kept data gets only its home,
// on this server, and is not pinned.
//
// The lost server may return, and may even have kept running the worker. It then finds its orders
// gone and stops the processes. The pin's `replaces` makes its agent set the stale data aside.

import { randomUUID } from "node:crypto";
import { errorText } from "../../base/error-text.ts";
import { InterruptedError, OperationError } from "../../base/operation-error.ts";
import { systemTreeDisk as disk } from "../../io/disk/tree-disk.ts";
import type { Host } from "../../io/process/system-host.ts";
import { ownRecord, replaceData } from "../../scheduler/commands/data/replace-data.ts";
import {
  agentOf,
  type ClusterState,
  readClusterState,
} from "../../scheduler/planner/state/cluster-state.ts";
import type { Author, Changed } from "../../scheduler/shared/changes/worker-changes.ts";
import { inspectKeptData } from "../../scheduler/shared/kept-data/kept-inventory.ts";
import { pathOfEntry } from "../../scheduler/shared/kept-data/kept-layout.ts";
import { settleRestore } from "../../scheduler/shared/kept-data/settle-restore.ts";
import { appOf } from "../../scheduler/shared/model/names.ts";
import { readServers, wasLostBy } from "../../scheduler/shared/store/server-records.ts";
import { type Server, stoppedTag } from "./back-up-server.ts";
import { describeStreamedDumps, refuseDumpOnlyWorker } from "./dumps-advice.ts";
import { describeRestoredDump, dumpsOf } from "./dumps-in-files.ts";
import {
  chooseSnapshot,
  homesIn,
  isSnapshotId,
  type Repository,
  type Snapshot,
  timeOf,
  workersIn,
} from "./repository.ts";
import { dumpMarkerOf, type giveToApp } from "./server-files.ts";
import { listKeptData } from "./snapshot-data.ts";
import { damageError, requireVolumes, stageKeptData } from "./stage-kept-data.ts";

export interface DataRestoreOptions extends Server {
  readonly worker: string;
  readonly to?: string | undefined;
  /** Whether to restore SQLite databases that fail their check. */
  readonly allowDamaged?: boolean | undefined;
}

export interface DataRestoreDependencies {
  readonly author: Author;
  readonly repository: Repository;
  readonly host: Host;
  readonly giveToApp: typeof giveToApp;
  /** Cancels the restore. The repository must obey it too. */
  readonly signal?: AbortSignal;
  /** Rejects if the user declines. */
  confirm(snapshot: Snapshot, warnings: readonly string[]): Promise<void>;
  /** Resolves when the workers have stopped. */
  stop(workers: string[], timeoutMs: number): Promise<void>;
  /** Resolves when the started workers are ready. */
  awaitStart(started: readonly Changed[], timeoutMs?: number): Promise<void>;
}

export interface DataRestoreResult {
  /** The real directories that have the replaced data. */
  readonly rescued: readonly string[];
  /** The steps that remain for the user. */
  readonly steps: readonly string[];
}

/** The time that an agent gets to stop a worker beyond its grace period, or to start it again. */
const agentTimeoutMs = 45_000;

/** The caller must hold the server's lock and the lock of restores. */
export async function restoreData(
  options: DataRestoreOptions,
  dependencies: DataRestoreDependencies,
): Promise<DataRestoreResult> {
  const { agent, identity, files, worker } = options;
  const { author, repository, host, signal } = dependencies;
  const site = { disk, dataFolder: files.agentFolder, worker };
  await settleRestore(site, author);
  const { snapshot, names } = await planRestore(options, dependencies);
  const marker = dumpMarkerOf(files, worker);
  const hadMarker = (await host.read(marker)) !== undefined;
  const steps: string[] = [];
  const stage = async () => {
    const source = { repository, snapshot, files };
    const { staging, damaged, unchecked, absent } = await stageKeptData(
      source,
      worker,
      names,
      dependencies.giveToApp,
    );
    if (damaged.length > 0 && !options.allowDamaged) throw damageError(worker, snapshot, damaged);
    steps.push(...damaged.map((line) => `This database is damaged: ${line}`), ...unchecked);
    // Release 0.4.0 did not save a file that had replaced its link.
    steps.push(
      ...absent.map((path) => `The backup has no ${path}, so ${worker} is now without that file`),
    );
    return staging;
  };
  const { failure, rescued, started } = await replaceData(
    { ...site, agent, identity, id: randomUUID() },
    {
      ...{ author, signal, stage },
      check: (cluster) => void findOtherHolder(cluster, snapshot, options),
      stop: (workers, cluster) => dependencies.stop(workers, stopTimeoutMs(cluster, workers)),
      beforeCommit: () => host.write(marker, ""),
    },
  );
  if (failure) {
    if (!hadMarker) await host.remove(marker).catch(() => {});
    throw await describeFailure(worker, failure, started, dependencies);
  }
  const message = `${worker}: restored the data of ${timeOf(snapshot)} on agent ${agent} (by ${author.by})`;
  await author.events.write([{ kind: "change", worker, agent, message }]);
  try {
    if (started.length > 0) await dependencies.awaitStart(started);
    const cluster = await readClusterState(author.store);
    steps.unshift(...describeNextSteps(cluster, worker, started));
    const hosts = [...(cluster.workers.get(worker)?.slots.values() ?? [])].map(agentOf);
    if (names.length === 0 && hosts.length > 0 && !hosts.includes(agent))
      steps.push(
        `${worker} runs on ${hosts[0]}, with the home directory that it has there. To use the backup, run \`sudo portal data restore ${worker} --to ${snapshot.short_id}\` on that server`,
      );
  } catch (error) {
    const where = rescued.length > 0 ? ` Its previous data is in ${rescued.join(" and ")}.` : "";
    throw new OperationError(
      `${worker} has the restored data and has been started, but is not known to be ready.${where}\n${errorText(error)}`,
      (error as OperationError).hint,
    );
  }
  return { rescued, steps };
}

/** Chooses the backup and has it confirmed. It changes nothing. */
async function planRestore(
  options: DataRestoreOptions,
  { author, repository, host, confirm }: DataRestoreDependencies,
) {
  const { files, worker, to } = options;
  const all = await repository.list();
  const cluster = await readClusterState(author.store);
  refuseDumpOnlyWorker(cluster, all, options);
  const ofHome = planHomeRestore(options, cluster, all);
  if (ofHome) {
    await confirm(ofHome.snapshot, ofHome.warnings);
    return { snapshot: ofHome.snapshot, names: [] };
  }
  const holder = `id=${cluster.data.get(worker)?.identity}`;
  const servers = await readServers(author.store);
  // Servers that a recovery has given up can return together, and write with their old store.
  const mayBeStale = ({ tags, hostname, time }: Snapshot) =>
    tags?.includes("unverified") || wasLostBy(servers, hostname, Date.parse(time));
  const isTrusted = (it: Snapshot) =>
    !mayBeStale(it) || it.tags?.includes(holder) || isSnapshotId(to ?? "");
  const own = all.filter((it) => workersIn(it).data.includes(worker) && isTrusted(it));
  const snapshot = chooseSnapshot(own, `the data of ${worker}`, to, options.cluster);
  const other = findOtherHolder(cluster, snapshot, options);
  const record = ownRecord(cluster, options);
  const kept = await inspectKeptData(disk, files.agentFolder, worker, record);
  await requireVolumes(host, files, worker, { ...kept, agent: options.agent });
  const names = await listKeptData({ repository, snapshot, files }, worker);

  const restored = names.map(pathOfEntry);
  const staying = kept.paths.map(({ path }) => path).filter((path) => !restored.includes(path));
  const promised = cluster.data.get(worker)?.paths ?? [];
  const lost = promised.filter((path) => !restored.includes(path) && !staying.includes(path));
  const warnings = [
    ...staying.map((path) => `the backup does not have ${path}, which stays as it is`),
    ...lost.map((path) => `neither the backup nor this server has ${path}, which starts anew`),
  ];
  if (homesIn(snapshot).includes(worker))
    warnings.push(`the home directory of ${worker} is replaced too`);
  else if (all.some((it) => homesIn(it).includes(worker)))
    warnings.push("the backup does not have the home directory, which stays as it is");
  if (kept.missing.length > 0)
    warnings.push(
      `${kept.missing.join(", ")} of ${worker} is missing here. If it is on a volume that is not mounted, mount that instead`,
    );
  if (other && !other.isOnline)
    warnings.push(`if ${other.agent} is only cut off, it still runs ${worker}. Turn it off`);
  await confirm(snapshot, warnings);
  return { snapshot, names };
}

/**
 * Chooses the backup for an app without kept data, or returns undefined if the restore concerns kept
 * data. Each server has its own home for an app, so the backups of this one come first.
 */
function planHomeRestore(
  { worker, agent, to, cluster: clusterId }: DataRestoreOptions,
  cluster: ClusterState,
  all: readonly Snapshot[],
) {
  const spec = cluster.workers.get(worker)?.written?.value.spec;
  const hasData = (it: Snapshot) => workersIn(it).data.includes(worker);
  const homes = all.filter((it) => homesIn(it).includes(worker));
  const needsData = cluster.data.has(worker) || (spec ? spec.keep?.length : all.some(hasData));
  if (homes.length === 0 || needsData) return undefined;
  const isAnyServer = isSnapshotId(to ?? "") || !homes.some((it) => it.hostname === agent);
  const usable = all.filter(
    (it) => hasData(it) || (homes.includes(it) && (isAnyServer || it.hostname === agent)),
  );
  const snapshot = chooseSnapshot(usable, `the home directory of ${worker}`, to, clusterId);
  if (hasData(snapshot)) return undefined;
  const lastOfEach = new Map(homes.map((it) => [it.hostname, it]));
  lastOfEach.delete(snapshot.hostname);
  const warnings = [...lastOfEach.values()].map(
    (it) =>
      `${worker} also had a home directory on ${it.hostname}. --to ${it.short_id} restores that one, from ${timeOf(it)}`,
  );
  return { snapshot, warnings };
}

/** Adds the state in which the failure has left the worker. */
async function describeFailure(
  worker: string,
  failure: OperationError,
  started: readonly Changed[],
  { awaitStart }: DataRestoreDependencies,
): Promise<OperationError> {
  let state = "";
  if (started.length > 0)
    state = await awaitStart(started, agentTimeoutMs).then(
      () => ", and it runs again",
      () => `, and it is starting again. See \`portal status --app ${appOf(worker)}\``,
    );
  return new (failure instanceof InterruptedError ? InterruptedError : OperationError)(
    `${failure.message}\nThe data of ${worker} is unchanged${state}`,
    failure.hint,
  );
}

function describeNextSteps(cluster: ClusterState, worker: string, started: readonly Changed[]) {
  const steps = dumpsOf(cluster, worker).length > 0 ? [describeRestoredDump(worker)] : [];
  steps.push(...describeStreamedDumps(cluster, [worker]));
  if (!cluster.workers.get(worker)?.written)
    return [`${worker} is not deployed. \`portal deploy --reuse-data\` starts it with this data`];
  if (started.length > 0) return steps;
  return [`${worker} is stopped. \`portal start --app ${appOf(worker)}\` starts it`, ...steps];
}

/** Workers that depend on each other stop in turn. */
function stopTimeoutMs({ workers }: ClusterState, names: readonly string[]): number {
  const graceMs = (name: string) => workers.get(name)?.written?.value.spec.stop.timeoutMs ?? 0;
  return names.reduce((sum, name) => sum + graceMs(name), agentTimeoutMs);
}

/** Returns the pin if it names another machine. Throws if that one is online and may have newer data. */
function findOtherHolder(
  cluster: ClusterState,
  { tags = [] }: Snapshot,
  { worker, identity }: DataRestoreOptions,
) {
  const pin = cluster.data.get(worker);
  if (!pin || pin.identity === identity) return undefined;
  const isOnline = cluster.agents.get(pin.agent)?.record?.identity === pin.identity;
  const hasAllWrites = [`id=${pin.identity}`, stoppedTag(cluster, worker)].every(
    (tag) => tag && tags.includes(tag),
  );
  if (!isOnline || hasAllWrites) return { ...pin, isOnline };
  const deploy = cluster.workers.has(worker) ? "" : "deploy it with --reuse-data, ";
  throw new OperationError(
    `Cannot restore ${worker} here: its data is on ${pin.agent}, which is online and may have newer writes`,
    `to move it, ${deploy}run \`portal stop --app ${appOf(worker)}\` and then \`portal data backup\` on ${pin.agent}, and repeat this command. If ${pin.agent} has only just failed, try again in a minute`,
  );
}
