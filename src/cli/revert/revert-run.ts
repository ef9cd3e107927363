// Implements `portal revert`: it saves and prints the plan, asks, writes and reports the result.

import { orAborted } from "../../base/async/abort.ts";
import { OperationError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import { hasReason, isCompacted } from "../../client/errors.ts";
import { Storages } from "../../operations/backup/storages.ts";
import { applyRevert } from "../../operations/revert/apply-revert.ts";
import { futureRevisionError } from "../../operations/revert/key-history.ts";
import { currentHeader } from "../../operations/revert/key-scope.ts";
import { storeState } from "../../operations/revert/past-state.ts";
import { planRevert } from "../../operations/revert/plan-revert.ts";
import { checkWatchProgress, deletedKeys } from "../../operations/revert/replay-changes.ts";
import { type SavedPlan, savePlan } from "../../operations/revert/saved-plan.ts";
import { Spool } from "../../operations/revert/spool.ts";
import { type Cli, type CommandRun, confirm } from "../context/command-run.ts";
import { withProgress, withSpinner } from "../context/progress-bar.ts";
import { onInterrupt } from "../terminal/interrupt.ts";
import { hiddenKeys } from "./hidden-values.ts";
import { countWrites, printPlan, reportResult, skipLine } from "./revert-report.ts";
import { parseRequest, type RevertFlags, type RevertRequest } from "./revert-request.ts";

interface Dependencies {
  readonly cli: Cli;
  readonly client: Client;
  readonly storages: Storages;
  /** Receives the plan. */
  readonly spool: Spool;
}

interface ApprovedPlan {
  readonly plan: SavedPlan;
  readonly deletedSince: ReadonlySet<string>;
}

export async function runRevert(run: CommandRun, args: string[], flags: RevertFlags) {
  const request = parseRequest(args, flags);
  await run.withClient(async (client) => {
    await checkWatchProgress(client, request.scope, run.callOptions.timeoutMs).catch((error) => {
      throw explainPlanFailure(error, request);
    });
    using interruption = onInterrupt();
    const { signal } = interruption;
    const storages = new Storages(flags);
    let approved: ApprovedPlan | undefined;
    try {
      await using spool = new Spool(() => storages.scratch.newPath());
      const dependencies = { cli: run.cli, client, storages, spool };
      approved = await orAborted(planAndAsk(request, dependencies), signal);
      if (approved) await write(approved, request, dependencies, signal);
    } finally {
      await storages.close();
      // Before the first write there is nothing to report, so the signal only waits for the cleanup.
      if (signal.aborted && !approved) process.kill(process.pid, signal.reason);
    }
  });
}

/** Resolves to undefined if nothing is to be written. */
async function planAndAsk(
  request: RevertRequest,
  dependencies: Dependencies,
): Promise<ApprovedPlan | undefined> {
  const { cli, client } = dependencies;
  const { scope } = request;
  const { plan, revision, pastRevision } = await makePlan(request, dependencies).catch(
    (error: unknown) => {
      throw explainPlanFailure(error, request);
    },
  );
  await printPlan(cli, plan, request, await hiddenKeys(client, request.showSecrets));
  if (request.dryRun || countWrites(plan) === 0) {
    await cli.print("Nothing was written.\n");
    // With frequent backups, the latest one usually contains the mistake already.
    if (request.goal.kind !== "undo" && Object.values(plan.counts).every((count) => count === 0)) {
      const point = request.from ? "revision or time" : "revision";
      cli.note(
        `Note: the keys were compared with revision ${pastRevision}. If the mistake had happened by then, pass an earlier ${point} in --to.`,
      );
    }
    return undefined;
  }
  if (!request.yes) {
    if (!cli.io.stdin.isTTY || !cli.io.stderr.isTTY)
      throw new OperationError("nothing was changed", "without a terminal, pass --yes to confirm");
    await confirm(cli);
  }
  if (plan.counts.create === 0) return { plan, deletedSince: new Set() };
  const since = { first: revision + 1, last: (await currentHeader(client, scope)).revision };
  const deleted = deletedKeys(client, scope, since);
  return { plan, deletedSince: await withSpinner(cli, "checking for later changes", deleted) };
}

async function makePlan(request: RevertRequest, dependencies: Dependencies) {
  const { cli, client, storages, spool } = dependencies;
  const { scope, goal, to } = request;
  await using versions = new Spool(() => storages.scratch.newPath());
  const backups = request.from && (await import("./read-backup-state.ts"));
  const backup = await backups?.readBackupState(request, { ...dependencies, spool: versions });
  const { revision } = await currentHeader(client, scope);
  const last = goal.kind === "undo" ? goal.revisions.last : Number(to);
  if (!backup && last > revision) throw futureRevisionError(last, revision);
  const past =
    backup ?? storeState(client, scope, goal.kind === "undo" ? goal.revisions.first - 1 : last);
  const plan = await withProgress(cli, "comparing", (onProgress) => {
    const steps = planRevert({ scope, goal, revision, onProgress }, { client, past });
    return savePlan(steps, spool, { omitsValues: request.dryRun ?? false });
  });
  return { plan, revision, pastRevision: past.revision };
}

function explainPlanFailure(error: unknown, { from, goal, to, scope }: RevertRequest): unknown {
  if (hasReason(error, "permissionDenied") && scope.key === "") {
    const hint = "pass --prefix or --only-key with keys that your roles may read and write";
    return new OperationError((error as Error).message, hint);
  }
  if (!isCompacted(error)) return error;
  if (from) {
    const message = "nothing was changed, because the store was compacted during the comparison";
    return new OperationError(message, "run the command again");
  }
  const state =
    goal.kind === "undo" ? `the state before revision ${goal.revisions.first}` : `revision ${to}`;
  return new OperationError(
    `nothing was changed, because ${state} has been compacted`,
    "pass --from with a snapshot, or with the directory or S3 URL of your backups",
  );
}

async function write(
  { plan, deletedSince }: ApprovedPlan,
  request: RevertRequest,
  { cli, client }: Dependencies,
  signal: AbortSignal,
): Promise<void> {
  const total = countWrites(plan);
  // On a terminal, a line replaces the progress bar, which is then drawn again below it.
  const eraseBar = () => cli.io.stderr.isTTY && cli.io.stderr.write("\r\x1b[K");
  const result = await withProgress(cli, "reverting", (onProgress) =>
    applyRevert(client, plan.steps(), {
      deletedSince,
      isOneByOne: request.oneByOne,
      signal,
      onProgress: (done) => onProgress(done, total),
      onRefused({ key }, refusal) {
        eraseBar();
        return cli.print(skipLine(key, refusal));
      },
    }),
  );
  await reportResult(cli, result, total, request);
}
