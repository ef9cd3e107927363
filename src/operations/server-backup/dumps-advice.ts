// Words the messages of a restore about an app whose dumps stream into the backups. Its database is
// usually on another machine and has survived, so they never present a load as the next step.

import { OperationError } from "../../base/operation-error.ts";
import type { ClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import { listDumps } from "./dumps-catalog.ts";
import { homesIn, type Snapshot, workersIn } from "./repository.ts";

const ifLost = "Only if the database has lost its data, read `portal data load --help`";

/**
 * Throws if the worker has only dumps. The backups from a time when it kept files would pin it to a
 * server again, and a restore of its home would stop it on every server. The user must therefore select
 * such a backup with `to`.
 */
export function refuseDumpOnlyWorker(
  cluster: ClusterState,
  snapshots: readonly Snapshot[],
  { worker, to }: { readonly worker: string; readonly to?: string | undefined },
): void {
  const spec = cluster.workers.get(worker)?.written?.value.spec;
  const hasDumps = spec ? spec.dumpCommand : listDumps(snapshots, worker).length > 0;
  const hasHome = snapshots.some((it) => homesIn(it).includes(worker));
  const hasFiles = hasHome || snapshots.some((it) => workersIn(it).data.includes(worker));
  if (!hasDumps || spec?.keep?.length || (hasFiles && (to !== undefined || !spec))) return;
  const aboutHome = hasHome ? "To restore its home directory, select a backup with --to. " : "";
  throw new OperationError(
    `There is nothing to restore: ${worker} has no kept data, and its backups are dumps of its database`,
    `it runs on any server without a restore. ${aboutHome}${ifLost}`,
  );
}

/** Returns a note for each of the workers that has a dump command. */
export function describeStreamedDumps(cluster: ClusterState, workers: Iterable<string>): string[] {
  return [...workers]
    .filter((name) => cluster.workers.get(name)?.written?.value.spec.dumpCommand)
    .map((name) => `The restore has not changed the database of ${name}. ${ifLost}`);
}
