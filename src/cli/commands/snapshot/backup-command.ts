// Defines `portal backup`, which takes full and incremental backups for point-in-time restores.

import type { Command } from "commander";
import type { BackupFlags } from "../../backup/backup-run.ts";
import { type Cli, clientCommand } from "../command-run.ts";

export function backupCommand(cli: Cli, program: Command): Command {
  const group = clientCommand<BackupFlags>(
    cli,
    program,
    {
      usage: "backup <folder|file>",
      summary: "Back up a store: all of it, or what changed since the backup before",
      details: [
        "With a folder: makes a full backup if there is none yet, else an increment that goes on from the last one; run it from a timer, or with --every. With --since: an increment after that backup, or after that revision.",
        "`portal restore` makes a member of them, as of any revision. A full backup is etcd's own snapshot file; all of it works on Portal and on etcd. Increments hold keys, values and leases; users and roles are in full backups only.",
      ].join("\n\n"),
      examples: [
        "portal backup ./backups",
        "portal backup ./backups --every 1m",
        "portal backup full monday.db",
        "portal backup --since monday.db tuesday.inc",
        "portal backup verify ./backups",
      ],
    },
    async (run, words, flags) =>
      (await import("../../backup/backup-run.ts")).backUp(run, words, flags),
  )
    .option("--since <backup|revision>", "make an increment after it")
    .option(
      "--every <duration>",
      "go on until interrupted, with an increment each time something changed",
    );
  clientCommand(
    cli,
    group,
    {
      usage: "full <file|folder>",
      summary: "Back up all of a store",
      details: "The same as `portal snapshot save`; in a folder it gets a name by its revision.",
      examples: ["portal backup full monday.db", "portal backup full ./backups"],
    },
    async (run, words) => (await import("../../backup/backup-run.ts")).backUpFully(run, words),
  );
  clientCommand(
    cli,
    group,
    {
      usage: "verify <folder|file...>",
      summary: "Check backups, and show which revisions they can restore",
      details:
        "Reads everything: hashes, pages, checksums, and that increments follow on one another.",
      examples: ["portal backup verify ./backups", "portal backup verify monday.db tuesday.inc"],
    },
    async (run, words) =>
      (await import("../../backup/verify-backups.ts")).verifyBackups(run, words),
  );
  return group;
}
