// Defines `portal backup`, which takes full and incremental backups for point-in-time restores.

import type { Command } from "commander";
import type { StorageFlags } from "../../../operations/backup/storages.ts";
import { type Cli, clientCommand } from "../../context/command-run.ts";

const sourceHelp =
  "directory or s3://bucket/prefix with backups, or the files of a full backup and its increments";
const tempDirFlag = [
  "--temp-dir <dir>",
  "directory for restore tests, and for a backup on its way to or from S3 (default: TMPDIR, or else the working directory)",
] as const;

export function backupCommand(cli: Cli, program: Command): Command {
  const group = clientCommand(cli, program, {
    usage: "backup <dir|s3-url|file>",
    arguments: {
      "dir|s3-url|file":
        "directory or s3://bucket/prefix that holds the backups, or the file to write with --since",
    },
    summary: "Take a full or incremental backup of the store",
    details: [
      "Given a directory, takes a full backup if there is none yet, and otherwise an increment with the changes since the last backup. Run it from a timer or with --every. With --since, takes an increment that follows the given backup or revision.",
      "Pass every member in --endpoints. The command reads from one, compares the data with a majority's, and moves to another if that member fails or differs. It starts a new chain if the cluster contradicts the old one.",
      "`portal restore` creates a data directory from the backups, at any revision that they cover. A full backup is an ordinary etcd snapshot, and both kinds of backup work with Portal and etcd servers. Increments hold keys, values and leases. Only full backups hold users and roles.",
      "s3://bucket/prefix works wherever a directory does. Credentials, the region and the server come from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_PROFILE, AWS_REGION, AWS_ENDPOINT_URL and the other usual variables and files. PORTAL_S3_ADDRESSING_STYLE=virtual selects virtual-hosted addresses. PORTAL_S3_SSE (AES256 or aws:kms) and PORTAL_S3_SSE_KMS_KEY_ID request server-side encryption.",
    ].join("\n\n"),
    examples: [
      "portal backup ./backups",
      "portal backup ./backups --every 1m",
      "portal backup s3://bucket/prefix --every 1m --keep 7",
      "portal backup full monday.db",
      "portal backup --since monday.db tuesday.inc",
      "portal backup verify ./backups",
    ],
    load: async () => (await import("../../backup/backup-run.ts")).backUp,
  })
    .option(
      "--since <backup|revision>",
      "take an increment that follows this backup file or revision",
    )
    .option(
      "--every <duration>",
      "run until interrupted, taking an increment at this interval if anything changed",
    )
    .option(
      "--full-every <duration>",
      "take a full backup when the last one is this old (default: 24h with --keep or --keep-for, otherwise never)",
    )
    .option(
      "--keep <count>",
      "keep this many full backups with their increments, and one from each of this many --full-every periods",
    )
    .option(
      "--keep-for <duration>",
      "keep the backups that restore any time in this period, such as 30d, and delete older ones",
    )
    .option(
      "--new-cluster-from <revision>",
      "start a chain beside another cluster's backups if the server has reached this revision, as it has after --bump-revision",
    )
    .option("--test-every <duration>", "with --every, test a restore at this interval")
    .option(
      "--listen-metrics <host:port>",
      "with --every, serve Prometheus metrics at this address",
    )
    .option(...tempDirFlag);
  clientCommand<StorageFlags>(cli, group, {
    usage: "full <file|dir|s3-url>",
    arguments: {
      "file|dir|s3-url": "file to write, or a directory or s3://bucket/prefix to write it in",
    },
    summary: "Take a full backup",
    details:
      "Equivalent to `portal snapshot save`. In a directory, the file is named after its revision.",
    examples: ["portal backup full monday.db", "portal backup full ./backups"],
    action: async (run, args, flags) =>
      (await import("../../backup/backup-run.ts")).backUpFull(run, args, {
        ...group.opts(),
        ...flags,
      }),
  }).option(...tempDirFlag);
  clientCommand<StorageFlags>(cli, group, {
    usage: "verify <dir|s3-url|file...>",
    arguments: { "dir|s3-url|file": sourceHelp },
    summary: "Check backups, and show which revisions they can restore",
    details:
      "Reads every file completely, and checks its hash, its pages or block checksums, and that the increments form a chain without gaps.",
    examples: ["portal backup verify ./backups", "portal backup verify monday.db tuesday.inc"],
    action: async (run, args, flags) =>
      (await import("../../backup/verify-backups.ts")).verifyBackups(run, args, {
        ...group.opts(),
        ...flags,
      }),
  }).option(...tempDirFlag);
  clientCommand<StorageFlags>(cli, group, {
    usage: "test-restore <dir|s3-url|file...>",
    arguments: { "dir|s3-url|file": sourceHelp },
    summary: "Restore the latest backup into temporary space, and check the result",
    examples: ["portal backup test-restore ./backups"],
    action: async (run, args, flags) =>
      (await import("../../backup/backup-run.ts")).testBackups(run, args, {
        ...group.opts(),
        ...flags,
      }),
  })
    .option("--to <revision|time>", "revision or time to test (default: the latest)")
    .option("--chain <full-backup>", "test this full backup and its increments")
    .option(...tempDirFlag);
  return group;
}
