// Defines `portal data`, which takes, lists and restores the backups of `portal setup --backup`.

import type { Command } from "commander";
import { type Cli, clientCommand, commandGroup } from "../command-run.ts";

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
    .option("--if-enabled", "succeed without a backup if `portal setup --backup` has not been run")
    .option("--loaded <app>", "resume the app's dumps, because you have loaded the restored one");
  clientCommand(cli, group, {
    usage: "list [app]",
    summary: "List the backups of all servers, or those of one app's data",
    examples: ["portal data list shop"],
    load: async () => (await actions()).list,
  });
  clientCommand(cli, group, {
    usage: "restore <app>",
    summary: "Run an app on this server with the data of a backup",
    details:
      "Run it on the server that has the app's data, or on any other if that one is lost or has backed up the stopped app. It stops the app while it replaces the files, and keeps the present ones for 14 days.",
    examples: ["portal data restore shop", "portal data restore shop --to 2026-11-21T10:30:00Z"],
    load: async () => (await import("../../setup/restore-action.ts")).restore,
  })
    .option("--to <time|id>", "use the last backup up to this time, or this backup")
    .option("--yes", "do not ask for confirmation on a terminal");
  return group;
}
