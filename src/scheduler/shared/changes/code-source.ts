// Records where a worker's code came from. This is kept outside the specification, so that it
// restarts nothing and planners of earlier releases can still read the worker.
//
// The commit belongs to a generation, and a rollback restores it. The exclusions belong to the
// worker, so that a rollback does not make the next deploy upload a secret.
//
// A rebuild packs the code with a random id, which gives the same files another checksum. Agents and
// planners of every release then treat it as new code: they build it beside the serving release, and
// can roll it back. The id belongs to the worker as well, and later deploys repeat it. A deploy of
// unchanged files would otherwise return to the earlier build.

import { isDeepStrictEqual } from "node:util";
import type { GitCommit } from "../model/artifact.ts";
import { keys } from "../model/keys.ts";
import { revisionRecordSchema, type WorkerRecord } from "../model/records.ts";
import type { WorkerSpec } from "../model/worker-spec.ts";
import { parseRecord } from "../store/record.ts";
import { type Change, putJson, type Store } from "../store/store.ts";

export interface CodeSource {
  readonly exclude: string[];
  readonly commit: GitCommit | undefined;
  readonly rebuildId?: string | undefined;
}

/** Returns the fields of the worker's record that later deploys need. */
export function sourceNotes({ exclude, rebuildId }: CodeSource) {
  return { exclude, ...(rebuildId && { rebuildId }) };
}

/** Returns the commit of the worker's current generation, if `spec` has the same code. */
export async function inheritedCommit(
  store: Store,
  record: WorkerRecord,
  { artifact }: WorkerSpec,
): Promise<GitCommit | undefined> {
  if (!artifact || artifact.sha256 !== record.spec.artifact?.sha256) return undefined;
  return (await readRevision(store, record))?.commit;
}

/** Returns the write, if one is needed, that labels the current generation with another commit. */
export async function relabelGeneration(
  store: Store,
  record: WorkerRecord,
  commit: GitCommit | undefined,
): Promise<Change[]> {
  const revision = commit && (await readRevision(store, record));
  if (!revision || isDeepStrictEqual(revision.commit, commit)) return [];
  return [putJson(keys.revision(record.spec.name, record.generation), { ...revision, commit })];
}

async function readRevision(store: Store, { spec, generation }: WorkerRecord) {
  const [entry] = (await store.readKeys([keys.revision(spec.name, generation)])).entries;
  return entry && parseRecord(revisionRecordSchema, entry);
}
