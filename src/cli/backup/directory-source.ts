// Lets the snapshot commands read a stopped member's data directory. The directory is first turned into a temporary
// snapshot file, so it passes through the same checks as any other snapshot.

import { rmSync } from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { Status, StatusError } from "../../base/status.ts";
import { isDirectory } from "../../io/disk/directory-access.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { isNoSpace } from "../../io/disk/no-space.ts";
import type { StoppedMember } from "../../operations/backup/stopped-member.ts";
import { etcdDatabasePath, isPlaceholder } from "../../store/member/snapshot/db-placeholder.ts";
import type { SnapshotFormat } from "../../store/member/snapshot/snapshot-files.ts";
import type { CommandRun } from "../context/command-run.ts";
import { onInterrupt } from "../terminal/interrupt.ts";

export type DirectoryFlags = Omit<StoppedMember, "dataDir">;

/**
 * Resolves to the member that `path` names: its data directory, its `member` directory, or the placeholder in its
 * usual place, which scripts written for etcd pass. Resolves to undefined for any other file.
 */
export async function stoppedMemberAt(
  path: string,
  flags: DirectoryFlags,
): Promise<StoppedMember | undefined> {
  const dataDir = await dataDirAt(path);
  if (dataDir !== undefined) return { dataDir, walDir: flags.walDir, skipWal: flags.skipWal };
  if (flags.walDir === undefined && !flags.skipWal) return undefined;
  throw new UsageError(`${path} is not a data directory, so it has no log to locate or skip`);
}

async function dataDirAt(path: string): Promise<string | undefined> {
  if (await isDirectory(path)) {
    const isMemberFolder =
      basename(path) === "member" && !(await isDirectory(join(path, "member")));
    return isMemberFolder ? dirname(path) : path;
  }
  const dataDir = join(path, "../../..");
  const isInPlace = etcdDatabasePath(join(dataDir, "member")) === join(path);
  return isInPlace && (await isPlaceholder(systemDisk, path).catch(() => false))
    ? dataDir
    : undefined;
}

/** Writes the member's snapshot into `scratchFolder` and resolves to its path. Rejects with an OperationError. */
export async function snapshotDirectory(
  run: CommandRun,
  member: StoppedMember,
  format: SnapshotFormat,
  scratchFolder: string,
): Promise<string> {
  const { snapshotStoppedMember } = await import("../../operations/backup/stopped-member.ts");
  const { path, uncommittedEntries } = await snapshotStoppedMember(
    member,
    format,
    scratchFolder,
  ).catch((error: unknown) => Promise.reject(explain(error, member, scratchFolder)));
  if (member.skipWal) {
    run.cli.note("warning: the log was skipped, so the latest acknowledged writes may be missing");
  }
  if (uncommittedEntries > 0) {
    run.cli.note(
      `warning: this member had not recorded the commit of its last log entries (${uncommittedEntries}); they are included because clients may have seen them succeed`,
    );
  }
  return path;
}

/** Converts a failure to read a data directory into an OperationError. */
export function explain(
  error: unknown,
  { dataDir }: StoppedMember,
  scratchFolder: string,
): unknown {
  if (!(error instanceof Error)) return error;
  if (isNoSpace(error) || isNoSpace(error.cause)) {
    return new OperationError(
      `cannot read ${dataDir}: no space left for a working copy in ${scratchFolder}`,
      "that disk needs room for the database and its snapshot; `status` and `verify` use TMPDIR",
    );
  }
  if (error instanceof StatusError && error.code === Status.DATA_LOSS) {
    const hint = `\`portal snapshot salvage FILE --data-dir ${dataDir}\` saves everything that is sound`;
    return new OperationError(error.message, hint);
  }
  if (error instanceof StatusError) return new OperationError(error.message);
  if (!("code" in error)) return error;
  return new OperationError(`cannot read ${dataDir}: ${error.message}`);
}

/** Calls `use` with a temporary snapshot of the member, which is removed afterwards, also on Ctrl-C. */
export async function withDirectorySnapshot<Result>(
  run: CommandRun,
  member: StoppedMember,
  format: SnapshotFormat,
  use: (path: string) => Promise<Result>,
): Promise<Result> {
  const folder = await mkdtemp(join(tmpdir(), "portal-snapshot-")).catch((error: unknown) =>
    Promise.reject(explain(error, member, tmpdir())),
  );
  using interruption = onInterrupt();
  interruption.signal.addEventListener("abort", () => {
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
    process.kill(process.pid, interruption.signal.reason);
  });
  try {
    return await use(await snapshotDirectory(run, member, format, folder));
  } finally {
    await systemDisk.remove(folder);
  }
}
