// Implements the `portal worker` subcommands. They offer the same changes and views as Transfer's
// REST API, but work directly on the store.

import { isDeepStrictEqual } from "node:util";
import { UsageError } from "../../base/operation-error.ts";
import { createRequestSchema } from "../../scheduler/commands/api/worker-requests.ts";
import { readHistory } from "../../scheduler/commands/view/history-view.ts";
import { secretWarnings, visibleChanges } from "../../scheduler/commands/view/visible-changes.ts";
import { readWhy } from "../../scheduler/commands/view/why-view.ts";
import { jobViews, workerList, workerView } from "../../scheduler/commands/view/worker-view.ts";
import { hasKeptData } from "../../scheduler/commands/workers/app-remains.ts";
import { applyAfterPreview } from "../../scheduler/commands/workers/preview-workers.ts";
import { rollBackWorker } from "../../scheduler/commands/workers/roll-back.ts";
import { specOfRequest } from "../../scheduler/commands/workers/spec-of-request.ts";
import { currentResults } from "../../scheduler/planner/plan/replica-set.ts";
import { readClusterState, type WorkerState } from "../../scheduler/planner/state/cluster-state.ts";
import { inStopOrder, readSpecs } from "../../scheduler/shared/changes/apply-workers.ts";
import { withoutShownCutOff } from "../../scheduler/shared/changes/compat/shown-cut-off.ts";
import { noSuchWorker, rejectMissing } from "../../scheduler/shared/changes/find-worker.ts";
import {
  type Author,
  type Changed,
  createWorker,
  deleteWorker,
  restartWorker,
  scaleWorker,
  stopWorker,
} from "../../scheduler/shared/changes/worker-changes.ts";
import { check } from "../../scheduler/shared/model/check.ts";
import { prefixes } from "../../scheduler/shared/model/keys.ts";
import { isApp } from "../../scheduler/shared/model/processes.ts";
import type { WorkerRecord } from "../../scheduler/shared/model/records.ts";
import { jsonSchemaOf, recordSchemas } from "../../scheduler/shared/model/schemas.ts";
import type { WorkerSpec } from "../../scheduler/shared/model/worker-spec.ts";
import type { CommandRun } from "../context/command-run.ts";
import { spellQuotedCommands } from "../context/tool-name.ts";
import {
  eventLines,
  historyTable,
  jobTable,
  lastOutputText,
  workerTable,
  workerText,
} from "./describe.ts";
import { restartOne } from "./operation-actions.ts";
import {
  appliedText,
  noteChangedSecrets,
  noteLeftBehind,
  reportChanges,
  type WaitFlags,
  waitIfRequested,
} from "./report-changes.ts";
import { onlyName, withAuthor } from "./scheduler-run.ts";
import { requestOfFlags, type SpecFlags } from "./spec-flags.ts";

export async function create(
  run: CommandRun,
  [name, ...command]: string[],
  flags: SpecFlags & WaitFlags,
): Promise<void> {
  if (name === undefined) {
    throw new UsageError(
      "the worker name is missing",
      "portal worker create demo -- node server.js",
    );
  }
  rejectProgramFlags(run.cli.argv, command);
  const fromFiles =
    flags.envFile && (await (await import("./spec-file.ts")).readEnvFiles(flags.envFile, run.cli));
  await withAuthor(run, async (author) => {
    const isLocal = !author.isRemote && run.globals.endpoints.every(isThisMachine);
    const request = requestOfFlags(name, command, flags, run.cli.io.env, isLocal);
    if (fromFiles) request.environment = { ...fromFiles, ...request.environment };
    const spec = specOfRequest(check(createRequestSchema, request, "The worker"), name, "create");
    const changed = await createWorker(author, spec);
    const done = changed.isNew ? "created" : "unchanged";
    await reportChanges(run, author, [[changed, done]], flags);
  });
}

