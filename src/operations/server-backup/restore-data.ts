// Replaces one worker's kept data with that of a backup, and pins the worker to this server. That
// serves to go back in time, to leave a server that is lost, and to move between two live servers.
// A move requires a backup from the present stop of the worker, so that it loses no write.
//
// The worker runs until the download is complete. A note on disk then lists the workers that this
// command stops, so that a repeated command starts them again even if the first one was killed.
//
// The lost server may return, and may even have kept running the worker. It then finds its orders
// gone and stops the processes. The pin's `replaces` makes its agent set the stale data aside.

import { join } from "node:path";
import { OperationError } from "../../base/operation-error.ts";
import { withCaseTag } from "../../io/disk/letter-case.ts";
import type { Host } from "../../io/process/system-host.ts";
import { requireUnused, usersOfData } from "../../scheduler/control/change-data.ts";
import type { Author } from "../../scheduler/control/worker-changes.ts";
import { keys } from "../../scheduler/model/keys.ts";
import { appOf } from "../../scheduler/model/names.ts";
import { type ClusterState, readClusterState } from "../../scheduler/planner/cluster-state.ts";
import { putJson, unchangedKey } from "../../scheduler/store/store.ts";
import { type Server, stoppedTag } from "./back-up-server.ts";
import { describeRestoredDump, dumpsOf } from "./dumps-in-files.ts";
import {
  chooseSnapshot,
  isSnapshotId,
  type Repository,
  type Snapshot,
  timeOf,
  workersIn,
} from "./repository.ts";
import { type giveToApp, placeKeptData, temporaryFolder } from "./server-files.ts";

export interface DataRestoreOptions extends Server {
  readonly worker: string;
  readonly to?: string | undefined;
}

export interface DataRestoreDependencies {
  readonly author: Author;
  readonly repository: Repository;
  readonly host: Host;
  readonly giveToApp: typeof giveToApp;
  /** Rejects if the user declines. `lostAgent` is the offline agent that has the data, if any. */
  confirm(snapshot: Snapshot, lostAgent: string | undefined): Promise<void>;
  /** Resolves when the workers have stopped, or are ready. */
  setStopped(workers: string[], isStopped: boolean): Promise<void>;
}

/** The caller must hold the server's lock. Returns the steps that remain for the user. */
export async function restoreData(
  options: DataRestoreOptions,
  { author, repository, host, giveToApp, confirm, setStopped }: DataRestoreDependencies,
): Promise<string[]> {
  const { agent, identity, files, worker, to } = options;
  const { store, events, by } = author;
  const all = await repository.list();
  const initial = await readClusterState(store);
  const holder = `id=${initial.data.get(worker)?.identity}`;
  const isTrusted = ({ tags = [] }: Snapshot) =>
    !tags.includes("unverified") || tags.includes(holder) || isSnapshotId(to ?? "");
  const own = all.filter((it) => workersIn(it).data.includes(worker) && isTrusted(it));
  const snapshot = chooseSnapshot(own, `the data of ${worker}`, to, options.cluster);
  const other = findOtherHolder(initial, snapshot, options);
  await confirm(snapshot, other?.isOnline ? undefined : other?.agent);
  await using _ = await temporaryFolder(files.download);
  const paths = [files.kept, files.databases].map((folder) => join(folder, withCaseTag(worker)));
  await repository.download(snapshot, files.download, paths);

  const note = join(files.work, `${withCaseTag(worker)}.stopped`);
  const earlier = (await host.read(note))?.split("\n") ?? [];
  const before = await readClusterState(store);
  findOtherHolder(before, snapshot, options);
  const running = usersOfData(before, worker).filter((name) => {
    const record = before.workers.get(name)?.written?.value;
    return record && (!record.stopped || earlier.includes(name));
  });
  await host.write(note, running.join("\n"));
  if (running.length > 0) await setStopped(running, true);

  const key = keys.data(worker);
  const [entry] = (await store.readKeys([key])).entries;
  const cluster = await readClusterState(store);
  const replaces =
    findOtherHolder(cluster, snapshot, options)?.identity ?? cluster.data.get(worker)?.replaces;
  const conditions = [unchangedKey(key, entry), ...requireUnused(cluster, worker)];
  await placeKeptData(files, worker, giveToApp);
  await host.run("sync", "--file-system", files.kept);
  const pin = putJson(key, { agent, identity, replaces });
  if (!(await store.commit(conditions, [pin])).committed)
    throw new OperationError(`${worker} was changed during the restore`, "repeat the command");
  const message = `${worker}: restored the data of ${timeOf(snapshot)} on agent ${agent} (by ${by})`;
  await events.write([{ kind: "change", worker, agent, message }]);
  if (running.length > 0) await setStopped(running, false);
  await host.remove(note);
  const steps = dumpsOf(cluster, worker).length > 0 ? [describeRestoredDump(worker)] : [];
  if (!cluster.workers.get(worker)?.written)
    return [`${worker} is not deployed. \`portal deploy --reuse-data\` starts it with this data`];
  if (running.length > 0) return steps;
  return [`${worker} is stopped. \`portal start --app ${appOf(worker)}\` starts it`, ...steps];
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
