// Shows what applying workers would change. It runs the real change on a store that keeps the
// writes to itself, so a preview cannot disagree with the change, and fails for the same reasons.

import {
  type Applied,
  applyWorkers,
  type WorkerToApply,
} from "../../shared/changes/apply-workers.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { isCurrent } from "../../shared/model/records.ts";
import type { Entry, Store } from "../../shared/store/store.ts";
import type { AppliedView } from "../api/operations-api.ts";
import { visibleChanges } from "../view/visible-changes.ts";

/**
 * Returns what `applyWorkers` would, and writes nothing. `uploads` are the checksums of the
 * artifacts that the real change would store first.
 */
export function previewWorkers(
  author: Author,
  workers: readonly WorkerToApply[],
  uploads: readonly string[] = [],
): Promise<Applied[]> {
  const store = withoutWrites(author.store, uploads.map(keys.artifact));
  return applyWorkers({ ...author, store, events: { write: async () => {} } }, workers);
}

/** Like `applyWorkers`, but changes no worker if the change of a later one would be refused. */
export async function applyAfterPreview(
  author: Author,
  workers: readonly WorkerToApply[],
): Promise<Applied[]> {
  if (workers.length > 1) await previewWorkers(author, workers);
  return applyWorkers(author, workers);
}

/** Describes the change of one worker, field by field and without secrets. */
export function appliedView({ record, previous, isNew, existed }: Applied): AppliedView {
  const { spec, stopped } = record;
  const changes = visibleChanges(previous?.spec, spec);
  const isStarted = !stopped && spec.count > 0 && !spec.schedule;
  return {
    name: spec.name,
    outcome: !isNew ? "unchanged" : existed ? "changed" : "created",
    restarts: isStarted && previous !== undefined && !isCurrent(record, previous.generation),
    changes: isNew ? changes : [],
  };
}

/** Returns a store whose commits succeed. Only its own reads of a worker's key see them. */
function withoutWrites(store: Store, uploadKeys: readonly string[]): Store {
  const written = new Map<string, Entry>();
  const overlay: Pick<Store, "read" | "readKeys" | "commit" | "pinsArtifacts"> = {
    pinsArtifacts: store.pinsArtifacts,
    async readKeys(wanted) {
      const [key = ""] = wanted;
      if (!uploadKeys.includes(key)) return store.readKeys(wanted);
      const value = Buffer.from(JSON.stringify({ bytes: 1, isComplete: true }));
      return { revision: 0, entries: [{ key, value, createRevision: 0, modRevision: 0 }] };
    },
    async read(wanted) {
      const entry = wanted.length === 1 ? written.get(wanted[0] ?? "") : undefined;
      return entry ? { revision: 0, entries: [entry] } : store.read(wanted);
    },
    async commit(_, changes) {
      for (const change of changes) {
        if (!("put" in change) || !change.put.startsWith(prefixes.workers)) continue;
        const [key, value] = [change.put, Buffer.from(change.value)];
        written.set(key, { key, value, createRevision: 0, modRevision: 0 });
      }
      return { committed: true, revision: 0 };
    },
  };
  return overlay as Store;
}
