// Implements `portal restore`: selects the backups that hold the requested revision and merges
// them. The result becomes a member's data directory, or a snapshot that etcd's tools can restore.

import { utimes } from "node:fs/promises";
import { dirname, join } from "node:path";
import { UsageError } from "../../base/operation-error.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { withBackupErrors } from "../../operations/backup/backup-errors.ts";
import {
  type MergedBackup,
  unknownLeaseTtlSeconds,
} from "../../operations/backup/merge-backups.ts";
import { readBackups } from "../../operations/backup/read-backups.ts";
import { restoreDataDir } from "../../operations/backup/restore-data-dir.ts";
import {
  chooseTarget,
  type RestoreTarget,
  type TargetFlags,
  timeOfTarget,
} from "../../operations/backup/restore-target.ts";
import { isS3Url } from "../../operations/backup/s3/s3-url.ts";
import type { StorageFlags, Storages } from "../../operations/backup/storages.ts";
import { mergeStored } from "../../operations/backup/stored-backups.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { type RestoreFlags, restoreOptions } from "../commands/snapshot/snapshot-restore.ts";
import { goJson } from "../output/go-json.ts";
import { withProgress, withSpinner } from "../progress-bar.ts";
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
  // The place of the output is known to be writable, and is meant for data of this size.
  const tempDir = flags.tempDir ?? (flags.snapshot && dirname(flags.snapshot));
  await withStorages(args, { tempDir }, (storages) => restore(run, storages, args, flags));
}

async function restore(
  run: CommandRun,
  storages: Storages,
  paths: readonly string[],
  flags: ChainRestoreFlags,
): Promise<void> {
  const target = await withBackupErrors(async () => {
    const backups = await readBackups(await storages.list(paths));
    for (const { error } of backups.damaged) run.cli.note(`warning: ${error.message}`);
    return chooseTarget(backups, flags, (message) => run.cli.note(`warning: ${message}`));
  });
  const { snapshot } = flags;
  const inScratch = () => storages.scratch.newPath();
  if (snapshot !== undefined) {
    if (await systemDisk.exists(snapshot)) throw new UsageError(`${snapshot} already exists`);
    const merged = await withProgress(run.cli, "changes", (show) =>
      mergeStored(
        storages,
        { ...target, path: snapshot, onProgress: (done) => show(done, 0) },
        inScratch,
      ),
    );
    // A full backup's time is its file's. In a backup directory, this one must not count as new.
    const time = new Date(timeOfTarget(target));
    await utimes(snapshot, time, time).catch((error: Error) =>
      run.cli.note(`warning: keep ${snapshot} outside the backup directory: ${error.message}`),
    );
    return printResult(run, target, merged, { snapshot });
  }
  const options = restoreOptions(flags);
  let merged: MergedBackup | undefined;
  const restoring = restoreDataDir(options, async (scratchFolder) => {
    const path = join(scratchFolder, "snapshot");
    let copies = 0;
    const inDataDir = async () => join(scratchFolder, `backup-${++copies}`);
    merged = await mergeStored(
      storages,
      { ...target, path },
      flags.tempDir ? inScratch : inDataDir,
    );
    return path;
  });
  const member = await withSpinner(run.cli, "restoring", restoring);
  await printResult(run, target, merged as MergedBackup, { dataDir: options.dataDir, ...member });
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
