// Implements `portal deploy` and `portal rollback`.

import { randomUUID } from "node:crypto";
import { dirname } from "node:path";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import type { CreateRequest } from "../../scheduler/commands/api/worker-requests.ts";
import { adoptWorkers } from "../../scheduler/commands/app-file/adopt-workers.ts";
import { type AppFile, parseAppFile } from "../../scheduler/commands/app-file/app-file.ts";
import {
  awaitOutcome,
  type DeployObserver,
  type DeployRequest,
  deploy as deployWorker,
} from "../../scheduler/commands/deploy/deploy.ts";
import { readLocalArtifact } from "../../scheduler/commands/local-code/local-artifact.ts";
import { visibleChanges } from "../../scheduler/commands/view/visible-changes.ts";
import { hasKeptData } from "../../scheduler/commands/workers/app-remains.ts";
import { rollBackWorker } from "../../scheduler/commands/workers/roll-back.ts";
import { readSpecs } from "../../scheduler/shared/changes/apply-workers.ts";
import {
  type Author,
  type Changed,
  scaleWorker,
} from "../../scheduler/shared/changes/worker-changes.ts";
import {
  hasProcesses,
  isPlaceholder,
  processSpecs,
} from "../../scheduler/shared/model/processes.ts";
import type { WorkerSpec } from "../../scheduler/shared/model/worker-spec.ts";
import type { CommandRun } from "../context/command-run.ts";
import {
  noteLeftBehind,
  noteOldValues,
  printingObserver,
  printViews,
  type WaitFlags,
} from "../worker/report-changes.ts";
import { withAuthor } from "../worker/scheduler-run.ts";
import { readFileWith } from "../worker/spec-file.ts";
import { explainRollback } from "../worker/worker-actions.ts";
import {
  type AppFlags,
  appFileName,
  appNameOf,
  findAppFile,
  readAppName,
  rejectArguments,
} from "./find-app.ts";

interface DeployFlags extends AppFlags, WaitFlags {
  readonly domain?: string[];
  readonly rebuild?: boolean;
  readonly replace?: boolean;
  readonly reuseData?: boolean;
}

export async function deploy(run: CommandRun, words: string[], flags: DeployFlags): Promise<void> {
  rejectArguments(words, "portal deploy --app shop-staging");
  const path = findAppFile(flags);
  if (path === undefined)
    throw new UsageError(
      `there is no ${appFileName} here or further up`,
      "`portal init` writes one",
    );
  const name = await appNameOf(run, flags);
  const isCopy = name !== ((await readAppName(run, path)) ?? name);
  if (flags.domain && !isCopy)
    throw new UsageError(
      "--domain applies only to a copy with another --app",
      `edit \`domains\` in ${path}`,
    );
  const file = await readFileWith(path, run.cli.io, (text) => parseAppFile(text, path, name));
  await withAuthor(run, async (author) => {
    const { store } = author;
    const observer = appObserver(run, author, flags);
    const readCode: DeployRequest["readCode"] = (current) =>
      readLocalArtifact(
        dirname(path),
        {
          exclude: [".env", ...file.exclude],
          rebuildId: flags.rebuild ? randomUUID() : current?.rebuildId,
        },
        { store, note: observer.note, omitsSecretFiles: true },
      );
    const replace = async (record: { spec: WorkerSpec } | undefined) => {
      const current = record?.spec;
      if (!flags.reuseData && (!current || isPlaceholder(current)))
        await refuseOldData(author, name);
      const request = isCopy
        ? asCopy(file.request, flags.domain ?? current?.site?.domains)
        : file.request;
      const secrets = await adoptWorkers(store, file, current, flags.replace ?? false);
      requireSecrets(
        file,
        { ...current?.secrets, ...secrets },
        flags,
        !current && (isCopy || !!flags.file),
      );
      return { ...request, secrets };
    };
    const onCommit = async (changed: Changed, summary: string) => {
      await observer.onCommit(changed, summary);
      noteSettings(run, changed, isCopy ? "pass --domain" : `add \`domains\` to ${path}`);
      await restoreCounts(run, author, changed);
    };
    const request = { name, readCode, settings: { replace } };
    const changed = await deployWorker(author, request, { ...observer, onCommit }).catch(
      file.explain,
    );
    await printViews(run, author, [changed]);
  });
}

