// Defines `portal token`, `portal login` and `portal logout`.

import type { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import { parseDuration } from "../../../base/text/durations.ts";
import { type Cli, clientCommand, commandGroup } from "../../context/command-run.ts";

const actions = () => import("../../worker/token-actions.ts");
const maxLifetimeMs = 3650 * 86_400_000;

export function tokenCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "token",
    summary: "Manage the tokens with which laptops and CI deploy",
    examples: ["portal token create shop", "portal token list"],
  });
  clientCommand(cli, group, {
    usage: "create [app]",
    arguments: { app: "app that the token may deploy; required without --all-apps or --join" },
    summary: "Create a deploy token for one app, and print it",
    examples: [
      "portal token create shop --address server.example.com",
      "portal token create shop --expires 90d",
      "portal token create --join",
    ],
    load: async () => (await actions()).create,
  })
    .option("--all-apps", "let the token deploy every app")
    .option("--join", "let the token add servers with `portal setup --join`, instead of deploying")
    .option(
      "--expires <duration>",
      "lifetime, such as 12h or 90d (default: unlimited, or 1h with --join)",
      lifetime,
    )
    .option(
      "--address <host[:port]>",
      "address to put in the token, at which laptops and CI reach Transfer's deploy port",
    );
  clientCommand(cli, group, {
    usage: "list",
    summary: "List the deploy tokens",
    examples: ["portal token list"],
    aliases: ["ls"],
    load: async () => (await actions()).list,
  });
  clientCommand(cli, group, {
    usage: "revoke <id>",
    arguments: { id: "ID of a token, as in `portal token list`" },
    summary: "Revoke a deploy token",
    examples: ["portal token revoke 3f9c2a7be410"],
    load: async () => (await actions()).revoke,
  });
  return group;
}

function lifetime(text: string): number {
  const ms = parseDuration(text.replace(/^(\d+)d/, (_, days) => `${days * 24}h`));
  if (ms !== undefined && ms >= 1000 && ms <= maxLifetimeMs) return Math.round(ms);
  throw new UsageError(
    `--expires: "${text}" is not a duration from 1s to 3650d`,
    "e.g. 12h or 90d",
  );
}

export function loginCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "login [token]",
    arguments: {
      token:
        "the line that `portal token create` prints (default: read from a prompt or standard input)",
    },
    summary: "Save a deploy token for the app and worker commands",
    details: [
      "Checks the token with its server, and saves it in ~/.config/portal/token, replacing any earlier one. If XDG_CONFIG_HOME is set, or else APPDATA as on Windows, the file is portal/token in that directory.",
      "A command uses the first of --endpoints, PORTAL_TOKEN, PORTAL_ENDPOINTS and the saved token. It ignores the saved token if it has credentials for a store, such as --user.",
    ].join("\n\n"),
    examples: ["portal login"],
    load: async () => (await actions()).login,
  });
}

export function logoutCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "logout",
    summary: "Remove the saved deploy token",
    details: "The token stays valid until it expires or `portal token revoke` revokes it.",
    examples: ["portal logout"],
    load: async () => (await actions()).logout,
  });
}
