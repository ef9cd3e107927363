// Defines `portal restore`, which creates a data directory or a snapshot from backups, at any
// revision that they cover.

import type { Command } from "commander";
import type { ChainRestoreFlags } from "../../backup/restore-run.ts";
import { type Cli, clientCommand } from "../command-run.ts";
import { addRestoreFlags } from "./snapshot-command.ts";

export function restoreCommand(cli: Cli, program: Command): Command {
  const command = clientCommand<ChainRestoreFlags>(
    cli,
    program,
    {
      usage: "restore <folder|file...>",
      summary: "Make a member's data directory from backups, as of any revision",
      details: [
        "Finds the full backup and the increments that lead to the wanted revision, checks them, and makes the data",
        "directory of a member of a new cluster, or with --snapshot a backup that etcdutl restores, too.",
        "A time stands for the last backup before it: between two backups only revisions are known.",
      ].join(" "),
      examples: [
        "portal restore ./backups --data-dir ./restored",
        "portal restore ./backups --to 4711 --data-dir ./restored",
        "portal restore ./backups --to 2026-11-21T10:30:00Z --data-dir ./restored",
        "portal restore monday.db tuesday.inc --snapshot tuesday.db",
      ],
    },
    async (run, words, flags) =>
      (await import("../../backup/restore-run.ts")).restoreBackups(run, words, flags),
  )
    .option("--to <revision|time>", "how far; default: the end of the last backup")
    .option("--snapshot <file>", "make a snapshot file in the place of a data directory");
  return addRestoreFlags(command);
}
