// The one place that knows how to change what is wanted of a worker: for the command line and for HTTP. Every change
// is one transaction that holds only if the worker's record is still the one that was read, so any number may try at
// a time. A change of what runs is a new generation; `count` and `stopped` alone are not.

import { isDeepStrictEqual } from "node:util";
import type { z } from "zod";
import type { EventWriter } from "../events/event-writer.ts";
import { keys, prefixes } from "../model/keys.ts";
import {
  deploymentRecordSchema,
  generationsKept,
  orderRecordSchema,
  type RevisionRecord,
  resultRecordSchema,
  revisionRecordSchema,
  setbackRecordSchema,
  type WorkerRecord,
  workerRecordSchema,
} from "../model/records.ts";
import { describeExcess } from "../model/worker-size.ts";
import { type RequestedSpec, type WorkerSpec, withCount } from "../model/worker-spec.ts";
import { recordOf } from "../store/record.ts";
import { type Change, type Entry, maxCommitSteps, type Store } from "../store/store.ts";
import { ControlError } from "./control-error.ts";

/** Who changes something, and where. */
export interface Author {
  readonly store: Store;
  /** For the history: a user, or where the call came from. */
  readonly by: string;
  /** Milliseconds since 1970. */
  readonly now: () => number;
  /** Tells others what was done. */
  readonly events: Pick<EventWriter, "write">;
}

export interface Changed {
  readonly record: WorkerRecord;
  /** The record that this change replaced, if any. */
  readonly previous?: WorkerRecord;
  /** Of the worker's record. */
  readonly revision: number;
  /** False: it was so already, and nothing was written. */
  readonly isNew: boolean;
}

/** What a change makes of a worker. `reason` is for the history, and only there when a generation begins. */
interface Next {
  readonly spec?: WorkerSpec;
  readonly stopped?: boolean;
  readonly reason?: string;
  /** Begins a generation although the specification is the same. */
  readonly again?: boolean;
  /** The generation that is run again: what still runs of it stays. */
  readonly sameAs?: number;
}

export interface ReplaceOptions {
  readonly expectedRevision?: number | undefined;
  readonly again?: boolean;
}

const maxAttempts = 8;

/** Whether the request describes the worker as it is. An omitted count matches every count. */
export function matchesSpec(requested: RequestedSpec, current: WorkerSpec): boolean {
  return isDeepStrictEqual(withCount(requested, current), current);
}

/** Whether changing one specification into the other starts a new generation. */
export function needsGeneration(a: RequestedSpec, b: RequestedSpec): boolean {
  return !isDeepStrictEqual({ ...a, count: 0 }, { ...b, count: 0 });
}

/** Creating the same again changes nothing; another one of that name is refused with "exists". */
export async function createWorker(
  author: Author,
  requested: RequestedSpec,
  stopped = false,
): Promise<Changed> {
  const spec = withCount(requested);
  const { name } = spec;
  const key = keys.worker(name);
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const existing = await findWorker(author.store, name);
    if (existing) {
      if (matchesSpec(requested, existing.record.spec)) return { ...existing, isNew: false };
      throw new ControlError(
        "exists",
        `There is a worker "${name}" already, and it is another one`,
        {
          hint: `choose another name, change it with \`portal worker set\`, \`portal worker apply\` or PUT /manage/workers/${name}, or delete it first`,
        },
      );
    }
    const generation = await firstGeneration(author.store, name);
    const at = author.now();
    const record: WorkerRecord = {
      spec,
      generation,
      stopped,
      changedAt: at,
      changedBy: author.by,
    };
    const commit = await author.store.commit(
      [{ missing: key }],
      [putWorker(record), putRevision(record, "created")],
    );
    if (!commit.committed) continue;
    await tell(author, name, `created: ${howMany(spec.count)}`);
    return { record, revision: commit.revision, isNew: true };
  }
  throw busy(name);
}

/**
 * Replaces the whole specification of the worker that it names. An omitted count keeps the current one. With `again`, a
 * new generation starts even if the specification is unchanged.
 */
export function replaceWorker(
  author: Author,
  requested: RequestedSpec,
  { expectedRevision, again = false }: ReplaceOptions = {},
): Promise<Changed> {
  return change(author, requested.name, expectedRevision, ({ spec }) => ({
    spec: withCount(requested, spec),
    again,
    reason: again && !needsGeneration(requested, spec) ? "restarted" : "changed",
  }));
}

