// Implements `portal secrets`. An app's secrets are those of its main worker, so a change is one
// generation, which is checked and rolled back like a deploy. No message may quote a value.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { createRequestSchema } from "../../scheduler/commands/api/worker-requests.ts";
import { parseAppFile } from "../../scheduler/commands/app-file/app-file.ts";
import { importableSecrets } from "../../scheduler/commands/deploy/importable-secrets.ts";
import type { Variables } from "../../scheduler/commands/import/draft.ts";
import { editWorker } from "../../scheduler/commands/workers/roll-back.ts";
import { specOfRequest } from "../../scheduler/commands/workers/spec-of-request.ts";
import { findWorker, noSuchWorker } from "../../scheduler/shared/changes/find-worker.ts";
import { prepareSecrets } from "../../scheduler/shared/changes/import-secrets.ts";
import {
  type Author,
  type Changed,
  createWorker,
} from "../../scheduler/shared/changes/worker-changes.ts";
import { readWorkerHistory } from "../../scheduler/shared/changes/worker-history.ts";
import { check } from "../../scheduler/shared/model/check.ts";
import { hasProcesses, isApp, isPlaceholder } from "../../scheduler/shared/model/processes.ts";
import { applyEdits, type Edit } from "../../scheduler/shared/model/spec-edits.ts";
import {
  variableSchema,
  type WorkerSpec,
  withCount,
  workerSpecSchema,
} from "../../scheduler/shared/model/worker-spec.ts";
import type { CommandRun } from "../context/command-run.ts";
import { askSecret } from "../terminal/ask-password.ts";
import { printViews, type WaitFlags } from "../worker/report-changes.ts";
import { onlyName, withAuthor } from "../worker/scheduler-run.ts";
import { readEnvFiles, readFileWith } from "../worker/spec-file.ts";
import { type AppFlags, appNameOf, findAppFile, findFileOf, rejectArguments } from "./find-app.ts";
import { finishChange } from "./release-actions.ts";

type Flags = AppFlags & WaitFlags & { readonly create?: boolean };

export async function set(run: CommandRun, words: string[], flags: Flags): Promise<void> {
  const pairs = words.map((word) => word.split(/=(.*)/s, 2) as [string, string?]);
  if (pairs.length === 0 || !pairs.every(([name]) => variableSchema.safeParse(name).success))
    throw new UsageError(
      "each argument must be NAME or NAME=VALUE",
      "portal secrets set STRIPE_KEY",
    );
  const app = await appNameOf(run, flags);
  const asked = await readValues(
    run,
    pairs.filter(([, value]) => value === undefined).map(([name]) => name),
  );
  const values = Object.fromEntries(
    pairs.map(([name, value]) => [name, value ?? asked.shift() ?? ""]),
  );
  await changeSecrets(run, app, values, [], flags);
}

export async function importFile(run: CommandRun, words: string[], flags: Flags): Promise<void> {
  const file = onlyName(words, "file", "portal secrets import .env");
  const all = await readEnvFiles([file], run.cli);
  if (Object.keys(all).length === 0)
    throw new UsageError(`${file} has no NAME=value lines to import`);
  const app = await appNameOf(run, flags);
  const settings = await readSettings(run, app, flags);
  const values = importableSecrets(all, settings, (line) => run.cli.note(`${file}: ${line}`));
  if (Object.keys(values).length === 0) return run.cli.note(`${file} has nothing else to import.`);
  await changeSecrets(run, app, values, [], flags);
}

export async function unset(run: CommandRun, names: string[], flags: Flags): Promise<void> {
  if (names.length === 0)
    throw new UsageError("the name is missing", "portal secrets unset OLD_KEY");
  const app = await appNameOf(run, flags);
  const file = await findFileOf(run, app, flags);
  const required = names.find((it) => file?.secrets.includes(it));
  if (file && required)
    throw new OperationError(
      `${file.path} requires the secret ${required}`,
      "remove it from `secrets` there first",
    );
  await changeSecrets(run, app, {}, names, flags);
}

export async function list(run: CommandRun, words: string[], flags: AppFlags): Promise<void> {
  rejectArguments(words, "portal secrets list --app shop");
  const app = await appNameOf(run, flags);
  const record = (await withAuthor(run, ({ store }) => findWorker(store, app)))?.record;
  const secrets = Object.keys(record?.spec.secrets ?? {}).sort();
  const reverted = record?.revertedSecrets ?? [];
  if (run.isJson) return run.printJson({ app, secrets, reverted });
  if (secrets.length === 0) run.cli.note(`${app} has no secrets.`);
  for (const name of secrets)
    await run.printText(
      reverted.includes(name) ? `${name} (a rollback has restored its earlier value)` : name,
    );
}

/**
 * Returns the settings of the app's next deploy. They are in its portal.yaml, or in that of the app
 * of which it will be a copy. Without a valid file, the deployed settings stand in for them.
 */
