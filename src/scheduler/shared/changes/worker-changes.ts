// All changes to a worker's desired state, shared by the command line, the HTTP API and an agent
// that settles a restore. Each change is one transaction that is conditional on the revision that
// was read, so concurrent changes are safe. model/spec-changes.ts defines which changes start a new
// generation.

import { isDeepStrictEqual } from "node:util";
import { pinArtifact } from "../artifacts/stored-artifacts.ts";
import type { GitCommit } from "../model/artifact.ts";
import { withStoredStop } from "../model/compat/filled-in-stop.ts";
import { ControlError } from "../model/control-error.ts";
import { keys, prefixes } from "../model/keys.ts";
import {
  generationsKept,
  orderRecordSchema,
  type RevisionRecord,
  restoredBy,
  resultRecordSchema,
  revisionRecordSchema,
  setbackRecordSchema,
  type WorkerRecord,
} from "../model/records.ts";
import { needsGeneration, specsDiffer } from "../model/spec-changes.ts";
import { changedSecrets } from "../model/spec-edits.ts";
import {
  describeExcess,
  type RequestedSpec,
  type WorkerSpec,
  withCount,
} from "../model/worker-spec.ts";
import type { EventWriter } from "../store/event-writer.ts";
import { recordsUnder } from "../store/record.ts";
import { type Change, maxCommitSteps, putJson, type Store } from "../store/store.ts";
import { belongsToApp, checkProcesses, keptBy, requireOwnSpec } from "./check-app.ts";
import { checkAddressIsFree } from "./check-ports.ts";
import { type CodeSource, inheritedCommit, relabelGeneration, sourceNotes } from "./code-source.ts";
import { expectWorker, type FoundWorker, findWorker } from "./find-worker.ts";
import { isImportedSecret, refuseSecretsAsVariables } from "./import-secrets.ts";

/** The author of a change, and the store to make it in. */
export interface Author {
  readonly store: Store;
  /** User name or client address, recorded in the history. */
  readonly by: string;
  /** Returns the time in milliseconds since the Unix epoch. */
  readonly now: () => number;
  /** Publishes an event for each change. */
  readonly events: Pick<EventWriter, "write">;
  /** The origin of the code that the author has uploaded, by worker. A change records it. */
  readonly sources?: ReadonlyMap<string, CodeSource | undefined>;
  /** The settings that every specification gets when this author creates or changes it. */
  readonly imposed?: Pick<WorkerSpec, "isolated">;
  /** Whether the author works from outside the cluster, and cannot reach its store or machines. */
  readonly isRemote?: boolean;
}

export interface Changed extends FoundWorker {
  /** The record that this change replaced, if any. */
  readonly previous?: WorkerRecord;
  /** False if the worker was already in the requested state. */
  readonly isNew: boolean;
  /** Whether a user has requested the change as a rollback. */
  readonly isRollback?: boolean;
}

/**
 * The new state of a worker. `reason` is recorded in the history if the change starts a generation.
 */
export interface Next {
  readonly spec?: WorkerSpec;
  readonly stopped?: boolean;
  /** The page for the record's `maintenance`, or false to end it. */
  readonly maintenance?: string | false;
  readonly reason?: string;
  /** Starts a new generation even if the specification is unchanged. */
  readonly again?: boolean;
  /** The target of a rollback. Its running instances are kept if `spec` has the same settings. */
  readonly restored?: RevisionRecord | undefined;
  /** The secrets that the user has set, even to their present values. They are no longer reverted. */
  readonly givenSecrets?: readonly string[];
  /** See `RevisionRecord.hasChosenOrder`. */
  readonly hasChosenOrder?: boolean;
}

export interface ReplaceOptions {
  readonly expectedRevision?: number | undefined;
  readonly again?: boolean;
}

/** Number of times that a change is tried while other writers keep getting ahead of it. */
export const maxAttempts = 8;

/** Whether the request describes the worker as it is. An omitted count matches every count. */
export function matchesSpec(requested: RequestedSpec, current: WorkerSpec): boolean {
  return isDeepStrictEqual(withCount(withStoredStop(requested, current), current), current);
}

/**
 * Creates a worker. Does nothing if an identical one exists, and fails with "exists" if a different
 * one has the name.
 */
