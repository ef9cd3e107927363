// Implements `portal restore`: selects the backups that hold the requested revision and merges
// them. The result becomes a member's data directory, or a snapshot that etcd's tools can restore.

import { UsageError } from "../../base/operation-error.ts";
import {
  type MergedBackup,
  unknownLeaseTtlSeconds,
} from "../../operations/backup/merge-backups.ts";
import {
  restoreChain,
  restoreToFile,
  withTarget,
} from "../../operations/backup/restore-backups.ts";
import type { RestoreTarget, TargetFlags } from "../../operations/backup/restore-target.ts";
import { isS3Url } from "../../operations/backup/s3/s3-url.ts";
import type { StorageFlags, Storages } from "../../operations/backup/storages.ts";
import type { CommandRun } from "../context/command-run.ts";
import { withLoggedProgress } from "../context/progress-bar.ts";
import { goJson } from "../output/go-json.ts";
import { type RestoreFlags, restoreOptions, skipRepeatedRestore } from "./snapshot-restore.ts";
import { withStorages } from "./with-storages.ts";

export interface ChainRestoreFlags extends RestoreFlags, TargetFlags, StorageFlags {
  readonly snapshot?: string;
}

export async function restoreBackups(
  run: CommandRun,
  args: readonly string[],
  flags: ChainRestoreFlags,
): Promise<void> {
  if (args.length === 0) {
    throw new UsageError(
      "restore needs a backup directory or backup files",
      "e.g. portal restore ./backups --data-dir ./restored",
    );
  }
  if (flags.snapshot !== undefined && flags.dataDir !== undefined) {
    throw new UsageError("--snapshot and --data-dir are mutually exclusive");
  }
  if (flags.snapshot !== undefined && (flags.bumpRevision !== 0 || flags.markCompacted)) {
    throw new UsageError(
      "--bump-revision and --mark-compacted do not apply to --snapshot",
      "pass them when you restore that snapshot",
    );
  }
  if (isS3Url(flags.snapshot ?? flags.dataDir ?? "")) {
    throw new UsageError("--snapshot and --data-dir must be local paths");
  }
  await withStorages(args, flags, (storages) => restore(run, storages, args, flags));
}

async function restore(
  run: CommandRun,
  storages: Storages,
  paths: readonly string[],
  flags: ChainRestoreFlags,
): Promise<void> {
  const { snapshot, to, chain, skipSpaceCheck } = flags;
  const into = snapshot ?? restoreOptions(flags, { paths, to, chain });
  if (typeof into !== "string" && (await skipRepeatedRestore(run, into))) return;
  const warn = (message: string) => run.cli.note(`warning: ${message}`);
  const { target, merged, output } = await withLoggedProgress(run.cli, "searching", (onProgress) =>
    withTarget(storages, paths, flags, warn, async (target) => {
      const controls = { onProgress, skipSpaceCheck, usesScratch: flags.tempDir !== undefined };
      if (typeof into === "string") {
        const merged = await restoreToFile(storages, target, into, controls);
        return { target, merged, output: { snapshot: into } };
      }
      const merged = await restoreChain(storages, target, into, controls);
      return { target, merged, output: { dataDir: into.dataDir, ...merged } };
    }),
  );
  await printResult(run, target, merged, output);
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
  if (run.isJson) {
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
