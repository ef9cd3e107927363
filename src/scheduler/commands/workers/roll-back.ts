// Rolls a worker back, and finds the settings that a rollback has taken from its latest deploy.
//
// Deployed code and the settings that it needs belong together. A rollback removes both, and the
// next deploy brings both back. Secrets belong to the present, because an earlier value may have
// been revoked. A rollback restores them only if it names a generation, or if it abandons the
// unsuccessful update that has changed them. A rollback of an app never restores them.
//
// Everything is derived from the history. A revision's `reason` identifies rollbacks, deploys of
// unchanged code and overridden settings, because planners and Transfers of earlier releases drop
// fields that they do not know.

import { type Author, type Changed, change } from "../../shared/changes/worker-changes.ts";
import { lineageOf, readWorkerHistory, targetOf } from "../../shared/changes/worker-history.ts";
import { check } from "../../shared/model/check.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { isApp, isPlaceholder } from "../../shared/model/processes.ts";
import type { DeploymentRecord, RevisionRecord, WorkerRecord } from "../../shared/model/records.ts";
import { needsGeneration } from "../../shared/model/spec-changes.ts";
import {
  type Edit,
  editsBetween,
  withEdits,
  withSecretsOf,
} from "../../shared/model/spec-edits.ts";
import { type WorkerSpec, workerSpecSchema } from "../../shared/model/worker-spec.ts";

/** The reason of a generation in which a deploy has changed the settings, but not the code. */
export const redeployed = "redeployed";

/** These settings refer to the code's files and routes, so they always return with the code. */
const codeFields = [
  "artifact",
  "run",
  "directory",
  "buildCommand",
  "releaseCommand",
  "backupCommand",
  "dumpCommand",
  "checks",
  "processes",
];

/**
 * Starts a new generation with an earlier generation's specification, keeping the current count.
 * The default is the last generation that succeeded, or else the last one with a different
 * specification that did not fail. For deployed code, `previousCode` defines the default.
 */
export async function rollBackWorker(
  author: Author,
  name: string,
  generation?: number,
  expectedRevision?: number,
): Promise<Changed> {
  const changed = await change(author, name, expectedRevision, async (record) => {
    const { revisions, deployment } = await readWorkerHistory(author.store, name);
    const kept =
      generation === undefined && record.spec.artifact
        ? previousCode(record, revisions, deployment)
        : undefined;
    const wanted = generation ?? kept?.generation ?? rollbackTarget(record, revisions, deployment);
    const target = revisions.find((revision) => revision.generation === wanted);
    if (!target) {
      const known = revisions.map((revision) => revision.generation).join(", ");
      const message =
        wanted === undefined
          ? `"${name}" has no earlier generation to roll back to`
          : `"${name}" has no generation ${wanted}`;
      throw new ControlError("not-found", message, {
        hint: `available generations: ${known || "none"}`,
      });
    }
    const earlier = { ...(kept ?? target).spec, count: record.spec.count };
    const spec = isApp(record.spec) ? withSecretsOf(record.spec, earlier) : earlier;
    if (needsGeneration(earlier, record.spec) && !needsGeneration(spec, record.spec)) {
      const message = `Cannot roll back "${name}": only its secrets differ from generation ${target.generation}, and a rollback keeps them`;
      const hint = "set the right values with `portal secrets set`";
      throw new ControlError("conflict", message, { hint });
    }
    const secrets = target.spec.artifact ? restoredSecrets(record.spec, spec).join(", ") : "";
    const reason = `rolled back to ${target.generation}${secrets && ` with its secrets ${secrets}`}`;
    return { spec: withSafeOrder(spec, record.spec, revisions), restored: target, reason };
  });
  return { ...changed, isRollback: true };
}

/**
 * Kept data outlives the code, so a single instance that stops first does not return to overlapping with
 * its successor. A rollback that would change nothing else does restore the earlier order.
 */
function withSafeOrder(
  spec: WorkerSpec,
  current: WorkerSpec,
  revisions: readonly RevisionRecord[],
): WorkerSpec {
  // A path stays kept after it has left `keep`.
  const hasData = revisions.some((it) => it.spec.keep?.length);
  if (!hasData || current.count !== 1 || current.update.order !== "stop-first") return spec;
  const safe = withEdits(spec, [[["update", "order"], "stop-first"]]);
  return needsGeneration(safe, current) ? safe : spec;
}

/** Returns the changed specification, and the names of the fields that it has set or removed. */
type Editor = (spec: WorkerSpec) => { spec: WorkerSpec; fields: readonly string[] };

/**
 * Applies `edit`, which is called again after a concurrent change. Its fields override a deploy
 * that was rolled back, even where they equal the running values. The history can record that only
 * as a generation, which keeps the instances if nothing else differs.
 */
export function editWorker(author: Author, name: string, edit: Editor): Promise<Changed> {
  return change(author, name, undefined, async ({ spec: current }) => {
    const { spec, fields } = edit(current);
    const isSet = (path: string) =>
      fields.some((field) => `${path}.`.startsWith(`${field}.`) || field.startsWith(`${path}.`));
    const givenSecrets = Object.keys(spec.secrets).filter((it) => isSet(`secrets.${it}`));
    const { revisions } = await readWorkerHistory(author.store, name);
    const latest = latestDeploy(revisions, current).spec;
    const lost = editsBetween(current, latest).map(([path]) => path.join("."));
    if (!lost.some(isSet)) return { spec, givenSecrets };
    const reason = `changed, overriding ${lost.filter(isSet).join(", ")}`;
    const restored = needsGeneration(spec, current) ? undefined : revisions.at(-1);
    return { spec, givenSecrets, again: true, reason, restored };
  });
}