export async function createWorker(
  author: Author,
  requested: RequestedSpec,
  stopped = false,
  { hasChosenOrder }: Pick<Next, "hasChosenOrder"> = {},
): Promise<Changed> {
  const spec = confined(author, withCount(requested));
  const { name } = spec;
  const key = keys.worker(name);
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const existing = await findWorker(author.store, name);
    if (existing) {
      if (matchesSpec(confined(author, requested), existing.record.spec))
        return { ...existing, isNew: false };
      throw new ControlError(
        "exists",
        `A worker "${name}" already exists with a different specification`,
        {
          hint: `choose another name, change it with \`portal worker set\`, \`portal worker apply\` or PUT /manage/workers/${name}, or delete it first`,
        },
      );
    }
    const generation = await firstGeneration(author.store, name);
    const at = author.now();
    const source = author.sources?.get(name);
    const pin = await pinArtifact(author.store, spec.artifact);
    const record: WorkerRecord = {
      spec,
      hasSharedCode: pin.isShared,
      generation,
      stopped,
      ...(source && sourceNotes(source)),
      changedAt: at,
      changedBy: author.by,
    };
    requireOwnSpec(spec, undefined);
    await checkProcesses(author.store, spec, undefined);
    await checkAddressIsFree(author.store, record);
    const commit = await author.store.commit(
      [{ missing: key }, ...pin.conditions],
      [
        putWorker(record),
        putRevision(record, "created", source?.commit, hasChosenOrder),
        ...pin.changes,
      ],
    );
    if (!commit.committed) continue;
    await publishChange(author, name, `created: ${describeCount(spec.count)}`);
    return { record, revision: commit.revision, isNew: true };
  }
  throw tooManyConflicts(name);
}

/**
 * Replaces the whole specification of the worker that it names. An omitted count keeps the current
 * one. With `again`, a new generation starts even if the specification is unchanged.
 */
export function replaceWorker(
  author: Author,
  requested: RequestedSpec,
  { expectedRevision, again = false }: ReplaceOptions = {},
): Promise<Changed> {
  return change(author, requested.name, expectedRevision, ({ spec }) => {
    // A file cannot know the key of an imported secret, so it does not drop one on purpose.
    const dropped = Object.entries(spec.secrets).flatMap(([variable, key]) =>
      isImportedSecret(key) && !Object.hasOwn(requested.secrets, variable) ? variable : [],
    );
    refuseSecretsAsVariables(requested, dropped);
    return {
      spec: withCount(withStoredStop(requested, spec), spec),
      again,
      reason: again && !needsGeneration(requested, spec) ? "restarted" : "changed",
    };
  });
}

export function scaleWorker(
  author: Author,
  name: string,
  count: number,
  expectedRevision?: number,
): Promise<Changed> {
  return change(author, name, expectedRevision, ({ spec }) => ({ spec: { ...spec, count } }));
}

/** Restarts all instances, following the worker's `update` settings. */
export function restartWorker(
  author: Author,
  name: string,
  expectedRevision?: number,
): Promise<Changed> {
  return change(author, name, expectedRevision, ({ stopped, spec }) => {
    const refuse = (why: string, hint: string) =>
      new ControlError("conflict", `Cannot restart "${name}": ${why}`, { hint });
    if (stopped) throw refuse("the worker is stopped", `\`portal worker start ${name}\` starts it`);
    if (spec.count === 0)
      throw refuse("its count is 0", `\`portal worker scale ${name} 1\` starts it`);
    if (!spec.schedule) return { again: true, reason: "restarted" };
    // A new generation neither starts a run nor affects an active one.
    throw refuse(
      "it runs on a schedule",
      `\`portal worker run ${name}\` starts a run now, and \`portal worker restart ${name}/SLOT\` restarts an active one`,
    );
  });
}

export function stopWorker(
  author: Author,
  name: string,
  stopped: boolean,
  expectedRevision?: number,
): Promise<Changed> {
  return change(author, name, expectedRevision, () => ({ stopped }));
}

/**
 * Deletes the worker with its history. Its instances stop afterwards. Returns the record that was
 * deleted.
 */
export async function deleteWorker(
  author: Author,
  name: string,
  expectedRevision?: number,
): Promise<WorkerRecord> {
  const key = keys.worker(name);
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const { record, revision } = await expectWorker(author.store, name, expectedRevision);
    if (record.spec.partOf) throw belongsToApp("delete", record.spec);
    const { committed } = await author.store.commit(
      [{ key, modRevision: revision }],
      [{ delete: key }, { delete: keys.deployment(name) }],
    );
    if (!committed) continue;
    await Promise.all([deleteHistory(author.store, name), publishChange(author, name, "deleted")]);
    return record;
  }
  throw tooManyConflicts(name);
}

