// Creates a member's data directory from a snapshot.

import { stat, symlink } from "node:fs/promises";
import { OperationError } from "../../base/operation-error.ts";
import { StatusError } from "../../base/status.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { systemDisk as disk } from "../../io/disk/disk.ts";
import { freeBytesIn, isNoSpace } from "../../io/disk/no-space.ts";
import { systemHostNames } from "../../io/dns/host-names.ts";
import { systemClock } from "../../io/time/clock.ts";
import { verifyFileHash } from "../../store/member/snapshot/file-hash.ts";
import {
  finishEarlierRestore,
  type RestoredMember,
  type RestoreOptions,
  type RestoreSource,
  restoreMember,
} from "../../store/member/snapshot/restore-member.ts";
import { snapshotFormatOf } from "../../store/member/snapshot/snapshot-format.ts";
import { DatabaseDamagedError } from "../../store/storage/errors.ts";
import { LsmDatabaseFiles } from "../../store/storage/lsm/lsm-database-files.ts";

/** Reports the bytes that a step has processed. A total of 0 means that it is unknown. */
export type OnRestoreProgress = (
  done: number,
  total: number,
  step: "downloading" | "merging" | "building",
) => void;

export interface RestoreControls {
  readonly onProgress?: OnRestoreProgress;
  readonly skipSpaceCheck?: boolean | undefined;
  /** Accepts a snapshot file without a valid SHA-256, such as a copy of etcd's database. */
  readonly skipHashCheck?: boolean | undefined;
}

/** On failure, it leaves nothing behind and rejects with an OperationError. */
export function restoreDataDir(
  options: RestoreOptions,
  source: string | RestoreSource,
  controls: RestoreControls,
): Promise<RestoredMember> {
  let sizeBytes = 0;
  const prepare = async (folder: string) => {
    const path = typeof source === "string" ? source : await source(folder);
    if (path === source) {
      // A file that is no snapshot at all would otherwise be reported as lacking its hash.
      await snapshotFormatOf(disk, path);
      await verifyFileHash(disk, path, controls.skipHashCheck ?? false);
    }
    sizeBytes = (await stat(path)).size;
    if (path === source) await requireSpace(folder, sizeBytes, controls);
    controls.onProgress?.(0, 0, "building");
    return path;
  };
  return withRestoreErrors(() =>
    restoreMember(prepare, options, {
      disk,
      databases: new LsmDatabaseFiles(),
      clock: systemClock,
      lookUpHost: async (name) => (await systemHostNames.addressesOf(name))[0] as string,
      // On Windows, a junction needs no privilege. Other systems ignore the type.
      linkFolder: (target, path) => symlink(target, path, "junction"),
      onProgress: (bytes) => controls.onProgress?.(bytes, sizeBytes, "building"),
    }),
  );
}

/** See `finishEarlierRestore`. Rejects with an OperationError. */
export function isRestoredAlready(options: RestoreOptions): Promise<boolean> {
  return withRestoreErrors(() => finishEarlierRestore(options, { disk }));
}

/** The estimate can be too high, because a snapshot of etcd may consist mostly of free pages. */
export async function requireSpace(
  folder: string,
  estimatedBytes: number,
  { skipSpaceCheck }: RestoreControls,
): Promise<void> {
  const freeBytes = await freeBytesIn(folder);
  if (skipSpaceCheck || freeBytes >= estimatedBytes) return;
  throw new OperationError(
    `not enough disk space: the restore needs about ${humanBytes(estimatedBytes)} in ${folder}, but only ${humanBytes(freeBytes)} are free`,
    "free space or use a larger disk; --skip-space-check tries anyway",
  );
}

/** Runs `act`, and converts the errors of the disk and the database into OperationErrors. */
export async function withRestoreErrors<Result>(act: () => Promise<Result>): Promise<Result> {
  try {
    return await act();
  } catch (error) {
    if (error instanceof OperationError || !(error instanceof Error)) throw error;
    if (error instanceof DatabaseDamagedError) {
      throw new OperationError(error.finding, "use another copy of the file, or another backup");
    }
    const isFull = isNoSpace(error) || isNoSpace(error.cause);
    const hint = isFull ? "free space or use a larger disk, and repeat the command" : undefined;
    if (error instanceof StatusError) throw new OperationError(error.message, hint);
    throw "code" in error ? new OperationError(`cannot restore: ${error.message}`, hint) : error;
  }
}
