// Implements `portal snapshot restore --config-file`, which takes the member's name, directories and
// peers from the file that it will be started with.

import { stat } from "node:fs/promises";
import { UsageError } from "../../base/operation-error.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { readAt, withFile } from "../../io/disk/with-file.ts";
import { withRestoreErrors } from "../../operations/backup/restore-data-dir.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import { readConfigFile } from "../../store/config/sources/config-file.ts";
import { endsWithHash, hashBytes } from "../../store/member/snapshot/file-hash.ts";

/** The flags of a restore that a configuration file can supply. */
export interface MemberFlags {
  readonly dataDir?: string;
  readonly walDir?: string;
  readonly name: string;
  readonly initialCluster?: string;
  readonly initialClusterToken: string;
  readonly initialAdvertisePeerUrls: string;
  readonly bumpRevision: number;
}

/**
 * Fills in the flags from the configuration file.
 *
 * The cluster's ID derives from its token, and the returned token includes the snapshot's hash.
 * Members that were restored from different snapshots therefore reject each other, as do the members
 * of the old cluster. With one ID, they would accept each other's logs and serve different data.
 */
export async function flagsFromConfig(
  configFile: string,
  snapshot: string,
  flags: MemberFlags,
): Promise<MemberFlags> {
  const settings = settingsIn(configFile);
  const dataDir = flags.dataDir ?? settings.get("data-dir");
  if (!dataDir) throw new UsageError(`${configFile} sets no data-dir`, "pass --data-dir");
  const initialCluster = flags.initialCluster ?? settings.get("initial-cluster");
  if (!initialCluster && (settings.get("discovery-srv") || settings.get("discovery-token"))) {
    throw new UsageError(
      `${configFile} finds the members by discovery`,
      "list all of them in --initial-cluster",
    );
  }
  const walDir = flags.walDir ?? settings.get("wal-dir");
  const token = [
    settings.get("initial-cluster-token"),
    flags.initialClusterToken,
    flags.bumpRevision,
    await storedHashOf(snapshot),
  ];
  return {
    ...flags,
    name: settings.get("name") || flags.name,
    dataDir,
    ...(walDir && { walDir }),
    ...(initialCluster && { initialCluster }),
    initialAdvertisePeerUrls:
      settings.get("initial-advertise-peer-urls") || flags.initialAdvertisePeerUrls,
    initialClusterToken: token.join(),
  };
}

function settingsIn(configFile: string): ReadonlyMap<string, string> {
  try {
    return readConfigFile(configFile).texts;
  } catch (error) {
    if (error instanceof ConfigError) throw new UsageError(error.message, error.hint);
    throw error;
  }
}

/** Reads the hash at the end of a snapshot. The restore verifies it later. */
function storedHashOf(snapshot: string): Promise<string> {
  return withRestoreErrors(async () => {
    const stats = await stat(snapshot);
    if (!stats.isFile() || !endsWithHash(stats.size)) {
      throw new UsageError(
        `--config-file needs a complete snapshot with its SHA-256, and ${snapshot} is not one`,
        "check it with `portal snapshot verify`; for a data directory, first run `portal snapshot save FILE --data-dir DIRECTORY`",
      );
    }
    const hash = await withFile(systemDisk, snapshot, "read", (file) =>
      readAt(file, stats.size - hashBytes, hashBytes),
    );
    return hash.toString("hex");
  });
}
