// Defines `portal run`.

import type { Command } from "commander";
import { type Cli, clientCommand } from "../../context/command-run.ts";
import { addAppFlags } from "./app-flags.ts";

export function runCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "run [-- command...]",
    arguments: { command: "program to run, with its arguments (default: a shell)" },
    summary: "Run a command or a shell in an app's current release",
    details:
      "The command gets the app's user, variables, secrets and kept data, and your input and terminal. Exits with the command's exit code.",
    examples: [
      "portal run -- python manage.py createsuperuser",
      "portal run -- sqlite3 db.sqlite3 < dump.sql",
    ],
    load: async () => (await import("../../app/run-action.ts")).runInApp,
  });
  return addAppFlags(command);
}
