// Implements `portal worker apply --dry-run`.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { escapeLine } from "../../base/text/escape-controls.ts";
import { validateDrafts } from "../../scheduler/commands/import/validate-drafts.ts";
import { appliedView, previewWorkers } from "../../scheduler/commands/workers/preview-workers.ts";
import type { WorkerToApply } from "../../scheduler/shared/changes/apply-workers.ts";
import type { Author } from "../../scheduler/shared/changes/worker-changes.ts";
import type { CommandRun } from "../context/command-run.ts";
import { withAuthor } from "./scheduler-run.ts";
import type { ForeignFile } from "./spec-file.ts";

export async function preview(
  run: CommandRun,
  author: Author,
  workers: readonly WorkerToApply[],
  uploads: readonly string[] = [],
): Promise<void> {
  const views = (await previewWorkers(author, workers, uploads)).map(appliedView);
  if (run.isJson) return run.printJson({ workers: views });
  const lines = views.flatMap(({ name, outcome, restarts, changes }) => [
    outcome === "unchanged"
      ? `${name}: unchanged`
      : `${name}: would be ${outcome}${restarts ? ", which replaces its instances" : ""}`,
    ...changes.map((change) => `  ${escapeLine(change)}`),
  ]);
  await run.cli.print(`${lines.join("\n")}\n`);
}

/** Previews another supervisor's file. Like the import, it fails if a program is refused. */
export async function previewForeign(
  run: CommandRun,
  { file, drafts }: ForeignFile,
): Promise<void> {
  if (drafts.length === 0) throw new UsageError(`no programs were found in ${file}`);
  const { workers, refused } = validateDrafts(drafts, {});
  if (workers.length > 0) await withAuthor(run, (author) => preview(run, author, workers));
  if (refused.length === 0) return;
  const lines = refused.map(({ name, reason }) => `${name} cannot be imported: ${reason}`);
  throw new OperationError(lines.join("\n  "));
}
