// Implements `portal snapshot restore`, which creates a member's data directory from a Portal or
// etcd snapshot.

import { UsageError } from "../../base/operation-error.ts";
import { isRestoredAlready, restoreDataDir } from "../../operations/backup/restore-data-dir.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import { parseInitialCluster } from "../../store/config/initial-cluster.ts";
import type { RestoreOptions, RestoreSource } from "../../store/member/snapshot/restore-member.ts";
import { parseMemberUrls } from "../../wire/peer-urls.ts";
import { type CommandRun, singleArgument } from "../context/command-run.ts";
import { withLoggedProgress } from "../context/progress-bar.ts";
import { snapshotDirectory, stoppedMemberAt } from "./directory-source.ts";
import { flagsFromConfig, type MemberFlags } from "./restore-config.ts";

export interface RestoreFlags extends MemberFlags {
  readonly skipHashCheck?: boolean;
  readonly skipSpaceCheck?: boolean;
  readonly skipIfRestored?: boolean;
  readonly markCompacted?: boolean;
}

export interface SnapshotRestoreFlags extends RestoreFlags {
  readonly configFile?: string;
  readonly fromWalDir?: string;
  readonly skipWal?: boolean;
}

export async function restoreSnapshot(
  run: CommandRun,
  args: readonly string[],
  flags: SnapshotRestoreFlags,
): Promise<void> {
  const path = singleArgument(args, "snapshot restore requires exactly one argument");
  const configured = flags.configFile && (await flagsFromConfig(flags.configFile, path, flags));
  const options = restoreOptions({ ...flags, ...configured }, { path });
  if (await skipRepeatedRestore(run, options)) return;
  const member = await stoppedMemberAt(path, { walDir: flags.fromWalDir, skipWal: flags.skipWal });
  const source: string | RestoreSource = member
    ? (scratchFolder) => snapshotDirectory(run, member, "archive", scratchFolder)
    : path;
  const { memberId, clusterId } = await withLoggedProgress(run.cli, "reading", (onProgress) =>
    restoreDataDir(options, source, { ...flags, onProgress }),
  );
  await run.cli.print(
    `Snapshot restored to ${options.dataDir}\nMember ${memberId.toString(16)} of cluster ${clusterId.toString(16)}\n`,
  );
}

/** Resolves to true, and says so, if an earlier run of this command has done the work. */
export async function skipRepeatedRestore(
  run: CommandRun,
  options: RestoreOptions,
): Promise<boolean> {
  if (!(await isRestoredAlready(options))) return false;
  const { dataDir } = options;
  await run.print({
    simple: () => `Restored to ${dataDir} by an earlier run of this command\n`,
    json: () => ({ dataDir, skipped: true }),
  });
  return true;
}

/** Validates the flags and converts them to restore options. `source` identifies the backup. */
export function restoreOptions(flags: RestoreFlags, source: object): RestoreOptions {
  const { name, bumpRevision } = flags;
  if (bumpRevision < 0) throw new UsageError("--bump-revision cannot be negative");
  if (bumpRevision > 0 !== (flags.markCompacted ?? false)) {
    throw new UsageError(
      "--mark-compacted required if --bump-revision > 0",
      "pass both flags or neither, so that clients cannot read a history with a gap",
    );
  }
  const peerUrls = parseMemberUrls(flags.initialAdvertisePeerUrls.split(","));
  if (typeof peerUrls === "string") {
    throw new UsageError(`--initial-advertise-peer-urls: ${peerUrls}`);
  }
  const { initialCluster, walDir } = flags;
  return {
    name,
    dataDir: flags.dataDir ?? `${name}.etcd`,
    ...(walDir !== undefined && { walDir }),
    peerUrls,
    initialCluster: initialCluster ? membersOf(initialCluster) : [{ name, peerUrls }],
    clusterToken: flags.initialClusterToken,
    // The token is left out, because a pod may generate one for each attempt.
    origin: JSON.stringify({ ...source, name, peerUrls, initialCluster, walDir, bumpRevision }),
    skipsIfRestored: flags.skipIfRestored,
    bumpRevision,
  };
}

function membersOf(text: string): RestoreOptions["initialCluster"] {
  try {
    return parseInitialCluster(text);
  } catch (error) {
    if (error instanceof ConfigError) throw new UsageError(error.message, error.hint);
    throw error;
  }
}