/**
 * Commits the state that `decide` returns. `decide` is called again after a concurrent change.
 * `known` is the worker as the caller has read it, which saves the first read.
 */
export async function change(
  author: Author,
  name: string,
  expectedRevision: number | undefined,
  decide: (record: WorkerRecord) => Next | Promise<Next>,
  known?: FoundWorker,
): Promise<Changed> {
  const key = keys.worker(name);
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const found =
      known && attempt === 0 ? known : await expectWorker(author.store, name, expectedRevision);
    const { record: before, revision } = found;
    const next = await decide(before);
    const spec = confined(author, next.spec ?? before.spec, before.spec);
    requireOwnSpec(spec, before.spec);
    const { stopped = before.stopped, again = false } = next;
    const { reason = "changed", restored, maintenance: page = before.maintenance } = next;
    const maintenance = page === false ? undefined : page;
    const startsGeneration = again || needsGeneration(spec, before.spec);
    const isSame =
      !startsGeneration && stopped === before.stopped && !specsDiffer(spec, before.spec);
    const source = author.sources?.get(name);
    const revertedSecrets = before.revertedSecrets?.filter(
      (it) => spec.secrets[it] === before.spec.secrets[it] && !next.givenSecrets?.includes(it),
    );
    const notes = { ...(source && sourceNotes(source)), revertedSecrets };
    const changes = startsGeneration
      ? []
      : await relabelGeneration(author.store, before, source?.commit);
    if (isSame && maintenance === before.maintenance) {
      const record = { ...before, ...notes };
      const notesOf = (it: WorkerRecord) => [it.exclude ?? [], it.revertedSecrets];
      const hasSameNotes = isDeepStrictEqual(notesOf(record), notesOf(before));
      if (hasSameNotes && changes.length === 0) return { ...found, isNew: false };
      changes.push(putWorker(record));
      const noted = await author.store.commit([{ key, modRevision: revision }], changes);
      if (noted.committed) return { record, revision: noted.revision, isNew: false };
      continue;
    }
    const generation = before.generation + (startsGeneration ? 1 : 0);
    const pin = await pinArtifact(author.store, startsGeneration ? spec.artifact : undefined);
    const kept =
      restored ?? (startsGeneration && !again && (await keptBy(author.store, spec, before)));
    const isExact = kept && (!restored || !needsGeneration(restored.spec, next.spec ?? spec));
    const record: WorkerRecord = {
      ...before,
      ...notes,
      spec,
      generation,
      stopped,
      maintenance,
      changedAt: author.now(),
      changedBy: author.by,
      ...(startsGeneration && {
        hasSharedCode: pin.isShared,
        separateSecrets: separateSecretsAfter(before, spec),
        sameAs: isExact ? kept.generation : restored && generation,
        restores: isExact ? restoredBy(kept) : undefined,
      }),
    };
    if (startsGeneration && !restored) await checkProcesses(author.store, spec, before.spec);
    await checkAddressIsFree(author.store, record, before);
    changes.push(putWorker(record));
    if (startsGeneration) {
      const label =
        (restored ?? source)?.commit ?? (await inheritedCommit(author.store, before, spec));
      changes.push(putRevision(record, reason, label, next.hasChosenOrder));
    }
    if (startsGeneration && generation > generationsKept) {
      changes.push({ delete: keys.revision(name, generation - generationsKept) });
    }
    const commit = await author.store.commit(
      [{ key, modRevision: revision }, ...pin.conditions],
      [...changes, ...pin.changes],
    );
    if (!commit.committed) continue;
    const what = startsGeneration ? [`${reason}: generation ${generation}`] : [];
    if (stopped !== before.stopped) what.push(stopped ? "stopped" : "started");
    if (maintenance !== before.maintenance)
      what.push(page === false ? "taken out of maintenance" : "put into maintenance");
    if (spec.count !== before.spec.count)
      what.push(`scaled from ${before.spec.count} to ${spec.count}`);
    await publishChange(author, name, what.join(", "));
    return { record, previous: before, revision: commit.revision, isNew: true };
  }
  throw tooManyConflicts(name);
}

