// Reads a worker's generations, and derives which of them led to the current one. Rollbacks choose
// their target from that lineage, and agents keep the releases that a rollback would restore.

import { releaseId } from "../model/artifact.ts";
import { keys, prefixes } from "../model/keys.ts";
import {
  type DeploymentRecord,
  deploymentRecordSchema,
  type RevisionRecord,
  revisionRecordSchema,
} from "../model/records.ts";
import { recordsUnder } from "../store/record.ts";
import type { Store } from "../store/store.ts";
import { type FoundWorker, workerIn } from "./find-worker.ts";

export interface WorkerHistory {
  readonly found: FoundWorker | undefined;
  /** The stored generations, oldest first. */
  readonly revisions: readonly RevisionRecord[];
  readonly deployment: DeploymentRecord | undefined;
}

/** Reads a worker and its history in one call. */
export async function readWorkerHistory(
  store: Pick<Store, "read">,
  name: string,
): Promise<WorkerHistory> {
  const wanted = [keys.worker(name), `${prefixes.revisions}${name}/`, keys.deployment(name)];
  const { entries } = await store.read(wanted);
  const own = entries.filter(({ key }) => key === keys.deployment(name));
  const [deployment] = recordsUnder(own, prefixes.deployments, deploymentRecordSchema);
  const revisions = recordsUnder(entries, prefixes.revisions, revisionRecordSchema);
  return { found: workerIn(entries, name), revisions, deployment };
}

/** Lists the ids of the running release and of those that repeated rollbacks would restore, in that order. */
export function rollbackReleases({ revisions, deployment }: WorkerHistory): string[] {
  const outcomes = new Map(deployment?.history.map((one) => [one.generation, one.state]));
  const ids = lineageOf(revisions).flatMap(({ generation, spec: { artifact } }) => {
    const outcome = outcomes.get(generation);
    return artifact && outcome !== "failed" && outcome !== "replaced" ? releaseId(artifact) : [];
  });
  return [...new Set(ids)];
}

/**
 * Lists the generations that led to the newest one, newest first. It omits those that a rollback
 * has undone, so that repeated rollbacks go further back instead of alternating.
 */
export function lineageOf(revisions: readonly RevisionRecord[]): RevisionRecord[] {
  let newest = Number.POSITIVE_INFINITY;
  return revisions.toReversed().filter((revision) => {
    if (revision.generation > newest) return false;
    newest = targetOf(revision) ?? newest;
    return true;
  });
}

/** Returns the generation to which a rollback has returned, or undefined for any other change. */
export function targetOf({ reason }: RevisionRecord): number | undefined {
  return Number(/^rolled back to (\d+)/.exec(reason)?.[1]) || undefined;
}
