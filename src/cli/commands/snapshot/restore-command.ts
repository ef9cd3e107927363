// Defines `portal restore`, which creates a data directory or a snapshot from backups, at any
// revision that they cover.

import type { Command } from "commander";
import { type Cli, clientCommand } from "../../context/command-run.ts";
import { addRestoreFlags } from "./snapshot-command.ts";

export function restoreCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "restore <dir|s3-url|file...>",
    arguments: {
      "dir|s3-url|file":
        "directory or s3://bucket/prefix with backups, or the files of a full backup and its increments",
    },
    summary: "Create a data directory from backups, at any revision",
    details: [
      "Finds and verifies the full backup and the increments that lead to the requested revision. Then creates the data",
      "directory for a member of a new cluster or, with --snapshot, a snapshot that etcdutl can also restore.",
      "A time in --to selects the last backup taken at or before it, because individual changes have no timestamps.",
    ].join(" "),
    examples: [
      "portal restore ./backups --data-dir ./restored",
      "portal restore s3://bucket/prefix --data-dir ./restored",
      "portal restore ./backups --to 4711 --data-dir ./restored",
      "portal restore ./backups --to 2026-11-21T10:30:00Z --data-dir ./restored",
      "portal restore monday.db tuesday.inc --snapshot tuesday.db",
    ],
    load: async () => (await import("../../backup/restore-run.ts")).restoreBackups,
  })
    .option(
      "--to <revision|time>",
      "revision or time to restore (default: the end of the latest backup)",
    )
    .option("--snapshot <file>", "write a snapshot file instead of a data directory")
    .option(
      "--chain <full-backup>",
      "use only this full backup and its increments, if several clusters share the directory",
    )
    .option(
      "--temp-dir <dir>",
      "directory for downloads from S3 (default: on the disk of the result)",
    );
  return addRestoreFlags(command);
}