async function readSettings(run: CommandRun, app: string, flags: AppFlags) {
  const deployed = (await withAuthor(run, ({ store }) => findWorker(store, app)))?.record.spec;
  const isNew = !deployed || isPlaceholder(deployed);
  const path = isNew ? findAppFile(flags) : (await findFileOf(run, app, flags))?.path;
  if (path === undefined) return deployed;
  try {
    return (await readFileWith(path, run.cli.io, (text) => parseAppFile(text, path, app))).spec;
  } catch (error) {
    // A mistake in the file must not block the replacement of a live app's secrets.
    if (isNew) throw error;
    return deployed;
  }
}

/** Prompts on a terminal. Otherwise one value is the whole input, and several have a line each. */
async function readValues(
  { cli: { io } }: CommandRun,
  names: readonly string[],
): Promise<string[]> {
  let values: string[] = [];
  if (io.stdin.isTTY) {
    for (const name of names) values.push(await askSecret(io, `${name}: `));
  } else if (names.length > 0) {
    const text = await readFileWith("-", io, (all) => all.replace(/\n$/, ""));
    values = names.length === 1 ? [text] : text.split("\n");
  }
  if (values.length === names.length && !values.includes("")) return values;
  const hint = "pass one line for each name; to set an empty value, write NAME=";
  throw new UsageError(
    `the input does not have ${names.length === 1 ? "a value" : `${names.length} values`}`,
    hint,
  );
}

async function changeSecrets(
  run: CommandRun,
  name: string,
  values: Variables,
  removed: readonly string[],
  flags: Flags,
): Promise<void> {
  await withAuthor(run, async (author) => {
    const found = await findWorker(author.store, name);
    if (!found && removed.length > 0) throw noSuchWorker(name);
    const mayCreate = flags.create || author.store.app === name;
    if (!found && !mayCreate && !(await findFileOf(run, name, flags)))
      throw new OperationError(
        `there is no app ${name}`,
        "check the name; to store secrets for a new app's first deploy, pass --create",
      );
    const { secrets, save } = await prepareSecrets(author.store, name, values);
    const names = [...Object.keys(secrets), ...removed];
    const edit = (before: WorkerSpec) => {
      const unknown = removed.find((it) => !Object.hasOwn(before.secrets, it));
      if (unknown)
        throw new UsageError(
          `${name} has no secret ${unknown}`,
          "`portal secrets list` shows the names",
        );
      const edits = names.map((it): Edit => [["secrets", it], secrets[it]]);
      const request = check(createRequestSchema, applyEdits(before, edits), "The app");
      return {
        spec: withCount(specOfRequest(request)),
        fields: names.map((it) => `secrets.${it}`),
      };
    };
    const { spec } = edit(
      found?.record.spec ??
        workerSpecSchema.parse({ name, run: { shell: "false" }, processes: {} }),
    );
    await save();
    const changed = found
      ? await editWorker(author, name, edit)
      : await createWorker(author, spec, true);
    const plain = names.filter((it) => found && Object.hasOwn(found.record.spec.environment, it));
    if (isApp(spec) && plain.length > 0)
      run.cli.note(`Remove ${plain.join(", ")} from \`environment\` before the next deploy.`);
    const what = `${removed.length > 0 ? "removed" : "set"} ${names.join(", ")}`;
    const idle = isPlaceholder(spec) ? "for its first deploy" : "for its next start";
    const others = hasProcesses(spec) ? "; updating its other processes" : "";
    const summary = `${what}${changed.record.stopped ? ` ${idle}${others}` : "; restarting"}`;
    await finishChange(run, author, changed, changed.isNew ? summary : "unchanged", flags).catch(
      (error) => reportFailure(run, author, changed, names, error),
    );
  });
}

/** Throws, unless the failure was that of a concurrent deploy, whose rollback has kept the change. */
async function reportFailure(
  run: CommandRun,
  author: Author,
  changed: Changed,
  names: readonly string[],
  error: unknown,
): Promise<void> {
  if (!(error instanceof OperationError)) throw error;
  const { spec, generation } = changed.record;
  const history = await readWorkerHistory(author.store, spec.name).catch(() => undefined);
  const { found = changed, deployment } = history ?? {};
  const lost = names.filter((it) => found.record.spec.secrets[it] !== spec.secrets[it]).join(", ");
  if (lost)
    throw new OperationError(`${error.message}\nThe change of ${lost} was undone.`, error.hint);
  if (deployment?.state !== "rolled-back" || deployment.takesBack !== generation) throw error;
  run.cli.note(`Warning: a concurrent deploy has failed. ${error.message}`);
  run.cli.note(`The change of ${names.join(", ")} is in effect.`);
  await printViews(run, author, [changed]);
}
