// Restores a chain of backups from any storage, as a data directory or as a snapshot file.

import { utimes } from "node:fs/promises";
import { dirname, join } from "node:path";
import { UsageError } from "../../base/operation-error.ts";
import { systemDisk as disk } from "../../io/disk/disk.ts";
import { stagingBeside, withStaging } from "../../store/member/disk/restore-staging.ts";
import type { RestoredMember, RestoreOptions } from "../../store/member/snapshot/restore-member.ts";
import { BackupError } from "./backup-errors.ts";
import { BackupFinder } from "./backup-finder.ts";
import { storedHash } from "./full-backup.ts";
import { type MergedBackup, mergedBytes } from "./merge-backups.ts";
import {
  type RestoreControls,
  requireSpace,
  restoreDataDir,
  withRestoreErrors,
} from "./restore-data-dir.ts";
import {
  parseWanted,
  type RestoreTarget,
  type TargetFlags,
  timeOfTarget,
} from "./restore-target.ts";
import type { Storages } from "./storages.ts";
import { mergeStored, sizesOf } from "./stored-backups.ts";

export interface ChainControls extends RestoreControls {
  /** Puts the downloads into the storages' scratch directory instead of the staging directory. */
  readonly usesScratch?: boolean;
}

type Warn = (message: string) => void;

/** Selects the backups to restore by their metadata. Their contents are verified by the restore. */
export function findTarget(
  storages: Storages,
  paths: readonly string[],
  flags: TargetFlags,
  warn: Warn,
): Promise<RestoreTarget> {
  return withTarget(storages, paths, flags, warn, async (target) => target);
}

/** Calls `use` with the selected backups. If one proves damaged, it selects again without it. */
export function withTarget<Result>(
  storages: Storages,
  paths: readonly string[],
  flags: TargetFlags,
  warn: Warn,
  use: (target: RestoreTarget) => Promise<Result>,
): Promise<Result> {
  return withRestoreErrors(async () => {
    const wanted = parseWanted(flags);
    const listed = await storages.list(paths);
    const given = new Set(paths);
    const files = listed.map((file) => ({ ...file, isArgument: given.has(file.path) }));
    const finder = new BackupFinder(files, wanted, warn);
    for (let target = await finder.find(); ; ) {
      try {
        return await use(target);
      } catch (error) {
        if (!(error instanceof BackupError) || (await finder.verify(target.chain))) throw error;
        const next = await finder.find();
        // An earlier chain is a substitute only if it has the same state.
        const isSameChain = next.chain.full.path === target.chain.full.path;
        if (!isSameChain && next.revision !== target.revision) throw error;
        target = next;
      }
    }
  });
}

export async function restoreChain(
  storages: Storages,
  target: RestoreTarget,
  options: RestoreOptions,
  controls: ChainControls = {},
): Promise<MergedBackup & RestoredMember> {
  let merged: MergedBackup | undefined;
  const merge = async (folder: string) => {
    // The merged file shares the disk first with the downloads, and then with the database.
    await requireSpace(
      folder,
      mergedBytes(target.chain) + sizesOf(target.chain).totalBytes,
      controls,
    );
    const path = join(folder, "snapshot");
    merged = await mergeInto(path, storages, target, controls);
    return path;
  };
  const member = await restoreDataDir(options, merge, controls);
  return { ...(merged as MergedBackup), ...member };
}

/** Merges a chain into the new snapshot file `path`, which appears only when it is complete. */
export async function restoreToFile(
  storages: Storages,
  target: RestoreTarget,
  path: string,
  controls: ChainControls,
): Promise<MergedBackup> {
  const staging = stagingBeside(path);
  const taken = new UsageError(`${path} already exists`);
  if ((await disk.exists(path)) && !(await disk.exists(staging))) throw taken;
  return withStaging(staging, { disk }, async (folder) => {
    const downloadBytes = controls.usesScratch ? 0 : sizesOf(target.chain).remoteBytes;
    await requireSpace(folder, mergedBytes(target.chain) + downloadBytes, controls);
    const staged = join(folder, "snapshot");
    const merged = await mergeInto(staged, storages, target, controls);
    // A run that was killed after its rename has left the same contents.
    if (await disk.exists(path)) {
      const existing = await storedHash(disk, path).catch(() => undefined);
      if (existing !== (await storedHash(disk, staged))) throw taken;
    }
    // Only listings and earlier releases use the modification time, so a failure is harmless.
    const time = new Date(timeOfTarget(target));
    await utimes(staged, time, time).catch(() => {});
    await disk.rename(staged, path);
    await disk.syncFolder(dirname(path));
    return merged;
  });
}

async function mergeInto(
  path: string,
  storages: Storages,
  target: RestoreTarget,
  controls: ChainControls,
): Promise<MergedBackup> {
  const { remoteBytes } = sizesOf(target.chain);
  const isApart = controls.usesScratch && remoteBytes > 0;
  const downloads = isApart ? await storages.scratch.newPath() : path;
  if (isApart) await requireSpace(dirname(downloads), remoteBytes, controls);
  let copies = 0;
  const request = { ...target, path, time: timeOfTarget(target) };
  return mergeStored(
    storages,
    request,
    async () => `${downloads}-${++copies}`,
    controls.onProgress,
  );
}