export interface ApplyFlags extends WaitFlags {
  readonly dryRun?: boolean;
}

export async function apply(run: CommandRun, words: string[], flags: ApplyFlags): Promise<void> {
  const file = onlyName(words, "file", "portal worker apply web.yaml");
  const { readSpecFile } = await import("./spec-file.ts");
  const content = await readSpecFile(file, run.cli.io);
  if (!Array.isArray(content)) {
    if (flags.dryRun) return (await import("./preview-action.ts")).previewForeign(run, content);
    const { importParsedFiles } = await import("./import-action.ts");
    return importParsedFiles(run, [content], { ...flags, replace: true });
  }
  await withAuthor(run, async (author) => {
    const { resolveArtifactPaths } = await import(
      "../../scheduler/commands/local-code/local-artifact.ts"
    );
    const { requests, artifacts, sources } = await resolveArtifactPaths(content, file, {
      store: author.store,
      omitsSecretFiles: author.isRemote,
      note: (line) => run.cli.note(line),
    });
    // Validate every worker before changing any of them.
    const specs = requests.map((request, index) => {
      const what =
        requests.length === 1 ? "The worker" : `Worker ${index + 1} of ${requests.length}`;
      return specOfRequest(check(createRequestSchema, request, what));
    });
    const workers = [];
    for (const [at, spec] of specs.entries())
      workers.push({ spec: await withoutShownCutOff(author.store, spec, requests[at]) });
    if (flags.dryRun) {
      const uploads = artifacts.map(({ sha256 }) => sha256);
      return (await import("./preview-action.ts")).preview(run, author, workers, uploads);
    }
    for (const artifact of artifacts) await artifact.upload();
    const applied = await applyAfterPreview({ ...author, sources }, workers);
    noteChangedSecrets(run, applied);
    await reportChanges(
      run,
      author,
      applied.map((one) => [one, appliedText(one)]),
      flags,
    );
  });
}

export async function scale(run: CommandRun, words: string[], flags: WaitFlags): Promise<void> {
  const [name, text, ...others] = words;
  if (name === undefined || !/^\d{1,5}$/.test(text ?? "") || others.length > 0) {
    throw new UsageError("scale needs a worker and a number", "portal worker scale demo 5");
  }
  const count = Number(text);
  await change(run, flags, `scaled to ${count}`, (author) => scaleWorker(author, name, count));
}

export async function restart(run: CommandRun, words: string[], flags: WaitFlags): Promise<void> {
  const name = onlyName(words, "worker", "portal worker restart demo");
  if (name.includes("/")) return restartOne(run, name, flags);
  await change(run, flags, "restarting", (author) => restartWorker(author, name));
}

export async function stop(run: CommandRun, words: string[], flags: WaitFlags): Promise<void> {
  await setStopped(run, words, flags, true);
}

export async function start(run: CommandRun, words: string[], flags: WaitFlags): Promise<void> {
  await setStopped(run, words, flags, false);
}

export async function setStopped(
  run: CommandRun,
  names: string[],
  flags: WaitFlags,
  stopped: boolean,
): Promise<void> {
  const [verb, done] = stopped ? ["stop", "stopping"] : ["start", "starting"];
  if (names.length === 0) throw new UsageError("worker is missing", `portal worker ${verb} demo`);
  await withAuthor(run, async (author) => {
    const ordered = await inStopOrder(author.store, names);
    const cluster = stopped ? undefined : await readClusterState(author.store);
    const changes: [Changed, string][] = [];
    for (const name of stopped ? ordered : ordered.reverse()) {
      const changed = await stopWorker(author, name, stopped);
      const idle = cluster && reasonToStayIdle(cluster.workers.get(name), changed.record);
      const text = idle ? spelled(run, `started, but ${idle}`) : done;
      changes.push([changed, changed.isNew ? text : "unchanged"]);
    }
    await reportChanges(run, author, changes, flags);
  });
}

