// Defines the commands that create and change apps. The actions are in src/cli/app.

import type { Command } from "commander";
import { type Cli, clientCommand, commandGroup } from "../../context/command-run.ts";
import { domains } from "../../worker/add-spec-flags.ts";
import { addAppFlags } from "./app-flags.ts";
import { waitTimeoutOption } from "./worker-command.ts";

const releaseActions = () => import("../../app/release-actions.ts");
const secretActions = () => import("../../app/secret-actions.ts");

export function initCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "init",
    summary: "Write portal.yaml for the project in this directory",
    details:
      "Recognizes a Procfile, and Node and Python projects. If the server already has a worker with the app's name, the file gets the settings of that worker and of the workers APP.NAME.",
    examples: ["portal init --domain shop.example.com"],
    load: async () => (await import("../../app/init-action.ts")).init,
  })
    .option("-a, --app <name>", "the app (default: the token's, or else the directory's name)")
    .option("--file <path>", "the file to write (default: portal.yaml)")
    .option("--domain <name>", "serve this domain with HTTPS; repeatable", domains);
}

export function deployCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "deploy",
    summary: "Deploy the app in portal.yaml, rolling back if a process fails",
    examples: ["portal deploy", "portal deploy --app shop-staging --domain staging.example.com"],
    load: async () => (await releaseActions()).deploy,
  });
  return addChangeFlags(command)
    .option(
      "--domain <name>",
      "domain for a copy of the app that --app deploys under another name; repeatable",
      domains,
    )
    .option("--rebuild", "build a new release with the current variables, even from unchanged code")
    .option("--replace", "take over existing workers even if the file lacks their settings")
    .option("--reuse-data", "let a new app use the kept data of a deleted one with its name");
}

export function rollbackCommand(cli: Cli, program: Command): Command {
  return addChangeFlags(
    clientCommand(cli, program, {
      usage: "rollback",
      summary: "Return an app to its previous code and settings",
      details: "The app keeps its current secrets.",
      examples: ["portal rollback"],
      load: async () => (await releaseActions()).rollBack,
    }),
  );
}

export const stopCommand = processesCommand("stop", "Stop all processes and schedules of an app");
export const startCommand = processesCommand("start", "Start an app that was stopped");
export const restartCommand = processesCommand("restart", "Restart the running services of an app");

function processesCommand(usage: "stop" | "start" | "restart", summary: string) {
  const load = async () => (await import("../../app/stop-actions.ts"))[usage];
  return (cli: Cli, program: Command): Command =>
    addChangeFlags(
      clientCommand(cli, program, { usage, summary, examples: [`portal ${usage}`], load }),
    );
}

export function maintenanceCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "maintenance <on|off>",
    arguments: { "on|off": "`on` shows the page, and `off` sends visitors to the app again" },
    summary: "Show an app's visitors a maintenance page",
    details: "The page has status 503. The app's processes keep running.",
    examples: ["portal maintenance on", "portal maintenance off"],
    load: async () => (await import("../../app/maintenance-action.ts")).maintenance,
  });
  return addAppFlags(command).option("--page <file>", "the HTML page to show, of up to 64 KiB");
}

export function secretsCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "secrets",
    summary: "Manage an app's secrets; a change restarts the app",
    examples: ["portal secrets set STRIPE_KEY", "portal secrets list"],
  });
  for (const [action, usage, summary, example, described] of [
    [
      "set",
      "set <NAME[=VALUE]>...",
      "Set secrets from a hidden prompt, standard input or arguments",
      "set TLS_KEY < key.pem",
      {
        "NAME[=VALUE]":
          "variable to set; without =VALUE, the value comes from a prompt or standard input",
      },
    ],
    [
      "importFile",
      "import <file>",
      "Set the secrets in a file of NAME=value lines",
      "import .env",
      { file: "file such as .env, or - for standard input" },
    ],
    [
      "unset",
      "unset <NAME>...",
      "Remove secrets",
      "unset OLD_KEY",
      { NAME: "variable name, as in `portal secrets list`" },
    ],
    ["list", "list", "List the names of the secrets", "list", {}],
  ] as const) {
    const examples = [`portal secrets ${example}`];
    const load = async () => (await secretActions())[action];
    const command = clientCommand(cli, group, {
      usage,
      arguments: described,
      summary,
      examples,
      load,
    });
    (action === "list" ? addAppFlags : addChangeFlags)(command);
    if (action === "set" || action === "importFile")
      command.option("--create", "create the app if it does not exist yet");
  }
  return group;
}

export function destroyCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "destroy",
    summary: "Delete an app and revoke its tokens",
    details:
      "Run it on the server. Secrets that you do not delete move out of reach of deploy tokens.",
    examples: ["portal destroy --app shop"],
    load: async () => (await import("../../app/destroy-action.ts")).destroy,
  });
  return addAppFlags(command)
    .option("-y, --yes", "do not ask for confirmation")
    .option("--delete-secrets", "also delete its secrets")
    .option("--delete-data", "also delete its kept data, permanently");
}

function addChangeFlags(command: Command): Command {
  return addAppFlags(command)
    .option("--no-wait", "return without waiting for the result")
    .option(...waitTimeoutOption);
}
