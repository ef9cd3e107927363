// Shows what applying workers would change. It runs the real change on a store that keeps the
// writes to itself, so a preview cannot disagree with the change, and fails for the same reasons.

import { keys, prefixes } from "../model/keys.ts";
import { specsDiffer } from "../model/spec-changes.ts";
import type { WorkerSpec } from "../model/worker-spec.ts";
import type { Entry, Store } from "../store/store.ts";
import type { AppliedView } from "../transfer/operations-api.ts";
import { differences } from "../view/history-view.ts";
import { type Applied, applyWorkers, type WorkerToApply } from "./apply-workers.ts";
import type { Author } from "./worker-changes.ts";

/** Names of variables whose values are hidden, although they are not declared as secrets. */
const secretName = /PASS|PWD|SECRET|TOKEN|KEY|CREDENTIAL|AUTH|PRIVATE|SALT|DSN|WEBHOOK/i;
const urlPassword = /(:\/\/[^/:@\s]*:)[^@\s]{1,1000}@/g;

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
  const { spec, stopped, generation } = record;
  const before = previous?.spec;
  const isSecret = (name: string) =>
    secretName.test(name) || [spec, before].some((it) => it && Object.hasOwn(it.secrets, name));
  const after = withoutSecrets(spec, isSecret, (name, value) =>
    before && Object.hasOwn(before.environment, name) && before.environment[name] !== value
      ? "(hidden, changed)"
      : "(hidden)",
  );
  const { run, count, environment } = after;
  const changes = before
    ? differences(
        withoutSecrets(before, isSecret, () => "(hidden)"),
        after,
        "",
      )
    : differences({ environment: {} }, { run, count, environment }, "");
  const hasOnlyHidden = before && changes.length === 0 && specsDiffer(before, spec);
  if (hasOnlyHidden) changes.push("the password in a URL has changed");
  const isStarted = !stopped && spec.count > 0 && !spec.schedule;
  return {
    name: spec.name,
    outcome: !isNew ? "unchanged" : existed ? "changed" : "created",
    restarts: isStarted && previous !== undefined && previous.generation !== generation,
    changes: isNew ? changes : [],
  };
}

function withoutSecrets(
  spec: WorkerSpec,
  isSecret: (name: string) => boolean,
  placeholder: (name: string, value: string) => string,
): WorkerSpec {
  const variables = Object.entries(spec.environment).map(([name, value]) => {
    const hasPassword = value.search(urlPassword) >= 0;
    return [name, isSecret(name) || hasPassword ? placeholder(name, value) : value];
  });
  const text = JSON.stringify({ ...spec, environment: Object.fromEntries(variables) });
  // Commands, checks and artifacts can contain URLs as well.
  return JSON.parse(text, (_, value) =>
    typeof value === "string" ? value.replace(urlPassword, "$1(hidden)@") : value,
  );
}

/** Returns a store whose commits succeed. Only its own reads of a worker's key see them. */
function withoutWrites(store: Store, uploadKeys: readonly string[]): Store {
  const written = new Map<string, Entry>();
  const overlay: Pick<Store, "read" | "readKeys" | "commit"> = {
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