function separateSecretsAfter(before: WorkerRecord, spec: WorkerSpec): string[] | undefined {
  const changed = changedSecrets(before.spec, spec);
  const hasSameCode = spec.artifact && spec.artifact.sha256 === before.spec.artifact?.sha256;
  const earlier = before.separateSecrets?.filter((name) => !changed.includes(name)) ?? [];
  // Of the removed secrets only the latest are remembered, so that the list stays bounded.
  const names =
    hasSameCode && changed.length > 0
      ? [...earlier.filter((name) => Object.hasOwn(spec.secrets, name)), ...changed]
      : earlier;
  return names.length > 0 ? names : undefined;
}

/** Adds the author's imposed settings, unless the change would otherwise restart nothing. */
function confined<Spec extends RequestedSpec>(author: Author, spec: Spec, before?: Spec): Spec {
  return !before || needsGeneration(spec, before) ? { ...spec, ...author.imposed } : spec;
}

/** Publishes a change event, such as "demo was restarted: generation 2, by anna". */
function publishChange({ by, events }: Author, worker: string, what: string): Promise<void> {
  return events.write([{ kind: "change", worker, message: `${worker} was ${what}, by ${by}` }]);
}

function describeCount(count: number): string {
  return count === 1 ? "1 instance" : `${count} instances`;
}

/**
 * Returns the generation of a new worker. Instances of a deleted worker with the same name may
 * still be stopping. The new worker continues their numbering, so that they are not mistaken for
 * its own.
 */
async function firstGeneration(store: Store, name: string): Promise<number> {
  const { entries } = await store.read([
    `${prefixes.revisions}${name}/`,
    `${prefixes.results}${name}/`,
    `${prefixes.setbacks}${name}/`,
    `${prefixes.claims}${name}/`,
  ]);
  // Orders are keyed by agent, so finding this worker's means reading all of them. Do that only if
  // it has claims.
  const isClaimed = entries.some(({ key }) => key.startsWith(prefixes.claims));
  const orders = isClaimed ? (await store.read([prefixes.orders])).entries : [];
  const used = [
    ...recordsUnder(entries, prefixes.revisions, revisionRecordSchema),
    ...recordsUnder(entries, prefixes.results, resultRecordSchema),
    ...recordsUnder(entries, prefixes.setbacks, setbackRecordSchema),
    ...recordsUnder(orders, prefixes.orders, orderRecordSchema).filter(
      ({ worker }) => worker === name,
    ),
  ];
  return used.reduce((highest, { generation }) => Math.max(highest, generation), 0) + 1;
}

/**
 * Deletes the revisions and results of a deleted worker, unless a new worker has taken its name.
 */
async function deleteHistory(store: Store, name: string): Promise<void> {
  const { entries } = await store.read([
    `${prefixes.revisions}${name}/`,
    `${prefixes.results}${name}/`,
  ]);
  const step = maxCommitSteps - 1;
  for (let at = 0; at < entries.length; at += step) {
    const changes = entries.slice(at, at + step).map(({ key }) => ({ delete: key }));
    const { committed } = await store.commit([{ missing: keys.worker(name) }], changes);
    if (!committed) return;
  }
}

/**
 * Returns the write of a worker's record. Throws a ControlError if the worker would take too much
 * space in the store.
 */
export function putWorker(record: WorkerRecord): Change {
  const { name, count } = record.spec;
  const value = JSON.stringify(record);
  const excess = describeExcess(Buffer.byteLength(value), count);
  if (excess === undefined) return { put: keys.worker(name), value };
  throw new ControlError("invalid", `The specification of "${name}" is too large: ${excess}`);
}

function putRevision(
  record: WorkerRecord,
  reason: string,
  commit: GitCommit | undefined,
  hasChosenOrder: boolean | undefined,
): Change {
  const { spec, generation, changedAt: at, changedBy: by, restores } = record;
  return putJson(keys.revision(spec.name, generation), {
    spec,
    generation,
    at,
    by,
    reason,
    commit,
    hasChosenOrder,
    restores,
    hasSharedCode: record.hasSharedCode,
  });
}

export function tooManyConflicts(name: string): ControlError {
  return new ControlError("conflict", `Cannot change "${name}": too many concurrent changes`, {
    hint: "try again",
  });
}
