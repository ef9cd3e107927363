// Implements `portal restore`: selects the backups that hold the requested revision and merges
// them. The result becomes a member's data directory, or a snapshot that etcd's tools can restore.

import { join } from "node:path";
import { systemDisk } from "../../io/disk/disk.ts";
import type { CommandRun } from "../commands/command-run.ts";
import {
  type RestoreFlags,
  restoreFile,
  restoreOptions,
} from "../commands/snapshot/snapshot-restore.ts";
import { badArguments, CommandError, ExitCode } from "../exit-code.ts";
import { goJson } from "../output/go-json.ts";
import { ProgressBar } from "../progress-bar.ts";
import { withBackupErrors } from "./backup-run.ts";
import {
  type Backups,
  type Chain,
  chainFor,
  chainsOf,
  endRevision,
  latestChain,
  readBackups,
  restorePoints,
} from "./chain.ts";
import { type MergedBackup, mergeBackups, unknownLeaseTtlSeconds } from "./merge-backups.ts";

export interface ChainRestoreFlags extends RestoreFlags {
  readonly to?: string;
  readonly snapshot?: string;
}

interface RestoreTarget {
  readonly chain: Chain;
  readonly revision: number;
  /** The time of the selected backup. It is set only if --to was a time. */
  readonly time?: string;
}

export async function restoreBackups(
  run: CommandRun,
  args: readonly string[],
  flags: ChainRestoreFlags,
): Promise<void> {
  if (args.length === 0) {
    throw badArguments(
      "restore needs a backup directory or backup files",
      "e.g. portal restore ./backups --data-dir ./restored",
    );
  }
  if (flags.snapshot !== undefined && flags.dataDir !== undefined) {
    throw badArguments("--snapshot and --data-dir are mutually exclusive");
  }
  if (flags.snapshot !== undefined && (flags.bumpRevision !== 0 || flags.markCompacted)) {
    throw badArguments(
      "--bump-revision and --mark-compacted do not apply to --snapshot",
      "pass them when you restore that snapshot",
    );
  }
  const target = await withBackupErrors(async () => {
    const backups = await readBackups(systemDisk, args, { verify: false });
    for (const { error } of backups.damaged) run.cli.note(`warning: ${error.message}`);
    if (flags.to === undefined) requireCompleteChain(backups);
    return chooseTarget(backups, flags.to);
  });
  const { snapshot } = flags;
  if (snapshot !== undefined) {
    if (await systemDisk.exists(snapshot)) throw badArguments(`${snapshot} already exists`);
    const merged = await merge(run, target, snapshot);
    return printResult(run, target, merged, { snapshot });
  }
  const options = restoreOptions(flags);
  let merged: MergedBackup | undefined;
  const member = await restoreFile(run, options, async (scratchFolder) => {
    const path = join(scratchFolder, "snapshot");
    merged = await withBackupErrors(() => mergeBackups(systemDisk, { ...target, path }));
    return path;
  });
  await printResult(run, target, merged as MergedBackup, { dataDir: options.dataDir, ...member });
}

/**
 * Throws if a backup is damaged or orphaned. Without --to the user expects the latest state, so the
 * restore must not silently stop earlier.
 */
function requireCompleteChain(backups: Backups): void {
  const chains = chainsOf(backups);
  const used = new Set(chains.flatMap(({ increments }) => increments));
  const lost = backups.increments.filter((increment) => !used.has(increment)).length;
  const problems = lost + backups.damaged.length;
  const latest = latestChain(chains);
  if (problems === 0 || latest === undefined) return;
  throw new CommandError(
    ExitCode.error,
    `${problems === 1 ? "a backup is" : `${problems} backups are`} damaged or missing a predecessor`,
    `run \`portal backup verify\` for details, or pass --to ${endRevision(latest)} to restore the intact backups`,
  );
}

