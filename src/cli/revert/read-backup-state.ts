// Selects and reads the backups that `portal revert --from` names.

import { OperationError } from "../../base/operation-error.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import type { Client } from "../../client/client.ts";
import { MissingRevisionError } from "../../operations/backup/backup-errors.ts";
import { type BackupHistory, findHistory } from "../../operations/backup/backup-history.ts";
import type { Storages } from "../../operations/backup/storages.ts";
import { backupState } from "../../operations/revert/backup-state.ts";
import { currentHeader, isCompactedAt } from "../../operations/revert/key-scope.ts";
import type { PastState } from "../../operations/revert/past-state.ts";
import type { Spool } from "../../operations/revert/spool.ts";
import type { Cli } from "../context/command-run.ts";
import { withProgress, withSpinner } from "../context/progress-bar.ts";
import type { RevertRequest } from "./revert-request.ts";

interface Dependencies {
  readonly cli: Cli;
  readonly client: Client;
  readonly storages: Storages;
  readonly spool: Spool;
}

export async function readBackupState(
  request: RevertRequest,
  { cli, client, storages, spool }: Dependencies,
): Promise<PastState> {
  const { scope, goal } = request;
  const warnings = new Set<string>();
  const selecting = select(request, storages, (message) => warnings.add(message));
  const history = await withSpinner(cli, "finding the backups", selecting)
    .catch(async (error: unknown) => {
      throw await withAlternative(error, request, client);
    })
    .finally(() => {
      for (const warning of warnings) cli.note(`Warning: ${warning}`);
    });
  const revision = goal.kind === "undo" ? goal.revisions.first - 1 : history.revision;
  await cli.print(`Reading revision ${revision} from ${history.path}\n`);
  const options = { scope, revision, isForeign: request.otherCluster ?? false };
  return withProgress(
    cli,
    "reading the backups",
    (onProgress) => backupState({ ...options, onProgress }, { client, history, spool }),
    humanBytes,
  );
}

async function select(
  { goal, from = [], to, chain }: RevertRequest,
  storages: Storages,
  warn: (message: string) => void,
): Promise<BackupHistory> {
  const find = (to: string | undefined, chain: string | undefined) =>
    findHistory(storages, from, { ...(to && { to }), ...(chain && { chain }) }, warn);
  if (goal.kind !== "undo") return find(to, chain);
  const { first, last } = goal.revisions;
  const latest = await find(String(last), chain);
  if (latest.compactRevision < first) return latest;
  // The latest full backup has lost the earlier state, but the chain before it may reach far enough.
  return find(String(last), (await find(String(first - 1), chain)).path);
}

/** Adds another way to the hint if no backup has the revision. */
async function withAlternative(error: unknown, request: RevertRequest, client: Client) {
  if (!(error instanceof MissingRevisionError) || request.otherCluster) return error;
  const { scope, goal, to } = request;
  const revision = goal.kind === "undo" ? goal.revisions.first - 1 : Number(to);
  const isInStore =
    revision <= (await currentHeader(client, scope)).revision &&
    !(await isCompactedAt(client, scope, revision));
  const alternative = isInStore
    ? "the store still has this revision, so omit --from"
    : "pass an earlier one in --to, with --prefix and --deleted-only to bring back only missing keys";
  return new OperationError(error.message, `${error.hint}; ${alternative}`);
}
