// Implements `portal stop`, `start` and `restart`, which act on all processes of an app.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { noSuchApp } from "../../scheduler/commands/view/app-view.ts";
import { type Changed, restartWorker } from "../../scheduler/shared/changes/worker-changes.ts";
import { prefixes } from "../../scheduler/shared/model/keys.ts";
import { appOf, isName, isOneOffName } from "../../scheduler/shared/model/names.ts";
import { isPlaceholder } from "../../scheduler/shared/model/processes.ts";
import { type WorkerRecord, workerRecordSchema } from "../../scheduler/shared/model/records.ts";
import { recordsUnder } from "../../scheduler/shared/store/record.ts";
import type { Store } from "../../scheduler/shared/store/store.ts";
import type { CommandRun } from "../context/command-run.ts";
import { reportChanges, type WaitFlags } from "../worker/report-changes.ts";
import { withAuthor } from "../worker/scheduler-run.ts";
import { setStopped } from "../worker/worker-actions.ts";
import { type AppFlags, appNameOf, rejectArguments } from "./find-app.ts";

type Flags = AppFlags & WaitFlags;

export const stop = settingStopped(true);
export const start = settingStopped(false);

/** Restarts the services that are running. Jobs do not run again. */
export async function restart(run: CommandRun, words: string[], flags: Flags): Promise<void> {
  rejectArguments(words, hintFor("restart", words));
  const app = await appNameOf(run, flags);
  await withAuthor(run, async (author) => {
    const changes: [Changed, string][] = [];
    for (const { spec, stopped } of await readProcesses(run, author.store, app)) {
      if (stopped || spec.count === 0 || spec.kind !== "service") continue;
      changes.push([await restartWorker(author, spec.name), "restarting"]);
    }
    if (changes.length === 0)
      throw new OperationError(`${app} has no running service`, `portal start --app ${app}`);
    await reportChanges(run, author, changes, { ...flags, wait: flags.wait ?? true });
  });
}

function settingStopped(stopped: boolean) {
  return async (run: CommandRun, words: string[], flags: Flags): Promise<void> => {
    const aboutPrograms = "`portal worker create NAME -- COMMAND` runs a new program";
    rejectArguments(
      words,
      stopped ? hintFor("stop", words) : `${hintFor("start", words)}; ${aboutPrograms}`,
    );
    const app = await appNameOf(run, flags).catch((error: unknown) => {
      if (stopped || !(error instanceof UsageError)) throw error;
      throw new UsageError(error.message, `${error.hint}; \`portal server\` starts the store`);
    });
    const records = await withAuthor(run, ({ store }) => readProcesses(run, store, app));
    const names = records.map(({ spec }) => spec.name);
    await setStopped(run, names, { ...flags, wait: flags.wait ?? true }, stopped);
  };
}

/**
 * Ends with the command for the argument, read as a name from `portal status`. A bare word may also be
 * a process of portal.yaml, so the hint does not claim that it is an app.
 */
function hintFor(action: string, [word = ""]: readonly string[]): string {
  const rule = `\`portal ${action} --app APP\` acts on an app, and \`portal worker ${action} APP.NAME\` on one process`;
  const [name = "", slot] = word.split("/");
  if (!isName(name)) return rule;
  if (slot && action === "restart")
    return `${rule}; for the instance ${word}, run \`portal worker restart ${word}\``;
  if (word === appOf(name))
    return `${rule}; if \`portal status\` lists ${name} as an app, run \`portal ${action} --app ${name}\``;
  return `${rule}; for the process ${name}, run \`portal worker ${action} ${name}\``;
}

/** Warns of the workers APP.NAME that were deployed separately, because the command skips them. */
async function readProcesses(run: CommandRun, store: Store, app: string): Promise<WorkerRecord[]> {
  const { entries } = await store.read([prefixes.workers]);
  const records = recordsUnder(entries, prefixes.workers, workerRecordSchema);
  const related = records.filter(
    ({ spec }) => appOf(spec.name) === app && !isOneOffName(spec.name),
  );
  const own = related.filter(({ spec }) => spec.name === app || spec.partOf);
  if (own.length === 0) throw noSuchApp(app);
  if (own.some(({ spec }) => isPlaceholder(spec)))
    throw new OperationError(`${app} has no code yet`, "run `portal deploy` first");
  const skipped = related.filter((it) => !own.includes(it)).map(({ spec }) => spec.name);
  if (skipped.length > 0)
    run.cli.note(
      `Warning: this command does not affect the separate workers ${skipped.join(", ")}.`,
    );
  return own;
}