function chooseTarget(backups: Backups, to: string | undefined): RestoreTarget {
  const chains = chainsOf(backups);
  const latest = latestChain(chains);
  if (latest === undefined) {
    throw new CommandError(
      ExitCode.error,
      "no full backup found",
      "increments need the full backup that starts their chain; for a stopped member's data directory, use `portal snapshot restore`",
    );
  }
  if (to === undefined) return targetAt(chains, endRevision(latest));
  if (/^\d+$/.test(to)) return targetAt(chains, Number(to));
  const wanted = Date.parse(to);
  if (Number.isNaN(wanted)) {
    throw badArguments(
      `--to: "${to}" is neither a revision nor a time`,
      "write a time like 2026-11-21T10:30:00Z",
    );
  }
  return targetAtTime(chains, wanted);
}

function targetAt(chains: readonly Chain[], revision: number): RestoreTarget {
  const chain = chainFor(chains, revision);
  if (chain !== undefined) return { chain, revision };
  const ranges = chains.map(
    (each) => `${Math.max(1, each.full.compactRevision)} to ${endRevision(each)}`,
  );
  throw new CommandError(
    ExitCode.error,
    `no backup has revision ${revision}`,
    `the backups cover revisions ${ranges.join(", and ")}`,
  );
}

/** Selects the latest backup that was taken at or before `timeMs`. */
function targetAtTime(chains: readonly Chain[], timeMs: number): RestoreTarget {
  const points = chains.flatMap((chain) => restorePoints(chain));
  points.sort((a, b) => Date.parse(a.time) - Date.parse(b.time));
  const point = points.filter(({ time }) => Date.parse(time) <= timeMs).at(-1);
  if (point !== undefined) return { ...targetAt(chains, point.revision), time: point.time };
  throw new CommandError(
    ExitCode.error,
    `the backups begin after ${new Date(timeMs).toISOString()}`,
    `the earliest backup was taken at ${points[0]?.time}`,
  );
}

async function merge(run: CommandRun, target: RestoreTarget, path: string): Promise<MergedBackup> {
  return withBackupErrors(async () => {
    using bar = new ProgressBar(run.cli, "changes", { sharesTerminal: false });
    const { chain, revision } = target;
    return mergeBackups(systemDisk, {
      chain,
      revision,
      path,
      onProgress: (changes) => bar.update(changes, 0),
    });
  });
}

type RestoreOutput =
  | { readonly snapshot: string }
  | { readonly dataDir: string; readonly memberId: bigint; readonly clusterId: bigint };

async function printResult(
  run: CommandRun,
  { chain, revision, time }: RestoreTarget,
  merged: MergedBackup,
  output: RestoreOutput,
): Promise<void> {
  const { unknownLeases, authIsOlder, changes } = merged;
  if (authIsOlder) {
    run.cli.note(
      `warning: users or roles changed after the full backup ${chain.full.path}; those changes are not restored`,
    );
  }
  if (unknownLeases > 0) {
    run.cli.note(
      `warning: ${unknownLeases} leases were granted and ended between backups; they are restored with a TTL of ${unknownLeaseTtlSeconds}s`,
    );
  }
  if (run.globals.writeOut === "json") {
    const ids =
      "dataDir" in output
        ? {
            dataDir: output.dataDir,
            memberId: output.memberId.toString(16),
            clusterId: output.clusterId.toString(16),
          }
        : output;
    return run.cli.print(
      `${goJson({ revision, ...(time !== undefined && { time }), changes, unknownLeases, authIsOlder, ...ids })}\n`,
    );
  }
  const { length } = chain.increments;
  const increments =
    length === 0 ? "" : ` and ${length} ${length === 1 ? "increment" : "increments"}`;
  const from = `${chain.full.path}${increments}`;
  const asOf = time === undefined ? "" : ` (as of ${time})`;
  const lines = [`The store at revision ${revision}${asOf}, from ${from}`];
  if ("snapshot" in output) lines.push(`Snapshot saved at ${output.snapshot}`);
  else {
    lines.push(
      `Restored to ${output.dataDir}`,
      `Member ${output.memberId.toString(16)} of cluster ${output.clusterId.toString(16)}`,
    );
  }
  await run.cli.print(lines.map((line) => `${line}\n`).join(""));
}
