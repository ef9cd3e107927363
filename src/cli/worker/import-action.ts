// Implements `portal worker import`, which creates workers from other supervisors' files and
// reports the settings that it could not convert.

import { stringify } from "yaml";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { escapeControls, escapeLine } from "../../base/text/escape-controls.ts";
import type { Format } from "../../scheduler/commands/import/formats.ts";
import {
  type ImportedWorker,
  type ImportSelection,
  type ValidatedWorkers,
  validateDrafts,
} from "../../scheduler/commands/import/validate-drafts.ts";
import {
  type Applied,
  applyWorkers,
  readSpecs,
} from "../../scheduler/shared/changes/apply-workers.ts";
import { withShownCutOff } from "../../scheduler/shared/changes/compat/shown-cut-off.ts";
import { type Author, matchesSpec } from "../../scheduler/shared/changes/worker-changes.ts";
import { withCount } from "../../scheduler/shared/model/worker-spec.ts";
import type { CommandRun } from "../context/command-run.ts";
import { spellQuotedCommands } from "../context/tool-name.ts";
import { commandOf } from "./describe.ts";
import {
  appliedText,
  noteChangedSecrets,
  type WaitFlags,
  waitIfRequested,
} from "./report-changes.ts";
import { withAuthor } from "./scheduler-run.ts";
import { type ForeignFile, readForeignFile } from "./spec-file.ts";

export interface ImportFlags extends ImportSelection, WaitFlags {
  readonly format?: Format;
  readonly profile?: string;
  readonly onHost?: boolean;
  readonly dryRun?: boolean;
  readonly replace?: boolean;
}

export async function importFiles(
  run: CommandRun,
  words: string[],
  flags: ImportFlags,
): Promise<void> {
  if (words.length === 0) throw new UsageError("file is missing", "portal worker import Procfile");
  const options = { format: flags.format, profile: flags.profile, isOnHost: flags.onHost };
  const files: ForeignFile[] = [];
  for (const file of words) files.push(await readForeignFile(file, run.cli.io, options));
  await importParsedFiles(run, files, flags);
}

/**
 * Creates workers from the parsed files. If a program cannot be imported, the others are still
 * created and then the command fails.
 */
export async function importParsedFiles(
  run: CommandRun,
  files: readonly ForeignFile[],
  flags: ImportFlags,
): Promise<void> {
  const drafts = files.flatMap((file) => file.drafts);
  const notes = files.flatMap(({ file, notes: own }) => own.map((note) => `${file}: ${note}`));
  if (drafts.length === 0) {
    const names = files.map(({ file }) => file).join(", ");
    throw new UsageError([`no programs were found in ${names}`, ...notes].join("\n  "));
  }
  const checked = validateDrafts(drafts, flags);
  const { workers, refused } = checked;
  if (flags.dryRun || workers.length === 0) await report(run, checked, notes);
  else {
    await withAuthor(run, async (author) => {
      if (!flags.replace) await rejectNameConflicts(author, workers);
      const applied = await applyWorkers(author, workers);
      noteChangedSecrets(run, applied);
      await report(run, checked, notes, applied);
      // Do not wait if a program was rejected. The others may depend on it, and the command fails
      // anyway.
      if (refused.length === 0) await waitIfRequested(run, author, applied, flags);
    });
  }
  if (refused.length > 0) {
    const lines = refused.map(({ name, reason }) => `${name} was not imported: ${reason}`);
    throw new OperationError(lines.join("\n  "));
  }
}

async function rejectNameConflicts(
  { store }: Author,
  workers: readonly ImportedWorker[],
): Promise<void> {
  const stored = await readSpecs(store);
  const others = workers.flatMap(({ spec }) => {
    const current = stored.get(spec.name);
    return current && !matchesSpec(spec, current) ? [spec.name] : [];
  });
  if (others.length === 0) return;
  throw new OperationError(
    `nothing was imported because different workers already have these names: ${others.join(", ")}`,
    "pass --replace to update them, or --prefix to import under other names",
  );
}

function outcomeText(applied: Applied): string {
  const { stopped, spec } = applied.record;
  if (applied.existed || !stopped) return appliedText(applied);
  return `created but not started; run \`portal worker start ${spec.name}\``;
}

/** Returns the `outcome` field of the JSON output. Scripts compare these released values. */
function outcomeValue(applied: Applied): string {
  const { stopped, spec } = applied.record;
  if (stopped && !applied.existed)
    return `created, and waits for \`portal worker start ${spec.name}\``;
  return applied.isNew ? appliedText(applied) : "there already, just so";
}

/**
 * Prints the result of an import. Without `applied`, nothing was created, and the text output is a
 * file for `portal worker apply`.
 */
function report(
  run: CommandRun,
  { workers, refused }: ValidatedWorkers,
  notes: readonly string[],
  applied?: readonly Applied[],
): Promise<void> {
  const describe = run.isJson ? outcomeValue : outcomeText;
  const views = workers.map(({ spec, isStopped, notes: own }, at) => ({
    spec: withShownCutOff(applied?.[at]?.record.spec ?? withCount(spec)),
    isStopped,
    notes: own,
    outcome: applied?.[at] && describe(applied[at]),
  }));
  if (run.isJson) return run.printJson({ workers: views, refused, notes });
  if (!applied) return run.cli.print(asComments(notes) + workers.map(asYaml).join("---\n"));
  const lines = views.flatMap(({ spec, notes: own, outcome }) => [
    `${spec.name}: ${outcome}`,
    `  runs ${spec.count === 1 ? "" : `${spec.count} instances of `}${commandOf({ spec })}`,
    ...(spec.directory ? [`  in ${spec.directory}`] : []),
    ...(spec.schedule
      ? [`  on the schedule ${spec.schedule.cron} (${spec.schedule.timeZone})`]
      : []),
    ...own.map((note) => `  ${note}`),
  ]);
  const text = [...lines, ...notes].map((line) => `${escapeLine(line)}\n`).join("");
  return run.cli.print(spellQuotedCommands(text, run.cli.name));
}

function asYaml({ minimalSpec: written, notes, isStopped }: ImportedWorker): string {
  const comments = asComments(
    isStopped ? [...notes, "count is 0 because the program does not start automatically"] : notes,
  );
  const spec = isStopped ? { ...written, count: 0 } : written;
  const text = stringify(spec, { lineWidth: 0 });
  if (escapeControls(text) === text) return comments + text;
  // Printing escapes the control characters, and YAML reads escapes only in double quotes.
  return comments + stringify(spec, { lineWidth: 0, defaultStringType: "QUOTE_DOUBLE" });
}

function asComments(notes: readonly string[]): string {
  return notes.map((note) => `# ${escapeLine(note)}\n`).join("");
}
