// Defines `portal status` and `portal logs`.

import type { Command } from "commander";
import { type Cli, clientCommand } from "../../context/command-run.ts";
import { addAppFlags } from "./app-flags.ts";
import { addLogFlags } from "./log-flags.ts";

export function statusCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "status [app]",
    arguments: { app: "name of the app, in place of --app" },
    summary: "Show an app's release, processes, domains and problems",
    details: "Without an app, a portal.yaml or an app's token, it lists all apps.",
    examples: ["portal status", "portal status shop -w json"],
    load: async () => (await import("../../app/status-action.ts")).status,
  });
  return addAppFlags(command).option("--all", "list all apps");
}

export function logsCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "logs [process]",
    arguments: {
      process:
        "a process of portal.yaml, such as web, or an app, process or instance from `portal status`",
    },
    summary: "Show an app's output and failed requests, merged in time order",
    examples: [
      "portal logs --follow",
      "portal logs web --since 10m",
      "portal logs --requests",
      "portal logs --build",
    ],
    load: async () => (await import("../../app/logs-action.ts")).logs,
  });
  return addLogFlags(addAppFlags(command))
    .option("--build", "show the output of the build command")
    .option("--release", "show the output of the release command");
}
