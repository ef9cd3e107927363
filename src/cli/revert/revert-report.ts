// Prints the plan and the result of `portal revert`.

import { InterruptedError, OperationError } from "../../base/operation-error.ts";
import { displayText } from "../../operations/key-files/byte-string.ts";
import { keyCount } from "../../operations/key-files/import-report.ts";
import type { Refusal, RevertResult } from "../../operations/revert/apply-revert.ts";
import { isWrite, type Step } from "../../operations/revert/plan-revert.ts";
import type { SavedPlan } from "../../operations/revert/saved-plan.ts";
import type { Cli } from "../context/command-run.ts";
import { shellWord } from "../context/tool-name.ts";
import { leaseHex } from "../output/view.ts";
import { hiddenValue, type IsHidden } from "./hidden-values.ts";
import type { RevertRequest } from "./revert-request.ts";

/** This many writes of each kind are listed, so that creations cannot crowd out a deletion. */
const maxListedWrites = 20;
const maxUnprintedLength = 64 * 1024;
const reasons: Readonly<Record<Refusal | "changedSince", string>> = {
  changedSince: "changed since",
  leaseEnded: "its lease has ended",
  conflict: "changed after the plan",
  tooLarge: "too large for the server's --max-request-bytes",
};

export function countWrites({ counts }: SavedPlan): number {
  return counts.create + counts.change + counts.delete;
}

/** Names every skipped key. A dry run also lists every write. */
export async function printPlan(
  cli: Cli,
  plan: SavedPlan,
  { dryRun }: RevertRequest,
  isHidden: IsHidden,
): Promise<void> {
  const seen = new Map<Step["action"], number>();
  let [text, unlisted] = ["", 0];
  for await (const step of plan.steps()) {
    const count = (seen.get(step.action) ?? 0) + 1;
    seen.set(step.action, count);
    if (!dryRun && isWrite(step) && count > maxListedWrites) unlisted++;
    else text += stepLine(step, isHidden);
    if (text.length <= maxUnprintedLength) continue;
    await cli.print(text);
    text = "";
  }
  if (unlisted > 0)
    text += `... and ${unlisted.toLocaleString("en")} more, which --dry-run lists\n`;
  const { create, change, changedSince, leaseEnded } = plan.counts;
  const skipped = changedSince + leaseEnded;
  const parts = [
    [create, "to create"],
    [change, "to change"],
    [plan.counts.delete, "to delete"],
    ...(skipped > 0 ? [[skipped, "skipped"] as const] : []),
  ] as const;
  const summary = parts.map(([count, label]) => `${count.toLocaleString("en")} ${label}`);
  await cli.print(`${text}${summary.join(", ")}\n`);
}

export function skipLine(key: string, reason: keyof typeof reasons): string {
  return `skip ${displayText(key)}: ${reasons[reason]}\n`;
}

/** Prints what was written and how to undo it. Throws if the revert is incomplete. */
export async function reportResult(
  cli: Cli,
  { written, unknown, refused, revisions, failure, deniedKey }: RevertResult,
  total: number,
  { scope, from }: RevertRequest,
): Promise<void> {
  const skipped = refused.conflict + refused.leaseEnded + refused.tooLarge;
  const remaining = total - written - unknown - skipped;
  const flag = scope.isPrefix ? "--prefix" : "--only-key";
  const keys = scope.key === "" ? "" : ` ${flag} ${shellWord(displayText(scope.key))}`;
  const advice = deniedKey === undefined ? " Run the command again to continue." : "";
  const lines = [
    `Reverted ${keyCount(written)}.`,
    unknown > 0 && `The store did not confirm ${keyCount(unknown)}, which may have been written.`,
    remaining > 0 && `Did not write ${keyCount(remaining)}.${advice}`,
    written > 0 && `To undo this: ${cli.name} revert ${revisions}${keys}`,
  ];
  await cli.print(`${lines.filter(Boolean).join("\n")}\n`);
  if (deniedKey !== undefined) {
    throw new OperationError(
      `cannot write "${displayText(deniedKey)}": permission denied`,
      "run the command again as a user who may write that key, or leave it out with a longer --prefix",
    );
  }
  // The usual remedy for a full store is a compaction, which would make this revert impossible.
  if (failure?.reason === "noSpace" && !from) {
    throw new OperationError(
      failure.message,
      "first run `portal snapshot save FILE`, because a compaction discards the values that this revert needs; then free space as `portal du` advises, and run the command again with --from FILE",
    );
  }
  if (failure) throw failure;
  if (remaining > 0) throw new InterruptedError("the revert was interrupted");
  if (skipped === 0) return;
  throw new OperationError(
    `the revert is incomplete, because it skipped ${keyCount(skipped)} of its plan`,
    "--dry-run shows what still differs",
  );
}

function stepLine({ action, key, lease, preview }: Step, isHidden: IsHidden): string {
  if (action === "changedSince" || action === "leaseEnded") return skipLine(key, action);
  const leased = lease === 0n ? "" : ` (lease ${leaseHex(lease)})`;
  return `${action} ${displayText(key)}${leased}: ${isHidden(key) ? hiddenValue : preview}\n`;
}
