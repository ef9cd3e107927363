// Defines `portal data`, which takes, lists, restores and loads the backups of `portal setup --backup`.

import type { Command } from "commander";
import { type Cli, clientCommand, commandGroup } from "../../context/command-run.ts";

const actions = () => import("../../setup/data-actions.ts");

export function dataCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "data",
    summary: "Back up this server, and restore an app's kept data",
    examples: ["portal data list shop", "portal data restore shop"],
  });
  clientCommand(cli, group, {
    usage: "backup",
    summary: "Back up this server now, as its timer does every hour",
    examples: ["portal data backup"],
    load: async () => (await actions()).backUp,
  })
    .option(
      "--if-enabled",
      "behave like the timer: succeed if backups are off, and do not repeat recent dumps",
    )
    .option(
      "--forget-damaged",
      "delete all servers' backups from which data is missing, and free their space",
    )
    .option("--resume <app>", "resume the app's `backup` command, which a restore has paused")
    .option("--loaded <app>", "the same as --resume");
  clientCommand(cli, group, {
    usage: "list [app]",
    arguments: { app: "list only this app's backups and dumps" },
    summary: "List the backups and dumps of all servers, or those of one app",
    examples: ["portal data list shop"],
    load: async () => (await actions()).list,
  });
  clientCommand(cli, group, {
    usage: "restore <app>",
    arguments: { app: "app whose kept data is replaced" },
    summary: "Run an app on this server with the data of a backup",
    details:
      "Run it on the server that has the app's data, or on any other if that one is lost or has backed up the stopped app. It downloads and checks the backup first, then stops the app while it replaces the files, and keeps the present ones for 14 days.",
    examples: ["portal data restore shop", "portal data restore shop --to 2026-11-21T10:30:00Z"],
    load: async () => (await import("../../setup/restore-action.ts")).restore,
  })
    .option("--to <time|id>", "use the last backup up to this time, or this backup")
    .option("--allow-damaged", "restore SQLite databases even if they fail their check")
    .option("--yes", "do not ask for confirmation on a terminal");
  clientCommand(cli, group, {
    usage: "load <app> <command>",
    arguments: {
      app: "app whose dump is loaded",
      command: "shell command that loads the dump, quoted as one argument",
    },
    summary: "Feed a dump of an app's database to a command that loads it",
    details:
      "Use it only if the database has lost its data, because a load can delete newer rows. The dump is the output of `dump` in portal.yaml, and is verified first. The command runs in bash with the app's code and secrets, and reads the dump from standard input.",
    examples: [
      `portal data load shop 'psql -v ON_ERROR_STOP=1 --single-transaction "$DATABASE_URL"'`,
    ],
    load: async () => (await import("../../setup/load-action.ts")).load,
  })
    .option("--to <time|id>", "use the last dump up to this time, or this dump")
    .option("--yes", "do not ask for confirmation; required without a terminal");
  return group;
}