/** `edit` is asked again when somebody else has changed the worker meanwhile. */
export function editWorker(
  author: Author,
  name: string,
  edit: (spec: WorkerSpec) => WorkerSpec,
): Promise<Changed> {
  return change(author, name, undefined, ({ spec }) => ({ spec: edit(spec) }));
}

export function scaleWorker(
  author: Author,
  name: string,
  count: number,
  expectedRevision?: number,
): Promise<Changed> {
  return change(author, name, expectedRevision, ({ spec }) => ({ spec: { ...spec, count } }));
}

/** All instances anew, in the way that the worker's `update` says. */
export function restartWorker(
  author: Author,
  name: string,
  expectedRevision?: number,
): Promise<Changed> {
  return change(author, name, expectedRevision, ({ stopped }) => {
    if (!stopped) return { again: true, reason: "restarted" };
    throw new ControlError("conflict", `"${name}" is stopped: there is nothing to restart`, {
      hint: `\`portal worker start ${name}\` starts it`,
    });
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
 * Runs what an earlier generation ran, as a new generation; the count stays what it is. Without `generation`: the last
 * one that was seen to work, or else the one before.
 */
export async function rollBackWorker(
  author: Author,
  name: string,
  generation?: number,
  expectedRevision?: number,
): Promise<Changed> {
  const { store } = author;
  const { entries } = await store.read([`${prefixes.revisions}${name}/`, keys.deployment(name)]);
  const revisions = records(entries, prefixes.revisions, revisionRecordSchema);
  const deploymentEntry = entries.find(({ key }) => key === keys.deployment(name));
  const deployment = deploymentEntry && recordOf(deploymentRecordSchema, deploymentEntry);
  return change(author, name, expectedRevision, (record) => {
    const wanted = generation ?? earlier(record, revisions, deployment?.goodGeneration);
    const target = revisions.find((revision) => revision.generation === wanted);
    if (!target) {
      const known = revisions.map((revision) => revision.generation).join(", ");
      const message =
        wanted === undefined
          ? `"${name}" has no earlier generation to go back to`
          : `"${name}" has no generation ${wanted}`;
      throw new ControlError("not-found", message, { hint: `there are: ${known || "none"}` });
    }
    const spec = { ...target.spec, count: record.spec.count };
    const sameAs = target.generation;
    return { spec, sameAs, reason: `rolled back to ${sameAs}` };
  });
}

/** Deletes the worker with its history. Its instances stop afterwards. Returns the record that was deleted. */
export async function deleteWorker(
  author: Author,
  name: string,
  expectedRevision?: number,
): Promise<WorkerRecord> {
  const key = keys.worker(name);
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const { record, revision } = await expectWorker(author.store, name, expectedRevision);
    const { committed } = await author.store.commit(
      [{ key, modRevision: revision }],
      [{ delete: key }, { delete: keys.deployment(name) }],
    );
    if (!committed) continue;
    await Promise.all([forget(author.store, name), tell(author, name, "deleted")]);
    return record;
  }
  throw busy(name);
}

/** The record as it is now; undefined when there is no such worker. */
export async function findWorker(
  store: Store,
  name: string,
): Promise<{ readonly record: WorkerRecord; readonly revision: number } | undefined> {
  const key = keys.worker(name);
  const entry = (await store.read([key])).entries.find((one) => one.key === key);
  if (!entry) return undefined;
  const record = recordOf(workerRecordSchema, entry);
  if (record) return { record, revision: entry.modRevision };
  throw new ControlError("internal", `What lies under ${key} is not a worker's record`, {
    hint: `look at it with \`portal get ${key}\`, and delete it with \`portal del ${key}\``,
  });
}

export function noSuchWorker(name: string): ControlError {
  return new ControlError("not-found", `There is no worker "${name}"`, {
    hint: "`portal worker list` shows those there are",
  });
}

async function expectWorker(store: Store, name: string, expectedRevision: number | undefined) {
  const found = await findWorker(store, name);
  if (!found) throw noSuchWorker(name);
  if (expectedRevision === undefined || found.revision === expectedRevision) return found;
  const { changedBy } = found.record;
  const message = `"${name}" was changed by ${changedBy} meanwhile: it is at revision ${found.revision}, not ${expectedRevision}`;
  throw new ControlError("conflict", message, { hint: "look at it again, then decide" });
}

async function change(
  author: Author,
  name: string,
  expectedRevision: number | undefined,
  decide: (record: WorkerRecord) => Next,
): Promise<Changed> {
  const key = keys.worker(name);
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const found = await expectWorker(author.store, name, expectedRevision);
    const { record: before, revision } = found;
    const next = decide(before);
    const { spec = before.spec, stopped = before.stopped, again = false } = next;
    const { reason = "changed" } = next;
    const runsAnew = again || needsGeneration(spec, before.spec);
    const isSame = !runsAnew && stopped === before.stopped && spec.count === before.spec.count;
    if (isSame) return { ...found, isNew: false };
    const generation = before.generation + (runsAnew ? 1 : 0);
    const record: WorkerRecord = {
      ...before,
      spec,
      generation,
      stopped,
      changedAt: author.now(),
      changedBy: author.by,
      ...(runsAnew && { sameAs: next.sameAs }),
    };
    const changes: Change[] = [putWorker(record)];
    if (runsAnew) changes.push(putRevision(record, reason));
    if (runsAnew && generation > generationsKept) {
      changes.push({ delete: keys.revision(name, generation - generationsKept) });
    }
    const commit = await author.store.commit([{ key, modRevision: revision }], changes);
    if (!commit.committed) continue;
    const what = runsAnew ? [`${reason}: generation ${generation}`] : [];
    if (stopped !== before.stopped) what.push(stopped ? "stopped" : "started");
    if (spec.count !== before.spec.count)
      what.push(`scaled from ${before.spec.count} to ${spec.count}`);
    await tell(author, name, what.join(", "));
    return { record, previous: before, revision: commit.revision, isNew: true };
  }
  throw busy(name);
}

/** "demo was restarted: generation 2, by anna" */
function tell({ by, events }: Author, worker: string, what: string): Promise<void> {
  return events.write([{ kind: "change", worker, message: `${worker} was ${what}, by ${by}` }]);
}

function howMany(count: number): string {
  return count === 1 ? "1 instance" : `${count} instances`;
}

function earlier(
  { generation, spec }: WorkerRecord,
  revisions: readonly RevisionRecord[],
  good: number | undefined,
): number | undefined {
  if (good !== undefined && good < generation) return good;
  const differs = (revision: RevisionRecord) =>
    revision.generation < generation && needsGeneration(revision.spec, spec);
  return revisions.findLast(differs)?.generation;
}

/**
 * Instances of a deleted worker of that name may still be ending: the new one counts on from them, so that none of
 * them passes for one of its own.
 */
async function firstGeneration(store: Store, name: string): Promise<number> {
  const { entries } = await store.read([
    `${prefixes.revisions}${name}/`,
    `${prefixes.results}${name}/`,
    `${prefixes.setbacks}${name}/`,
    `${prefixes.claims}${name}/`,
  ]);
  // Orders lie by agent: those of all workers are read only when there are some of this one.
  const isClaimed = entries.some(({ key }) => key.startsWith(prefixes.claims));
  const orders = isClaimed ? (await store.read([prefixes.orders])).entries : [];
  const used = [
    ...records(entries, prefixes.revisions, revisionRecordSchema),
    ...records(entries, prefixes.results, resultRecordSchema),
    ...records(entries, prefixes.setbacks, setbackRecordSchema),
    ...records(orders, prefixes.orders, orderRecordSchema).filter(({ worker }) => worker === name),
  ];
  return used.reduce((highest, { generation }) => Math.max(highest, generation), 0) + 1;
}

/** What is left of a deleted worker; left alone when there is a new one of that name. */
async function forget(store: Store, name: string): Promise<void> {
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

function records<Schema extends z.ZodType>(
  entries: readonly Entry[],
  prefix: string,
  schema: Schema,
): z.output<Schema>[] {
  return entries
    .filter(({ key }) => key.startsWith(prefix))
    .map((entry) => recordOf(schema, entry))
    .filter((record) => record !== undefined);
}

function put(key: string, record: unknown): Change {
  return { put: key, value: JSON.stringify(record) };
}

/** Throws a ControlError when it would take too much of the store. */
function putWorker(record: WorkerRecord): Change {
  const { name, count } = record.spec;
  const value = JSON.stringify(record);
  const excess = describeExcess(Buffer.byteLength(value), count);
  if (excess === undefined) return { put: keys.worker(name), value };
  throw new ControlError("invalid", `The specification of "${name}" is too large: ${excess}`);
}

function putRevision(record: WorkerRecord, reason: string): Change {
  const { spec, generation, changedAt: at, changedBy: by } = record;
  return put(keys.revision(spec.name, generation), { spec, generation, at, by, reason });
}

function busy(name: string): ControlError {
  return new ControlError("conflict", `"${name}" is being changed by many at a time`, {
    hint: "try again",
  });
}
