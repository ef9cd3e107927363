// The writes with which the planner creates, updates, takes over and removes an app's processes.
// app-processes.ts decides when. Each write is conditional on the records of the process and its app.

import { keys } from "../../shared/model/keys.ts";
import { processNameOf } from "../../shared/model/processes.ts";
import {
  generationsKept,
  type RevisionRecord,
  restoredBy,
  type WorkerRecord,
} from "../../shared/model/records.ts";
import { needsGeneration } from "../../shared/model/spec-changes.ts";
import { describeExcess, type WorkerSpec } from "../../shared/model/worker-spec.ts";
import { type Change, putJson } from "../../shared/store/store.ts";
import type { WorkerState } from "../state/cluster-state.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import type { ReplicaSet } from "./replica-set.ts";

/**
 * Gives a process the main worker's current release. Its instances are replaced only if its own
 * specification changes, or with `again`. Returns the exceeded limit if the record is too large.
 */
export function writeProcess(
  builder: PlanBuilder,
  main: ReplicaSet,
  wanted: WorkerSpec,
  again: boolean,
): string | undefined {
  const worker = builder.cluster.workers.get(wanted.name);
  const before = worker?.record?.value;
  const { name: app, processes } = main.record.spec;
  const { generation: appGeneration, hasSharedCode } = main.record;
  const listedCount = processes?.[processNameOf(wanted)]?.count;
  const spec = { ...wanted, count: countOf(main.record, before, listedCount) };
  const isChanged = !before || needsGeneration(spec, before.spec);
  const isTakeover = before !== undefined && before.spec.partOf === undefined;
  const derived = {
    appRevision: main.worker.record?.entry.createRevision ?? 0,
    appGeneration,
    changedIn: isChanged ? appGeneration : (before.derived?.changedIn ?? 0),
    listedCount,
    takeover: isTakeover
      ? { generation: before.generation, appGeneration }
      : before?.derived?.takeover,
  };
  let record: WorkerRecord;
  if (!isChanged && !again) {
    record = { ...before, spec, derived };
  } else {
    const restored = worker && isChanged ? findRestored(builder, main, worker, spec) : undefined;
    if (restored === "unknown") return undefined;
    record = { ...nextGeneration(builder, spec, before, restored), hasSharedCode, derived };
  }
  const excess = describeExcess(Buffer.byteLength(JSON.stringify(record)), spec.count);
  if (excess) return excess;
  const what = !before ? "created" : isTakeover ? "taken over" : "changed";
  write(builder, app, record, before, `${what} by generation ${appGeneration} of ${app}`);
  return undefined;
}

/**
 * A listed count applies when it changes and when new code is deployed. A change of a secret or a
 * rollback keeps the count that an operator has set, as it does for the main worker.
 */
function countOf(main: WorkerRecord, before: WorkerRecord | undefined, listed: number | undefined) {
  if (!before) return listed ?? 1;
  const hasOtherCode = main.spec.artifact?.sha256 !== before.spec.artifact?.sha256;
  const isDeploy = hasOtherCode && main.sameAs === undefined;
  const applies = isDeploy || listed !== before.derived?.listedCount;
  return (applies ? listed : undefined) ?? before.spec.count;
}

/** Finds the generation to which a rollback of the app returns a process, to keep its instances. */
function findRestored(builder: PlanBuilder, main: ReplicaSet, of: WorkerState, spec: WorkerSpec) {
  if (main.record.sameAs === undefined || !of.record) return undefined;
  // A job has no deployment record.
  const generation = of.deployment?.value.goodGeneration ?? of.record.value.generation - 1;
  const revision = builder.revision(of.name, generation);
  if (revision === "unknown") return revision;
  return revision && !needsGeneration(revision.spec, spec) ? revision : undefined;
}

/**
 * Removes a process that the app no longer lists. A rollback to a release from before a takeover
 * gives the worker its former specification instead, because the app has not created it.
 */
export function removeProcess(builder: PlanBuilder, main: ReplicaSet, process: ReplicaSet): void {
  const { worker, record } = process;
  const { name: app, processes } = main.record.spec;
  const takeover = record.derived?.takeover;
  const { generation, sameAs = Infinity } = main.record;
  // A rollback that keeps newer secrets names its own generation.
  const isUndone =
    takeover && (!processes || sameAs === generation || sameAs < takeover.appGeneration);
  const former = isUndone ? builder.revision(worker.name, takeover.generation) : undefined;
  if (former === "unknown") return;
  if (!former) return deleteProcess(builder, worker, `${app} no longer lists it`);
  const spec = { ...former.spec, count: record.spec.count };
  const { hasSharedCode } = former;
  const next = { ...nextGeneration(builder, spec, record, former), hasSharedCode };
  write(builder, app, next, record, `rolled back to ${former.generation}, and has left ${app}`);
}

/** Deletes the worker with its history. The next plan stops its instances. */
export function deleteProcess(builder: PlanBuilder, { name, record }: WorkerState, why: string) {
  const { generation = 0, spec } = record?.value ?? {};
  const revisions = Array.from({ length: Math.min(generation, generationsKept) }, (_, age) =>
    keys.revision(name, generation - age),
  );
  builder.addAction({
    conditions: [builder.unchanged(name), builder.unchanged(spec?.partOf ?? name)],
    changes: [keys.worker(name), ...revisions].map((key) => ({ delete: key })),
    event: { kind: "change", worker: name, message: `${name} was deleted: ${why}` },
  });
}

function nextGeneration(
  builder: PlanBuilder,
  spec: WorkerSpec,
  before: WorkerRecord | undefined,
  restored: RevisionRecord | undefined,
): WorkerRecord {
  return {
    spec,
    generation: (before?.generation ?? 0) + 1,
    stopped: before?.stopped ?? false,
    ...(restored && { sameAs: restored.generation, restores: restoredBy(restored) }),
    exclude: before?.exclude,
    changedAt: Math.floor(builder.now.wallMs),
    changedBy: "planner",
  };
}

function write(
  builder: PlanBuilder,
  app: string,
  record: WorkerRecord,
  before: WorkerRecord | undefined,
  reason: string,
): void {
  const { spec, generation, changedAt: at, changedBy: by, restores, hasSharedCode } = record;
  const { name } = spec;
  const changes: Change[] = [putJson(keys.worker(name), record)];
  if (generation !== before?.generation) {
    const revision: RevisionRecord = { spec, generation, at, by, reason, restores, hasSharedCode };
    changes.push(putJson(keys.revision(name, generation), revision));
    const forgotten = generation - generationsKept;
    if (forgotten > 0) changes.push({ delete: keys.revision(name, forgotten) });
  }
  const isVisible = generation !== before?.generation || spec.count !== before.spec.count;
  builder.addAction({
    conditions: [builder.unchanged(name), builder.unchanged(app)],
    changes,
    ...(isVisible && { event: { kind: "change", worker: name, message: `${name} was ${reason}` } }),
  });
}
