// Defines `portal snapshot save`, `status`, `verify`, `restore` and `salvage`.

import { type Command, Option } from "commander";
import { type Cli, clientCommand, commandGroup } from "../../context/command-run.ts";
import { integerOption } from "../../text/parse-number.ts";

const sourceHelp = "a snapshot, an archive from --archive, or a stopped member's data directory";

export function snapshotCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "snapshot",
    summary: "Save, check and restore etcd-compatible snapshots",
    examples: ["portal snapshot save backup.db", "portal snapshot status backup.db -w table"],
  });
  const save = clientCommand(cli, group, {
    usage: "save <file>",
    arguments: { file: "path of the snapshot to write" },
    summary: "Save a snapshot of one member to a file",
    details:
      "The snapshot is written to <file>.part, and renamed once it is complete, synced to disk and verified against its SHA-256.",
    examples: [
      "portal snapshot save backup.db",
      "portal snapshot save backup.db --endpoints=10.0.0.1:2379",
      "portal snapshot save backup.portal --archive",
      "portal snapshot save backup.db --data-dir ./stopped.etcd",
    ],
    load: async () => (await import("../../backup/snapshot-save.ts")).saveSnapshot,
  })
    .option(
      "--archive",
      "save the database's native files, which is much faster for a large store but unreadable by etcd",
    )
    .option("--data-dir <dir>", "read a stopped member's data directory instead of a server")
    .option("--for-etcd", "with --data-dir, save a file that etcd 3.5 and 3.6 can start from too");
  const status = clientCommand(cli, group, {
    usage: "status <file|data-dir>",
    arguments: { "file|data-dir": sourceHelp },
    summary: "Show the hash, revision and size of a snapshot or a stopped member's data",
    details:
      "The hash covers all records and matches the one that etcdutl prints. For an archive, it is the start of the file's SHA-256.",
    examples: ["portal snapshot status backup.db -w table"],
    load: async () => (await import("../../backup/snapshot-status.ts")).showStatus,
  });
  const verify = clientCommand(cli, group, {
    usage: "verify <file|data-dir>",
    arguments: { "file|data-dir": sourceHelp },
    summary: "Verify a snapshot's hash and every page and row",
    details: [
      "In addition to the checks of `status`, verifies that revisions ascend, that each key's versions are consecutive, and that",
      "leases, users and roles can be decoded. If the file is damaged, prints the location and exits with status 1.",
    ].join(" "),
    examples: ["portal snapshot verify backup.db", "portal snapshot verify ./stopped.etcd"],
    load: async () => (await import("../../backup/snapshot-verify.ts")).verifySnapshot,
  });
  for (const command of [save, status, verify]) addSourceLogFlags(command, "--wal-dir");
  addSourceLogFlags(addRestore(cli, group), "--from-wal-dir");
  addSalvage(cli, group);
  return group;
}

function addSalvage(cli: Cli, group: Command): void {
  clientCommand(cli, group, {
    usage: "salvage <file>",
    arguments: { file: "path of the snapshot to write" },
    summary: "Save everything that is sound in a damaged data directory as a snapshot",
    details: [
      "Reads a stopped member's directory without changing it, and fills gaps from the WAL and from backups.",
      "If anything is still missing, lists it, saves the rest and exits with status 8.",
    ].join(" "),
    examples: [
      "portal snapshot salvage saved.db --data-dir ./damaged.etcd",
      "portal snapshot salvage saved.db --data-dir ./damaged.etcd --backup ./backups",
      "portal snapshot salvage saved.db --data-dir ./m1 --backup ./m2 --backup ./m3",
    ],
    load: async () => (await import("../../backup/snapshot-salvage.ts")).salvageSnapshot,
  })
    .option("--data-dir <dir>", "the stopped member's data directory")
    .option("--wal-dir <dir>", "the stopped member's WAL directory, if it ran with --wal-dir")
    .option(
      "--backup <path>",
      "a snapshot, an archive, a directory or S3 URL of backups, or another member's data directory (repeatable)",
      (path: string, earlier: string[] = []) => [...earlier, path],
    );
}

/** Adds the flags that locate or skip a stopped member's WAL. */
function addSourceLogFlags(command: Command, walDirFlag: string): void {
  command
    .option(`${walDirFlag} <dir>`, "the stopped member's WAL directory, if it ran with --wal-dir")
    .option("--skip-wal", "ignore the stopped member's WAL, losing its latest writes");
}

function addRestore(cli: Cli, group: Command): Command {
  const command = clientCommand(cli, group, {
    usage: "restore <file|data-dir>",
    arguments: { "file|data-dir": sourceHelp },
    summary: "Create a data directory from a snapshot or a stopped member's data",
    details: [
      "The restored member belongs to a new cluster, whose members are listed in --initial-cluster. Restore each of them from",
      "the same snapshot, then start it with the --name and --data-dir that you used for the restore. With --config-file, the",
      "cluster's ID also depends on the snapshot, so members with different data cannot form one cluster.",
    ].join(" "),
    examples: [
      "portal snapshot restore backup.db --data-dir ./restored",
      "portal snapshot restore backup.db --config-file m1.yaml",
      "portal snapshot restore backup.db --name m1 --data-dir ./m1 \\\n" +
        "      --initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380 \\\n" +
        "      --initial-advertise-peer-urls http://10.0.0.1:2380",
      "portal snapshot restore backup.db --bump-revision 1000000 --mark-compacted",
      "portal snapshot restore ./stopped.etcd --data-dir ./restored",
    ],
    load: async () => (await import("../../backup/snapshot-restore.ts")).restoreSnapshot,
  }).option(
    "--skip-hash-check",
    "accept a file without a SHA-256, such as one copied from etcd's data directory",
  );
  const configFile = new Option(
    "--config-file <file>",
    "take the name, directories, peer URLs and members from the member's configuration file",
  );
  return addRestoreFlags(
    command.addOption(configFile.conflicts(["name", "initialAdvertisePeerUrls"])),
  );
}

/**
 * Adds the flags that describe the restored member. Both `snapshot restore` and `restore` use them.
 */
export function addRestoreFlags(command: Command): Command {
  return command
    .option("--data-dir <dir>", "data directory to create (default: <name>.etcd)")
    .option("--wal-dir <dir>", "WAL directory to create (default: inside the data directory)")
    .option("--name <name>", "this member's name", "default")
    .option(
      "--initial-cluster <list>",
      "all members, as name=url,name=url (default: only this member)",
    )
    .option("--initial-cluster-token <text>", "unique token for the new cluster", "etcd-cluster")
    .option(
      "--initial-advertise-peer-urls <urls>",
      "peer URLs at which the other members reach this member",
      "http://localhost:2380",
    )
    .option(
      "--bump-revision <number>",
      "increase the revision by this amount, so that clients never see it decrease",
      integerOption("bump-revision"),
      0,
    )
    .option("--mark-compacted", "mark all history as compacted (required with --bump-revision)")
    .option("--skip-if-restored", "succeed if this command has already created the directory")
    .option("--skip-space-check", "restore even if the disk seems too small")
    .addOption(
      new Option(
        "--initial-memory-map-size <bytes>",
        "accepted for etcdutl scripts and ignored, because Portal does not memory-map the database",
      ).hideHelp(),
    );
}
