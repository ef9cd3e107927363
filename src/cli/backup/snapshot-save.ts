// Implements `portal snapshot save`.

import { mkdir } from "node:fs/promises";
import { dirname } from "node:path";
import { InterruptedError, UsageError } from "../../base/operation-error.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { hasReason } from "../../client/errors.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { BackupError, SourceError } from "../../operations/backup/backup-errors.ts";
import {
  fetchSnapshot,
  type OnProgress,
  withDiskErrors,
} from "../../operations/backup/fetch-snapshot.ts";
import type { Verdict } from "../../operations/backup/majority.ts";
import { warnIfUndecided } from "../../operations/backup/save-backup.ts";
import { checkSnapshot } from "../../operations/backup/snapshot-hash.ts";
import { isArchive } from "../../store/storage/lsm/archive.ts";
import { type CommandRun, singleArgument } from "../context/command-run.ts";
import { withProgress, withSpinner } from "../context/progress-bar.ts";
import { type DirectoryFlags, snapshotDirectory, stoppedMemberAt } from "./directory-source.ts";

interface SaveCommandFlags extends DirectoryFlags {
  readonly archive?: boolean;
  readonly dataDir?: string;
  readonly forEtcd?: boolean;
}

export async function saveSnapshot(
  run: CommandRun,
  args: readonly string[],
  flags: SaveCommandFlags,
): Promise<void> {
  const path = singleArgument(args, "snapshot save expects one argument <filename>");
  const { archive = false, dataDir } = flags;
  if (flags.forEtcd && (archive || dataDir === undefined))
    throw new UsageError("--for-etcd requires --data-dir, and cannot be combined with --archive");
  if (dataDir !== undefined) {
    await withSpinner(run.cli, "saving", saveDirectory(run, dataDir, path, flags));
    return run.cli.print(`Snapshot saved at ${path}\n`);
  }
  if (flags.walDir !== undefined || flags.skipWal) {
    throw new UsageError("--wal-dir and --skip-wal require --data-dir");
  }
  const { endpoints } = run.globals;
  if (endpoints.length !== 1) {
    throw new InterruptedError(
      `snapshot must be requested to one selected node, not multiple [${endpoints.join(" ")}]`,
      "members may be at different revisions; choose one with --endpoints",
    );
  }
  let verdict: Verdict | undefined;
  const version = await run.withClient((client) => {
    const options = { ...run.longCallOptions, archive };
    const check = async (part: string) => {
      if (await isArchive(systemDisk, part)) return;
      try {
        verdict = await checkSnapshot({ client, endpoints }, part);
      } catch (error) {
        // etcd sends its file as it is, and a copy of a damaged one is still worth having.
        if (!(error instanceof BackupError) || error instanceof SourceError) throw error;
        run.cli.note(`warning: the snapshot may not be restorable: ${error.message}`);
      }
    };
    const save = (serializable: boolean) => {
      const download = (onProgress: OnProgress) =>
        fetchSnapshot(client, path, { ...options, serializable }, onProgress, check);
      return withProgress(run.cli, "snapshot", download, humanBytes);
    };
    return save(false).catch((error: unknown) => {
      if (!hasReason(error, "noLeader")) throw error;
      run.cli.note("warning: the member has no leader, so its data may lack the latest writes");
      return save(true);
    });
  });
  warnIfUndecided(run.cli, path, verdict);
  await run.cli.print(`Snapshot saved at ${path}\n`);
  if (version !== "") await run.cli.print(`Server version ${version}\n`);
  if (archive && !(await isArchive(systemDisk, path))) {
    await run.cli.print("This server does not support archives, so the file is in etcd's format\n");
  }
}

async function saveDirectory(
  run: CommandRun,
  dataDir: string,
  path: string,
  flags: SaveCommandFlags,
): Promise<void> {
  const member = await stoppedMemberAt(dataDir, flags);
  if (member === undefined) throw new UsageError(`--data-dir: ${dataDir} is not a directory`);
  const format = flags.archive ? "archive" : "etcd";
  await saveThroughFolder(path, async (folder) => ({
    path: await snapshotDirectory(run, { ...member, omitsVersions: flags.forEtcd }, format, folder),
  }));
}

/** Lets `write` create a file in the directory `path`.part, and then moves that file to `path`. */
export function saveThroughFolder<Result extends { readonly path: string }>(
  path: string,
  write: (folder: string) => Promise<Result>,
): Promise<Result> {
  const partPath = `${path}.part`;
  return withDiskErrors(path, async () => {
    await systemDisk.remove(partPath);
    await mkdir(partPath, { mode: 0o700 });
    try {
      const result = await write(partPath);
      await systemDisk.rename(result.path, path);
      await systemDisk.syncFolder(dirname(path));
      return result;
    } finally {
      await systemDisk.remove(partPath);
    }
  });
}
