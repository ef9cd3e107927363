// Defines `portal snapshot save`, `status`, `verify` and `restore`.

import { type Command, Option } from "commander";
import type { DirectoryFlags } from "../../backup/directory-source.ts";
import { integerOption } from "../../text/parse-number.ts";
import { type Cli, clientCommand, commandGroup } from "../command-run.ts";
import type { SnapshotRestoreFlags } from "./snapshot-restore.ts";
import type { SaveCommandFlags } from "./snapshot-save.ts";

export function snapshotCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "snapshot",
    summary: "Backups of the whole database, as etcd's tools make and take them",
    examples: ["portal snapshot save backup.db", "portal snapshot status backup.db -w table"],
  });
  const save = clientCommand<SaveCommandFlags>(
    cli,
    group,
    {
      usage: "save <file>",
      summary: "Save what one member holds to a file",
      details:
        "The file appears when it is whole and on the disk, and its SHA-256 was checked. Until then it is <file>.part.",
      examples: [
        "portal snapshot save backup.db",
        "portal snapshot save backup.db --endpoints=10.0.0.1:2379",
        "portal snapshot save backup.portal --archive",
        "portal snapshot save backup.db --data-dir ./stopped.etcd",
      ],
    },
    async (run, words, flags) =>
      (await import("./snapshot-save.ts")).saveSnapshot(run, words, flags),
  )
    .option(
      "--archive",
      "the database's own files: much faster for a large store, but etcd can not read them",
    )
    .option("--data-dir <folder>", "read a stopped member's data directory instead of a server");
  const status = clientCommand<DirectoryFlags>(
    cli,
    group,
    {
      usage: "status <file|data-dir>",
      summary: "Check a file or a stopped member's directory, and show what it holds",
      details:
        "The hash is over all records; etcdutl prints the same. Of an archive it is the start of its SHA-256.",
      examples: ["portal snapshot status backup.db -w table"],
    },
    async (run, words, flags) =>
      (await import("./snapshot-status.ts")).showStatus(run, words, flags),
  );
  const verify = clientCommand<DirectoryFlags>(
    cli,
    group,
    {
      usage: "verify <file|data-dir>",
      summary: "Check a file from end to end: its hash, every page, every row",
      details: [
        "Beyond what `status` reads: that revisions ascend, that the versions of each key follow from one another, that",
        "leases, users and roles can be read. Ends with 1 and says where when the file is damaged.",
      ].join(" "),
      examples: ["portal snapshot verify backup.db", "portal snapshot verify ./stopped.etcd"],
    },
    async (run, words, flags) =>
      (await import("./snapshot-verify.ts")).verifySnapshot(run, words, flags),
  );
  for (const command of [save, status, verify]) addSourceLogFlags(command, "--wal-dir");
  addSourceLogFlags(addRestore(cli, group), "--from-wal-dir");
  return group;
}

/** Adds the flags that locate or skip a stopped member's WAL. */
function addSourceLogFlags(command: Command, walDirFlag: string): void {
  command
    .option(`${walDirFlag} <folder>`, "the stopped member's log, if it ran with --wal-dir")
    .option("--skip-wal", "ignore the stopped member's log, losing its latest writes");
}

function addRestore(cli: Cli, group: Command): Command {
  const command = clientCommand<SnapshotRestoreFlags>(
    cli,
    group,
    {
      usage: "restore <file|data-dir>",
      summary: "Make a member's data directory from a file or from a stopped member's directory",
      details: [
        "The data are the file's, the cluster is new: its members are those of --initial-cluster, each restored from",
        "the same file. A member is then started with the same --name and --data-dir.",
      ].join(" "),
      examples: [
        "portal snapshot restore backup.db --data-dir ./restored",
        "portal snapshot restore backup.db --name m1 --data-dir ./m1 \\\n" +
          "      --initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380 \\\n" +
          "      --initial-advertise-peer-urls http://10.0.0.1:2380",
        "portal snapshot restore backup.db --bump-revision 1000000 --mark-compacted",
        "portal snapshot restore ./stopped.etcd --data-dir ./restored",
      ],
    },
    async (run, words, flags) =>
      (await import("./snapshot-restore.ts")).restoreSnapshot(run, words, flags),
  ).option(
    "--skip-hash-check",
    "take a file without SHA-256, as copied from etcd's data directory",
  );
  return addRestoreFlags(command);
}

/**
 * Adds the flags that describe the restored member. Both `snapshot restore` and `restore` use them.
 */
export function addRestoreFlags(command: Command): Command {
  return (
    command
      .option("--data-dir <folder>", "the directory to make; default: <name>.etcd")
      .option("--wal-dir <folder>", "where the log goes; default: in the data directory")
      .option("--name <name>", "this member's name", "default")
      .option(
        "--initial-cluster <list>",
        "all members, as name=url,name=url; default: this one only",
      )
      .option("--initial-cluster-token <text>", "tells clusters apart", "etcd-cluster")
      .option(
        "--initial-advertise-peer-urls <urls>",
        "where the others reach this member",
        "http://localhost:2380",
      )
      .addOption(
        new Option(
          "--bump-revision <number>",
          "raise the revision, so that no client sees it go back",
        )
          .argParser(integerOption("bump-revision"))
          .default(0),
      )
      .option("--mark-compacted", "mark all history as compacted; goes with --bump-revision")
      // This flag is accepted for etcdutl compatibility and ignored, because Portal does not
      // memory-map the database.
      .addOption(new Option("--initial-memory-map-size <bytes>").hideHelp())
  );
}
