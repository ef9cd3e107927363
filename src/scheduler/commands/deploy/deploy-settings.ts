// Decides which specification a deploy commits. It writes nothing.

import { isDeepStrictEqual } from "node:util";
import { hasShownRunOn } from "../../shared/changes/compat/shown-cut-off.ts";
import { noSuchWorker } from "../../shared/changes/find-worker.ts";
import { refuseSecretsAsVariables } from "../../shared/changes/import-secrets.ts";
import type { Next } from "../../shared/changes/worker-changes.ts";
import type { WorkerHistory } from "../../shared/changes/worker-history.ts";
import type { Artifact } from "../../shared/model/artifact.ts";
import { check } from "../../shared/model/check.ts";
import { withStoredStop } from "../../shared/model/compat/filled-in-stop.ts";
import { isPlaceholder, processNameOf, processSpecs } from "../../shared/model/processes.ts";
import type { WorkerRecord } from "../../shared/model/records.ts";
import { needsGeneration } from "../../shared/model/spec-changes.ts";
import {
  changedSettings,
  type Edit,
  editsBetween,
  valueAt,
  withEdits,
  withSecretsOf,
} from "../../shared/model/spec-edits.ts";
import { type WorkerSpec, withCount, workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { type CreateRequest, createRequestSchema } from "../api/worker-requests.ts";
import { needsGrant } from "../tokens/spec-rules.ts";
import { latestDeploy, redeployed } from "../workers/roll-back.ts";
import { specOfRequest } from "../workers/spec-of-request.ts";
import { chooseOrders } from "./deploy-order.ts";

/** Both functions are called again after a concurrent change. */
export type DeploySettings = CompleteSettings | SettingsEdit;

export interface CompleteSettings {
  /**
   * Returns all settings, without `artifact`. They replace the current ones, except for the secrets,
   * an omitted count, and omitted settings that an operator has granted to a token's app.
   */
  replace(current: WorkerRecord | undefined): CreateRequest | Promise<CreateRequest>;
}

export interface SettingsEdit {
  /**
   * Returns `spec` with the caller's changes and `secrets`, validated. `running` is the worker's
   * current specification. Without one, the worker is new and the edit must set `run`.
   */
  edit(spec: WorkerSpec, secrets: WorkerSpec["secrets"], running?: WorkerSpec): WorkerSpec;
}

/** Changes no setting, so the worker must exist. */
export const storedSettings: SettingsEdit = {
  edit(spec, secrets, running) {
    if (!running || isPlaceholder(running)) throw noSuchWorker(spec.name);
    const edited = withSecretsOf({ ...spec, secrets, environment: {} }, spec, Object.keys(secrets));
    return withCount(specOfRequest(check(createRequestSchema, edited, "The worker")));
  },
};

interface Wanted {
  readonly name: string;
  readonly artifact: Artifact;
  readonly settings: DeploySettings;
  /** The keys of the secrets that the deploy sets. */
  readonly secrets: WorkerSpec["secrets"];
}

type DeployPlan = Next & {
  readonly spec: WorkerSpec;
  /** It is shown only if the deploy changes the worker. */
  readonly note?: string;
  /** These are shown in any case. */
  readonly orderNotes?: readonly string[];
};

/** Throws a ControlError if the resulting specification is invalid. */
export async function planDeploy(history: WorkerHistory, wanted: Wanted): Promise<DeployPlan> {
  const { settings, secrets } = wanted;
  const current = history.found?.record;
  const plan =
    "edit" in settings
      ? editSettings(history, wanted, settings)
      : replaceSettings(history, wanted, await settings.replace(current));
  if (!current) return plan;
  const stopped = current.stopped && !isPlaceholder(current.spec);
  const { deployment } = history;
  const isRetry =
    deployment?.state === "failed" &&
    deployment.generation === current.generation &&
    !(stopped || plan.again || needsGeneration(plan.spec, current.spec));
  const retry = isRetry && { again: true, reason: "restarted" };
  return { ...plan, ...retry, stopped, givenSecrets: Object.keys(secrets) };
}

/**
 * Edits the settings of the latest deploy, even if that was rolled back. Otherwise corrected code
 * would start without the migration, secrets or directories that it needs.
 */
function editSettings(
  { found, revisions }: WorkerHistory,
  { name, artifact, secrets }: Wanted,
  settings: SettingsEdit,
): DeployPlan {
  const current = found?.record.spec;
  // The directory of a worker that had no artifact is not inside the new code.
  const edit = ({ directory, ...spec }: WorkerSpec) => {
    const base = { ...spec, ...(spec.artifact && directory && { directory }), artifact };
    return settings.edit(base, secrets, current);
  };
  if (!current) return { spec: edit(defaultsOf(name, artifact)) };
  const latest = latestDeploy(revisions, current);
  const isRunning = artifact.sha256 === current.artifact?.sha256;
  // The code to which the rollback has returned does not need those settings.
  if (isRunning && artifact.sha256 !== latest.spec.artifact?.sha256) return { spec: edit(current) };
  const spec = edit(latest.spec);
  const lost = changedSettings(current, latest.spec);
  const overridden = changedSettings(latest.spec, spec);
  const names = lost.filter((field) => !overridden.includes(field)).join(", ");
  const note = latest.isComplete
    ? names &&
      `Using the settings of the deploy that was rolled back: ${names}. To change one, pass its flag or --unset.`
    : "Warning: a deploy that was rolled back has been pruned. If it changed settings, repeat its flags.";
  // The new generation also records that the lost settings were overridden.
  return { spec, note, again: lost.length > 0, ...(isRunning && { reason: redeployed }) };
}

function replaceSettings(
  { found, revisions }: WorkerHistory,
  { name, artifact, secrets }: Wanted,
  request: CreateRequest,
): DeployPlan {
  const current = found?.record.spec;
  const defaults = defaultsOf(name, artifact);
  const given = check(createRequestSchema, request, "The worker");
  const deadlineMs = request.update?.deadlineMs ?? defaults.update.deadlineMs;
  const complete = {
    ...given,
    artifact,
    secrets: { ...current?.secrets, ...given.secrets, ...secrets },
    update: { ...given.update, deadlineMs },
    // Dropping `isolated` would change the app's user, and the new user cannot read the kept files.
    ...(current?.isolated && { isolated: true }),
  };
  refuseSecretsAsVariables({ ...complete, name }, Object.keys(complete.secrets));
  const requested = specOfRequest(check(createRequestSchema, complete, "The worker"), name);
  const { whenCutOff: _, ...others } = requested;
  const { spec, ...choice } = chooseOrders(
    withCount(hasShownRunOn(request, current ?? others) ? others : requested, current),
    request,
    { current, hadKeptData: revisions.some((it) => it.spec.keep?.length) },
  );
  if (!current) return { spec, ...choice };
  const hasToken = current.isolated || latestDeploy(revisions, current).spec.isolated;
  const grants = hasToken ? omittedGrants(spec, current, defaults) : [];
  const names = grants.map(([path]) => path.join(".")).join(", ");
  return {
    spec: withStoredStop(check(workerSpecSchema, withEdits(spec, grants), "The worker"), current),
    ...choice,
    note: names && `Keeping the settings that an operator has granted: ${names}.`,
    ...(artifact.sha256 === current.artifact?.sha256 && { reason: redeployed }),
  };
}

/**
 * Returns the edits that restore the settings which `spec` omits, and which only an operator can
 * make. A token could not bring them back once a deploy had dropped them.
 */
function omittedGrants(spec: WorkerSpec, current: WorkerSpec, defaults: WorkerSpec): Edit[] {
  const requested = [spec, ...processSpecs(spec)];
  return [current, ...processSpecs(current)].flatMap((worker) => {
    const next = requested.find(({ name }) => name === worker.name) ?? worker;
    const above = worker === current ? [] : ["processes", processNameOf(worker)];
    const isGrant = ([path, value]: Edit) => {
      const field = path[0] as keyof WorkerSpec;
      const isInherited = valueAt(current, [...above, ...path]) === undefined;
      const isOmitted = isDeepStrictEqual(valueAt(next, path), valueAt(defaults, path));
      // A field such as `checks` can mix granted values with ordinary ones.
      const alone = withEdits({ ...worker, [field]: defaults[field] }, [[path, value]]);
      return !isInherited && isOmitted && needsGrant(worker, field) && needsGrant(alone, field);
    };
    const grants = editsBetween(next, worker).filter(isGrant);
    return grants.map(([path, value]): Edit => [[...above, ...path], value]);
  });
}

function defaultsOf(name: string, artifact: Artifact): WorkerSpec {
  // Code that starts but never becomes ready is rolled back after the deadline. That includes the
  // time for a download, so a URL keeps the longer default.
  const update = artifact.url === undefined ? { deadlineMs: 60_000 } : {};
  return check(workerSpecSchema, { name, run: { shell: "false" }, update }, "The worker");
}