/** Returns why starting the worker starts no process. `before` is its state before the start. */
function reasonToStayIdle(before: WorkerState | undefined, record: WorkerRecord) {
  const { name, kind, schedule, count } = record.spec;
  if (count === 0) return "its count is 0";
  if (!before || kind !== "job" || schedule || currentResults(before, record).size < count) {
    return undefined;
  }
  return `it has already run; \`portal worker restart ${name}\` runs it again`;
}

export async function rollBack(run: CommandRun, words: string[], flags: WaitFlags): Promise<void> {
  const [name, text, ...others] = words;
  if (name === undefined || !/^\d{0,9}$/.test(text ?? "") || others.length > 0) {
    const hint = "portal worker roll-back demo 3; `portal worker history demo` lists generations";
    throw new UsageError("roll-back takes a worker and an optional generation number", hint);
  }
  const generation = text ? Number(text) : undefined;
  await change(run, flags, "rolling back", async (author) => {
    const changed = await rollBackWorker(author, name, generation);
    if (changed.previous) explainRollback(run, changed.previous.spec, changed.record.spec);
    await noteLeftBehind(run, author, changed);
    return changed;
  });
}

export function explainRollback({ cli }: CommandRun, before: WorkerSpec, spec: WorkerSpec): void {
  for (const warning of secretWarnings(before, spec, "rollback")) cli.note(warning);
  if (!before.artifact) return;
  const code = before.artifact.sha256 === spec.artifact?.sha256 ? "keeps" : "replaces";
  const hasSame =
    Object.keys(spec.secrets).length > 0 && isDeepStrictEqual(before.secrets, spec.secrets);
  const title = `The rollback ${code} the code${hasSame ? " and keeps the current secrets" : ""}:`;
  cli.note([title, ...visibleChanges(before, spec)].join("\n  "));
}

export async function remove(run: CommandRun, words: string[], flags: WaitFlags): Promise<void> {
  if (words.length === 0) throw new UsageError("worker is missing", "portal worker delete demo");
  await withAuthor(run, async (author) => {
    const names = await inStopOrder(author.store, words);
    const changes = [];
    const specs = names.length > 1 ? await readSpecs(author.store) : undefined;
    // The planner deletes an app's processes with their main worker.
    for (const name of names.filter((one) => !names.includes(specs?.get(one)?.partOf ?? ""))) {
      const deleted = await deleteWorker(author, name);
      changes.push({ deleted });
      if (run.isJson) continue;
      const { entries: claims } = await author.store.read([`${prefixes.claims}${name}/`]);
      await run.cli.print(
        `${name}: deleted${claims.length > 0 ? "; its instances are stopping" : ""}\n`,
      );
      const remains = `Its secrets, tokens and logs are kept. \`portal destroy --app ${name}\` removes them.`;
      if (isApp(deleted.spec)) run.cli.note(spelled(run, remains));
      if (!(await hasKeptData(author.store, name))) continue;
      run.cli.note(
        spelled(run, `Its data is kept. \`portal worker data delete ${name}\` removes it.`),
      );
    }
    await waitIfRequested(run, author, changes, flags);
    if (run.isJson) for (const name of names) await run.printJson({ name, deleted: true });
  });
}

export async function list(run: CommandRun): Promise<void> {
  const found = await withAuthor(run, async ({ store }) =>
    workerList(await readClusterState(store), Date.now()),
  );
  if (run.isJson) return run.printJson(found);
  const { workers, unreadable } = found;
  if (unreadable)
    run.cli.note(`The records of these workers cannot be read: ${unreadable.join(", ")}`);
  for (const { name, warning } of workers)
    if (warning) run.cli.note(spelled(run, `Warning: ${name}: ${warning}`));
  if (workers.length > 0 || unreadable) return run.cli.print(workerTable(workers, run.screen));
  run.cli.note(
    run.cli.spell(
      "No workers exist yet. To create one, run: portal worker create demo -- node server.js",
    ),
  );
}

