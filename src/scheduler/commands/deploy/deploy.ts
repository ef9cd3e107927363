// Deploys code to a worker or an app. `portal deploy`, `portal worker deploy` and the REST API all
// call `deploy`. With a deploy token, it runs on the user's machine against the store that Transfer
// serves, and tokens/write-rules.ts checks each of its commits again.
//
// A deploy takes effect in one transaction, which writes the worker's record with a new generation.
// The code and secrets that are stored before it have immutable keys that nothing refers to yet.
// Everything after it is the work of the planner and the agents. The caller can therefore be killed
// at any point: the deploy has either not happened, or it completes or rolls back unattended.
//
// After the commit, the following happens:
//
// 1. The planner opens a deployment record (plan/deployments.ts), and has an agent run the
//    release command once (plan/release-command.ts).
// 2. Each agent that gets an order unpacks the code (releases/releases.ts) and runs the build
//    command (assignment/build-release.ts). The old instances keep serving.
// 3. The planner replaces the instances in `update.order` (plan/services.ts). An agent reads the
//    secrets when it starts one (assignment/assignment.ts), and sends it traffic once it is ready
//    (traffic/instance-traffic.ts).
// 4. For an app, the planner then updates the other processes (plan/app-processes.ts).
// 5. The planner records the success. If any step fails, it instead commits the last good
//    specification as a further generation, which goes through the same steps.
//    plan/rollback-spec.ts decides which secrets that generation keeps.
//
// Each call to the store costs a user with a token one round trip. This function therefore reads
// the worker once, and relies on the commit's condition to detect a concurrent change.

import { InterruptedError, OperationError } from "../../../base/operation-error.ts";
import { humanBytes } from "../../../base/text/human-bytes.ts";
import { type StoredArtifact, uploadedArtifact } from "../../shared/artifacts/stored-artifacts.ts";
import type { CodeSource } from "../../shared/changes/code-source.ts";
import { prepareSecrets } from "../../shared/changes/import-secrets.ts";
import {
  type Author,
  type Changed,
  change,
  createWorker,
} from "../../shared/changes/worker-changes.ts";
import { readWorkerHistory } from "../../shared/changes/worker-history.ts";
import { type Artifact, releaseId } from "../../shared/model/artifact.ts";
import { hasProcesses, isApp } from "../../shared/model/processes.ts";
import type { WorkerRecord } from "../../shared/model/records.ts";
import { type DeploySettings, planDeploy } from "./deploy-settings.ts";
import { findLeftBehind } from "./left-behind.ts";
import { findOldValues } from "./old-values.ts";

export interface DeployRequest {
  readonly name: string;
  /** Returns the code. `current` is undefined for a new worker. */
  readCode(current: WorkerRecord | undefined): Promise<Artifact | CodeToUpload>;
  readonly settings: DeploySettings;
  /** The values to store as secrets, by variable. Other secrets stay as they are. */
  readonly secrets?: Readonly<Record<string, string>>;
}

export interface CodeToUpload {
  readonly sha256: string;
  readonly source?: CodeSource;
  upload(): Promise<StoredArtifact>;
}

/** Reports a deploy to whoever requested it. */
export interface DeployObserver {
  /** Shows a notice or warning. */
  note(line: string): void;
  /** `summary` says what the commit did, such as "deploying release ID as generation 3". */
  onCommit(changed: Changed, summary: string): Promise<void>;
  /** `summary` says what the planner restores, such as "rolling back to release ID". */
  onRollback(changed: Changed, summary: string): Promise<void>;
  /** Rejects with an OperationError if the change fails. It resolves at once if the user does not wait. */
  wait(changed: Changed): Promise<void>;
}

/**
 * Creates the worker if necessary. Rejects with a ControlError if the deploy is refused, and with
 * the error of `observer.wait` if it fails.
 */
export async function deploy(
  author: Author,
  { name, readCode, settings, secrets: values = {} }: DeployRequest,
  observer: DeployObserver,
): Promise<Changed> {
  const { store } = author;

  // Validate the new specification. Nothing has been written if this fails.
  const history = await readWorkerHistory(store, name);
  const code = await readCode(history.found?.record);
  const local = "upload" in code ? code : undefined;
  const artifact = local ? uploadedArtifact(store, code.sha256) : code;
  const secrets = await prepareSecrets(store, name, values);
  const wanted = { name, artifact, settings, secrets: secrets.secrets };
  let plan = await planDeploy(history, wanted);

  // Upload the chunks of code that the store lacks.
  const stored = await local?.upload();

  // Save the secrets under new keys, which the running generation does not use.
  await secrets.save();

  // Commit the change. After a concurrent change, it is planned again.
  const uploader = { ...author, sources: new Map([[name, local?.source]]) };
  const decide = async (record: WorkerRecord) => {
    if (record !== history.found?.record)
      plan = await planDeploy(await readWorkerHistory(store, name), wanted);
    return plan;
  };
  const changed = history.found
    ? await change(uploader, name, undefined, decide, history.found)
    : await createWorker(uploader, plan.spec, false, plan);
  if (plan.note && changed.isNew) observer.note(plan.note);
  await observer.onCommit(changed, summaryOf(changed, artifact, stored));
  for (const line of plan.orderNotes ?? []) observer.note(line);
  const changes = { code: true, secrets: Object.keys(values) };
  for (const line of await findLeftBehind(store, changed.record.spec, changes)) observer.note(line);
  for (const line of await findOldValues(store, changed, history)) observer.note(line);

  // Wait for the outcome, and for the rollback if there is one.
  await awaitOutcome(author, changed, observer);
  return changed;
}

/** If the change is rolled back, this rejects only once the earlier code runs everywhere again. */
export async function awaitOutcome(
  { store }: Author,
  changed: Changed,
  { wait, onRollback }: DeployObserver,
): Promise<void> {
  await wait(changed).catch(async (failure: unknown) => {
    if (!(failure instanceof OperationError) || failure instanceof InterruptedError) throw failure;
    const { spec, generation } = changed.record;
    const { found, deployment } = await readWorkerHistory(store, spec.name);
    if (!found || deployment?.takesBack !== generation) throw failure;
    const { artifact } = found.record.spec;
    const hasOtherCode = artifact && artifact.sha256 !== spec.artifact?.sha256;
    const target = hasOtherCode ? `release ${releaseId(artifact)}` : "its earlier settings";
    const rollback = { ...found, isNew: true };
    await onRollback(rollback, `rolling back to ${target}`);
    await wait(rollback).catch((error: unknown) => {
      if (!(error instanceof OperationError)) throw error;
      const message = `${failure.message}\nThe rollback has not finished: ${error.message}`;
      throw new OperationError(message, error.hint);
    });
    throw failure;
  });
}

function summaryOf(
  { record: { spec, stopped, generation }, previous, isNew }: Changed,
  artifact: Artifact,
  stored: StoredArtifact | undefined,
): string {
  const release = `release ${releaseId(artifact)}`;
  const size = stored ? ` (${humanBytes(stored.bytes)})` : "";
  const start = isApp(spec) ? "start --app" : "worker start";
  const idle = stopped
    ? `; the worker is stopped, and \`portal ${start} ${spec.name}\` starts it`
    : spec.count === 0 && `; its count is 0, and \`portal worker scale ${spec.name} 1\` starts it`;
  const done =
    isNew && generation !== previous?.generation
      ? `${idle && !hasProcesses(spec) ? "stored" : "deploying"} ${release}${size} as generation ${generation}`
      : `${isNew ? "scaled, still" : "unchanged,"} at ${release}`;
  return done + (idle || "");
}
