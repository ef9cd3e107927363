// Implements `portal worker deploy`, which gives a worker new code and waits for the outcome. It
// creates the worker if necessary. An existing worker keeps the settings that are not mentioned,
// and regains those that it lost when its latest deploy was rolled back.

import { isAbsolute, relative, sep } from "node:path";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { uploadedArtifact } from "../../scheduler/artifacts/stored-artifacts.ts";
import { check } from "../../scheduler/control/check.ts";
import { latestDeploy, redeployed } from "../../scheduler/control/roll-back.ts";
import {
  type Author,
  type Changed,
  change as changeWorker,
  createWorker,
  findWorker,
  type Next,
  restartWorker,
} from "../../scheduler/control/worker-changes.ts";
import { readLocalArtifact } from "../../scheduler/import/local-artifact.ts";
import { type Artifact, releaseId } from "../../scheduler/model/artifact.ts";
import { keys, prefixes } from "../../scheduler/model/keys.ts";
import { deploymentRecordSchema, revisionRecordSchema } from "../../scheduler/model/records.ts";
import { changedSettings } from "../../scheduler/model/spec-edits.ts";
import { type WorkerSpec, workerSpecSchema } from "../../scheduler/model/worker-spec.ts";
import { readClusterState } from "../../scheduler/planner/cluster-state.ts";
import { dependenciesOf } from "../../scheduler/planner/dependencies.ts";
import { recordOf, recordsUnder } from "../../scheduler/store/record.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { CommandError, exitCodeFor } from "../exit-code.ts";
import { reportChanges, type WaitFlags, waitIfRequested } from "./report-changes.ts";
import { withAuthor } from "./scheduler-run.ts";
import { parseSpecChange, type SetFlags, splitCommand } from "./set-action.ts";
import { runOf } from "./spec-flags.ts";

export interface DeployFlags extends SetFlags {
  readonly sha256?: string;
  readonly exclude?: readonly string[];
  readonly dropExclude?: readonly string[];
}

const example = "portal worker deploy web ./app --port 8080 -- node server.js";
/** Behind a stable address, the old instances can keep serving until the new ones are healthy. */
const startFirst = { order: "start-first" } as const;
/** Code that starts but never becomes ready is rolled back after this long. */
const storedDeadlineMs = 60_000;

export async function deploy(run: CommandRun, all: string[], flags: DeployFlags): Promise<void> {
  const { words, command } = splitCommand(run, all);
  const [name, source, ...pairs] = words;
  if (name === undefined || source === undefined) {
    throw new UsageError("deploy needs a worker and a directory, archive or URL", example);
  }
  const stray = pairs.find((pair) => !pair.includes("="));
  if (stray !== undefined) {
    throw new UsageError(`"${stray}" is not KEY=VALUE`, `put the command after "--": ${example}`);
  }
  // Unlike for `set`, the working directory is relative to the release.
  const { cwd, ...others } = flags;
  const settings = cwd === undefined ? pairs : [`directory=${cwd}`, ...pairs];
  const change = await parseSpecChange(run, name, { pairs: settings, command }, others);
  const remote = remoteArtifact(source, flags);
  await withAuthor(run, async (user) => {
    const found = await findWorker(user.store, name);
    const secrets = await change.addSecrets(user.store);
    const remembered = withoutDropped(found?.record.exclude ?? [], flags);
    const options = { exclude: exclusionsOf(source, flags), remembered };
    const dependencies = { store: user.store, note: (line: string) => run.cli.note(line) };
    const local = remote ? undefined : await readLocalArtifact(source, options, dependencies);
    const artifact = remote ?? uploadedArtifact(user.store, local?.sha256 ?? "");
    if (flags.sha256 !== undefined && flags.sha256.toLowerCase() !== artifact.sha256) {
      throw new UsageError(
        `${source} has the checksum ${artifact.sha256}, which differs from --sha256`,
      );
    }
    const edit = ({ directory, ...spec }: WorkerSpec) => {
      const update = { ...spec.update, ...(flags.port && !spec.expose && startFirst) };
      const base = { ...spec, update, ...(spec.artifact && directory && { directory }), artifact };
      return change.apply(base, found?.record.spec).spec;
    };
    const plan = (current: WorkerSpec) => planDeploy(user, current, artifact, edit);
    // This validates the settings before anything is uploaded.
    const spec = found
      ? (await plan(found.record.spec)).spec
      : edit(newWorker(name, command, flags, artifact));
    const stored = await local?.upload();
    await secrets.save();
    const author = { ...user, sources: new Map([[name, local?.source]]) };
    const release = `release ${releaseId(artifact)}`;
    const changed = found
      ? await update(run, author, name, plan, Object.keys(secrets.secrets))
      : await createWorker(author, spec);
    const size = stored ? ` (${humanBytes(stored.bytes)})` : "";
    const { stopped, generation } = changed.record;
    const done =
      changed.isNew && generation !== changed.previous?.generation
        ? `${stopped ? "stored" : "deploying"} ${release}${size} as generation ${generation}`
        : `${changed.isNew ? "scaled, still" : "unchanged,"} at ${release}`;
    await warnOfOtherCode(run, author, changed.record.spec);
    const wait = { ...flags, wait: flags.wait ?? true };
    await reportChanges(run, author, [[changed, done]], wait).catch(async (error) => {
      if (error instanceof OperationError) await awaitRollback(run, author, changed, error, wait);
      throw error;
    });
  });
}