export async function show(run: CommandRun, words: string[]): Promise<void> {
  const name = onlyName(words, "worker", "portal worker show demo");
  await withAuthor(run, async ({ store }) => {
    const worker = workerView(await readClusterState(store), name, Date.now());
    if (!worker) return rejectMissing(store, name);
    if (run.isJson) return run.printJson(worker);
    const isSettled = ["running", "done", "scheduled", "stopped"].includes(worker.status);
    const why = isSettled ? undefined : await readWhy(store, name, Date.now());
    const all = new Set([...(why?.reasons ?? []), ...(worker.warning ? [worker.warning] : [])]);
    const reasons = [...all].map((reason) => spelled(run, reason));
    await run.cli.print(workerText(worker, reasons, run.screen));
  });
}

export async function why(run: CommandRun, words: string[]): Promise<void> {
  const name = onlyName(words, "worker", "portal worker why demo");
  const view = await withAuthor(
    run,
    async ({ store }) => (await readWhy(store, name, Date.now())) ?? rejectMissing(store, name),
  );
  if (run.isJson) return run.printJson(view);
  const events = eventLines(view.events, run.screen);
  const reasons =
    view.reasons.map((reason) => `${spelled(run, reason)}\n`).join("") +
    lastOutputText(view.lastWords);
  await run.cli.print(events ? `${reasons}\nRecent events:\n${events}` : reasons);
}

export async function history(run: CommandRun, words: string[]): Promise<void> {
  const name = onlyName(words, "worker", "portal worker history demo");
  const view = await withAuthor(run, async ({ store }) => {
    const found = await readHistory(store, name);
    if (found === undefined) throw noSuchWorker(name);
    return found;
  });
  await (run.isJson ? run.printJson(view) : run.cli.print(historyTable(view, run.screen)));
}

export async function jobs(run: CommandRun): Promise<void> {
  const found = await withAuthor(run, async ({ store }) =>
    jobViews(await readClusterState(store), Date.now()),
  );
  await (run.isJson ? run.printJson({ jobs: found }) : run.cli.print(jobTable(found, run.screen)));
}

async function change(
  run: CommandRun,
  flags: WaitFlags,
  done: string,
  act: (author: Author) => Promise<Changed>,
): Promise<void> {
  await withAuthor(run, async (author) => {
    const changed = await act(author);
    const text = changed.record.stopped ? `${done}; the worker stays stopped` : done;
    await reportChanges(run, author, [[changed, changed.isNew ? text : "unchanged"]], flags);
  });
}

/** Programs often have these flags too. After a command without "--", they are ambiguous. */
function rejectProgramFlags(argv: readonly string[], [program]: readonly string[]): void {
  if (program === undefined || argv.includes("--")) return;
  const after = argv.slice(argv.lastIndexOf(program) + 1);
  const flag = after.find((word) => /^--(port|check)(=|$)/.test(word));
  if (flag === undefined) return;
  throw new UsageError(
    `${flag} may be meant for ${program} or for Portal`,
    "the command and its flags go after '--', and Portal's flags before it",
  );
}

function spelled(run: CommandRun, reason: string): string {
  return spellQuotedCommands(reason, run.cli.name);
}

function isThisMachine(endpoint: string): boolean {
  return /^(?:https?:\/\/)?(?:127\.|localhost\b|\[::1\])|^unixs?:/i.test(endpoint);
}

export async function schema(run: CommandRun, words: string[]): Promise<void> {
  const kind = onlyName(words, "kind", "portal worker schema workers");
  const found = jsonSchemaOf(kind);
  if (found === undefined) {
    throw new UsageError(
      `unknown record kind "${kind}"`,
      `use one of ${Object.keys(recordSchemas).join(", ")}`,
    );
  }
  run.cli.print(JSON.stringify(found, undefined, 2));
}