export async function rollBack(
  run: CommandRun,
  words: string[],
  flags: AppFlags & WaitFlags,
): Promise<void> {
  rejectArguments(
    words,
    "`portal rollback --app APP` acts on an app, and `portal worker rollback APP GENERATION` returns to a certain generation",
  );
  const name = await appNameOf(run, flags);
  await withAuthor(run, async (author) => {
    const changed = await rollBackWorker(author, name);
    if (changed.previous) explainRollback(run, changed.previous.spec, changed.record.spec);
    await finishChange(run, author, changed, "rolling back", flags);
  });
}

/** Reports a change, and waits for its outcome and for any rollback that follows. */
export async function finishChange(
  run: CommandRun,
  author: Author,
  changed: Changed,
  summary: string,
  flags: WaitFlags,
): Promise<void> {
  const observer = appObserver(run, author, flags);
  await observer.onCommit(changed, summary);
  await noteLeftBehind(run, author, changed);
  await noteOldValues(run, author, changed);
  const { stopped, spec } = changed.record;
  if (changed.isNew && (!stopped || hasProcesses(spec)))
    await awaitOutcome(author, changed, observer);
  await printViews(run, author, [changed]);
}

function appObserver(run: CommandRun, author: Author, flags: WaitFlags): DeployObserver {
  return printingObserver(run, author, { ...flags, wait: flags.wait ?? true, showsOutput: true });
}

/** The domains in the file belong to the app that it names, so a copy has its own. */
function asCopy(request: CreateRequest, domains: string[] | undefined): CreateRequest {
  const { redirects: _, ...site } = request.site ?? {};
  if (domains) return { ...request, site: { ...site, domains } };
  if (!request.site?.domains) return request;
  const hint = `give it one with --domain, which it then keeps, or use --file with a file for ${request.name}`;
  throw new UsageError(
    `${request.name} is a copy, so it cannot have the domains in the file`,
    hint,
  );
}

async function refuseOldData({ store }: Author, name: string): Promise<void> {
  if (!(await hasKeptData(store, name))) return;
  throw new OperationError(
    `an earlier app named ${name} has left its kept data on the server`,
    `pass --reuse-data to continue with it, or delete it on the server with \`portal worker data delete ${name}\``,
  );
}

function requireSecrets(
  { secrets, spec }: AppFile,
  set: object,
  { app, file }: AppFlags,
  needsCreate: boolean,
): void {
  const missing = secrets.filter((name) => !Object.hasOwn(set, name));
  if (missing.length === 0) return;
  const flag = (app ?? file) ? ` --app ${spec.name}` : "";
  throw new OperationError(
    `${spec.name} lacks the secrets ${missing.join(", ")}`,
    `portal secrets set${flag}${needsCreate ? " --create" : ""} ${missing.join(" ")}`,
  );
}

/** The planner applies the listed counts with new code. This covers a deploy of the same code. */
async function restoreCounts(
  run: CommandRun,
  author: Author,
  { record, previous = record }: Changed,
) {
  if (record.spec.artifact?.sha256 !== previous.spec.artifact?.sha256) return;
  const running = await readSpecs(author.store);
  for (const { name, count } of processSpecs(record.spec)) {
    const before = running.get(name);
    if (!before?.partOf || count === undefined || count === before.count) continue;
    await scaleWorker(author, name, count);
    await run.printText(`${name}: scaled from ${before.count} to ${count}`);
  }
}

/** Lists the changed settings, because the file also undoes changes that were made by command. */
function noteSettings(
  { cli }: CommandRun,
  { record: { spec }, previous, isNew }: Changed,
  remedy: string,
) {
  if (isNew && spec.ports && !spec.site && !spec.expose && !spec.publish)
    cli.note(`Warning: visitors cannot reach ${spec.name} until you ${remedy}.`);
  if (!previous || isPlaceholder(previous.spec)) return;
  // A site has a port and a check without listing them.
  const implied = /^(ports|checks\.(ready|start)): .* -> none$|^checks\.startTimeoutMs:/;
  const isImplied = (line: string) => spec.site && !previous.spec.site && implied.test(line);
  for (const line of visibleChanges({ ...previous.spec, artifact: spec.artifact }, spec))
    if (!isImplied(line)) cli.note(`  ${line}`);
}