/** Names the secrets to which a change gives another value, or which it defines again. */
function restoredSecrets(before: WorkerSpec, { secrets }: WorkerSpec): string[] {
  return Object.keys(secrets).filter((name) => secrets[name] !== before.secrets[name]);
}

/**
 * Returns the specification that the worker would have if its latest deploy had not been rolled
 * back. It includes the changes made since. `isComplete` is false if pruning has removed a
 * generation that was rolled back.
 */
export function latestDeploy(revisions: readonly RevisionRecord[], current: WorkerSpec) {
  // This holds the specification that each generation since the latest deploy would have had.
  const wanted = new Map<number, WorkerSpec>();
  let [spec, isComplete] = [current, true];
  for (const [index, revision] of revisions.entries()) {
    const before = revisions[index - 1];
    const target = targetOf(revision);
    if (before && target !== undefined) {
      // A return to a generation from before the deploy takes nothing away.
      const restored = wanted.get(target);
      if (restored) spec = revision.restores ? restored : withSecretsOf(spec, restored);
      isComplete &&= before.generation === revision.generation - 1;
    } else if (before && hasSameCode(before, revision) && revision.reason !== redeployed) {
      const overridden = /^changed, overriding (.*)/.exec(revision.reason)?.[1]?.split(", ");
      const isOverridden = ([path]: Edit) => overridden?.includes(path.join("."));
      spec = withEdits(spec, editsBetween(before.spec, revision.spec));
      spec = withEdits(spec, editsBetween(spec, revision.spec).filter(isOverridden));
    } else {
      [spec, isComplete] = [revision.spec, target === undefined];
      wanted.clear();
    }
    wanted.set(revision.generation, spec);
  }
  // The history does not record a count, or a change that another program has made to the record.
  const unrecorded = editsBetween(revisions.at(-1)?.spec ?? current, current);
  spec = { ...withEdits(spec, unrecorded), count: current.count };
  return { spec: isApp(current) ? withSecretsOf(current, spec) : spec, isComplete };
}

/**
 * Chooses the generation for a rollback of deployed code, and returns it with the specification to
 * run. An update that has not succeeded is abandoned with its secrets, which may be its fault.
 * Otherwise the secrets stay and the latest deploy is undone. The settings that were changed after
 * a deploy stay. A worker that never had other code loses its latest change.
 */
function previousCode(
  record: WorkerRecord,
  revisions: readonly RevisionRecord[],
  deployment: DeploymentRecord | undefined,
) {
  const { spec: current } = record;
  const lineage = lineageOf(revisions).filter(({ spec }) => !isPlaceholder(spec));
  const outcomes = new Map(deployment?.history.map((one) => [one.generation, one.state]));
  const usable = lineage.filter(({ generation }) => outcomes.get(generation) !== "failed");
  const otherCode = usable.filter((revision) => !hasSameCode(revision, record));
  const differs = ({ spec }: RevisionRecord) =>
    needsGeneration(withSecretsOf(current, spec), current);
  const last = usable.find(({ generation }) => generation === deployment?.goodGeneration);
  const good = last && needsGeneration(last.spec, current) ? last : undefined;
  const target =
    good ??
    otherCode.find(({ generation }) => outcomes.get(generation) !== "replaced") ??
    otherCode[0] ??
    usable.find(differs);
  if (!target) {
    const { name } = current;
    throw new ControlError("not-found", `"${name}" has no earlier code to roll back to`, {
      hint: `\`portal worker history ${name}\` lists its generations; name one to restore it${isApp(current) ? "" : " together with its secrets"}`,
    });
  }
  const deployed = lineage[lineage.findIndex((one) => !hasSameCode(one, record)) - 1];
  const later =
    deployed && !hasSameCode(target, record) ? editsBetween(deployed.spec, current) : [];
  const kept = later.filter(([[field = ""]]) => !codeFields.includes(field));
  // The database outlives the code, so returning to code without a dump must not end its backups.
  const { dumpCommand } = good || hasSameCode(target, record) ? target.spec : current;
  const earlier = { ...(dumpCommand && { dumpCommand }), ...withEdits(target.spec, kept) };
  const spec = good ? earlier : withSecretsOf(current, earlier);
  return { generation: target.generation, spec: check(workerSpecSchema, spec, "The rollback") };
}

function rollbackTarget(
  { generation, spec }: WorkerRecord,
  revisions: readonly RevisionRecord[],
  deployment: DeploymentRecord | undefined,
): number | undefined {
  const { goodGeneration: good, history = [] } = deployment ?? {};
  if (good !== undefined && good < generation) return good;
  const failed = history.filter(({ state }) => state === "failed").map((one) => one.generation);
  const differs = (revision: RevisionRecord) =>
    revision.generation < generation &&
    !failed.includes(revision.generation) &&
    needsGeneration(revision.spec, spec);
  return revisions.findLast(differs)?.generation;
}

function hasSameCode(a: { spec: WorkerSpec }, b: { spec: WorkerSpec }): boolean {
  return a.spec.artifact?.sha256 === b.spec.artifact?.sha256;
}
