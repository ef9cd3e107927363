// Implements `portal snapshot restore`, which creates a member's data directory from a Portal or
// etcd snapshot.

import { UsageError } from "../../../base/operation-error.ts";
import { restoreDataDir } from "../../../operations/backup/restore-data-dir.ts";
import { ConfigError } from "../../../store/config/config-error.ts";
import { parseInitialCluster } from "../../../store/config/initial-cluster.ts";
import type {
  RestoreOptions,
  RestoreSource,
} from "../../../store/member/snapshot/restore-member.ts";
import { parseMemberUrls } from "../../../wire/peer-urls.ts";
import { snapshotDirectory, stoppedMemberAt } from "../../backup/directory-source.ts";
import { withSpinner } from "../../progress-bar.ts";
import { type CommandRun, singleArgument } from "../command-run.ts";

export interface RestoreFlags {
  readonly dataDir?: string;
  readonly walDir?: string;
  readonly name: string;
  readonly initialCluster?: string;
  readonly initialClusterToken: string;
  readonly initialAdvertisePeerUrls: string;
  readonly skipHashCheck?: boolean;
  readonly bumpRevision: number;
  readonly markCompacted?: boolean;
}

export interface SnapshotRestoreFlags extends RestoreFlags {
  readonly fromWalDir?: string;
  readonly skipWal?: boolean;
}

export async function restoreSnapshot(
  run: CommandRun,
  args: readonly string[],
  flags: SnapshotRestoreFlags,
): Promise<void> {
  const path = singleArgument(args, "snapshot restore requires exactly one argument");
  const options = restoreOptions(flags);
  const member = await stoppedMemberAt(path, { walDir: flags.fromWalDir, skipWal: flags.skipWal });
  const source: RestoreSource = member
    ? (scratchFolder) => snapshotDirectory(run, member, "archive", scratchFolder)
    : path;
  const restoring = restoreDataDir(options, source);
  const { memberId, clusterId } = await withSpinner(run.cli, "restoring", restoring);
  await run.cli.print(
    `Snapshot restored to ${options.dataDir}\nMember ${memberId.toString(16)} of cluster ${clusterId.toString(16)}\n`,
  );
}

/** Validates the flags and converts them to restore options. */
export function restoreOptions(flags: RestoreFlags): RestoreOptions {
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
    skipHashCheck: flags.skipHashCheck ?? false,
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