/** Warns of dependencies, such as a migration job, that still have an earlier release of this code. */
async function warnOfOtherCode(
  run: CommandRun,
  { store }: Author,
  spec: WorkerSpec,
): Promise<void> {
  if (spec.dependsOn.length === 0) return;
  const cluster = await readClusterState(store);
  const { entries } = await store.read([`${prefixes.revisions}${spec.name}/`]);
  const revisions = recordsUnder(entries, prefixes.revisions, revisionRecordSchema);
  const earlier = new Set(revisions.map((revision) => revision.spec.artifact?.sha256));
  earlier.delete(spec.artifact?.sha256);
  for (const name of dependenciesOf(cluster, spec.name).keys()) {
    const artifact = cluster.workers.get(name)?.record?.value.spec.artifact;
    if (!artifact || !earlier.has(artifact.sha256)) continue;
    run.cli.note(
      `Warning: ${spec.name} depends on ${name}, which still has the old code (release ${releaseId(artifact)}). Deploy ${name} too, or use --release for a command that must run before new code starts.`,
    );
  }
}

/** Returns undefined if `source` is not a URL. */
function remoteArtifact(
  source: string,
  { sha256, exclude = [] }: DeployFlags,
): Artifact | undefined {
  if (!/^[a-z][a-z0-9+.-]+:\/\//i.test(source)) return undefined;
  if (exclude.length > 0) throw new UsageError("--exclude applies only to a directory");
  if (sha256 !== undefined) return { sha256: sha256.toLowerCase(), url: source };
  throw new UsageError(
    "a URL needs --sha256",
    "`sha256sum FILE` prints the checksum of an archive",
  );
}

/** A secret file inside the directory is excluded too. */
function exclusionsOf(source: string, { exclude = [], secretFile = [] }: DeployFlags): string[] {
  const paths = secretFile.filter((file) => file !== "-").map((file) => relative(source, file));
  const inside = paths.filter((path) => !isAbsolute(path) && !path.startsWith(`..${sep}`));
  return [...exclude, ...inside.map((path) => `/${path.replaceAll(sep, "/")}`)];
}

function withoutDropped(patterns: string[], { dropExclude = [] }: DeployFlags): string[] {
  const unknown = dropExclude.find((pattern) => !patterns.includes(pattern));
  if (unknown === undefined) return patterns.filter((pattern) => !dropExclude.includes(pattern));
  const hint = `its patterns: ${patterns.join(", ") || "none"}`;
  throw new UsageError(`--drop-exclude: the worker does not exclude ${unknown}`, hint);
}

/** Returns the specification to which the flags of a first deploy are applied. */
function newWorker(
  name: string,
  command: readonly string[],
  flags: DeployFlags,
  { url }: Artifact,
): WorkerSpec {
  if (command.length === 0) {
    throw new UsageError(`${name} is a new worker, so it needs a command after "--"`, example);
  }
  // The deadline includes the time for a download, so a URL keeps the longer default.
  const update = url === undefined ? { deadlineMs: storedDeadlineMs } : {};
  return check(workerSpecSchema, { name, run: runOf(command, flags), update }, "The worker");
}

/**
 * Applies the command's changes to the settings of the latest deploy, even if that was rolled back.
 * Otherwise corrected code would start without the migration, secrets or directories that it needs.
 */
async function planDeploy(
  { store }: Author,
  current: WorkerSpec,
  { sha256 }: Artifact,
  edit: (spec: WorkerSpec) => WorkerSpec,
): Promise<Next & { readonly spec: WorkerSpec; readonly note?: string }> {
  const latest = await latestDeploy(store, current);
  const isRunning = sha256 === current.artifact?.sha256;
  // The code to which the rollback has returned does not need those settings.
  if (isRunning && sha256 !== latest.spec.artifact?.sha256) return { spec: edit(current) };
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

/** Changes the worker. If nothing differs but its deployment has failed, it tries that again. */
async function update(
  run: CommandRun,
  author: Author,
  name: string,
  plan: (current: WorkerSpec) => ReturnType<typeof planDeploy>,
  givenSecrets: readonly string[],
): Promise<Changed> {
  let note: string | undefined;
  const changed = await changeWorker(author, name, undefined, async ({ spec }) => {
    const next = await plan(spec);
    note = next.note;
    return { ...next, givenSecrets };
  });
  if (note && changed.isNew) run.cli.note(note);
  if (changed.isNew || changed.record.stopped) return changed;
  const deployment = await readDeployment(author, name);
  const hasFailed =
    deployment?.state === "failed" && deployment.generation === changed.record.generation;
  return hasFailed ? restartWorker(author, name, changed.revision) : changed;
}

/** If the change is being rolled back, waits until the earlier code runs everywhere again. */
async function awaitRollback(
  run: CommandRun,
  author: Author,
  { record }: Changed,
  failure: OperationError,
  flags: WaitFlags,
): Promise<void> {
  const { name } = record.spec;
  if ((await readDeployment(author, name))?.takesBack !== record.generation) return;
  const found = await findWorker(author.store, name);
  if (!found) return;
  const { artifact } = found.record.spec;
  const hasOtherCode = artifact && artifact.sha256 !== record.spec.artifact?.sha256;
  const target = hasOtherCode ? `release ${releaseId(artifact)}` : "its earlier settings";
  if (!run.isJson) await run.cli.print(`${name}: rolling back to ${target}\n`);
  await waitIfRequested(run, author, [{ ...found, isNew: true }], flags).catch((error) => {
    if (!(error instanceof OperationError)) throw error;
    const message = `${failure.message}\nThe rollback has not finished: ${error.message}`;
    throw new CommandError(exitCodeFor(failure), message, error.hint);
  });
}

async function readDeployment({ store }: Author, name: string) {
  const [entry] = (await store.readKeys([keys.deployment(name)])).entries;
  return entry && recordOf(deploymentRecordSchema, entry);
}
