// Defines `portal servers` and its subcommands.

import type { Command } from "commander";
import { type Cli, clientCommand, commandGroup } from "../../context/command-run.ts";
import { waitTimeoutOption } from "./worker-command.ts";

const actions = () => import("../../setup/server-actions.ts");

export function serversCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "servers",
    summary: "List, remove and recover the servers that host apps",
    examples: ["portal servers list", "portal servers remove two"],
  });
  clientCommand(cli, group, {
    usage: "list",
    summary: "List the servers, and show whether the store survives the loss of one",
    examples: ["portal servers list"],
    aliases: ["ls"],
    load: async () => (await actions()).list,
  });
  clientCommand(cli, group, {
    usage: "remove <name>",
    arguments: { name: "name of a server, as in `portal servers list`" },
    summary: "Take a running or dead server out of the cluster",
    details: "It moves the server's apps elsewhere, removes its member and stops its services.",
    examples: ["portal servers remove two"],
    load: async () => (await actions()).remove,
  })
    .option("--yes", "do not ask for confirmation on a terminal")
    .option(...waitTimeoutOption);
  clientCommand(cli, group, {
    usage: "recover",
    summary: "Continue the cluster from this server, after most members are lost for good",
    details:
      "It keeps this server's copy of the store, and removes the lost servers. If one of them can be started, do that instead.",
    examples: ["portal servers recover"],
    load: async () => (await actions()).recover,
  }).option("--yes", "do not ask for confirmation on a terminal");
  clientCommand(cli, group, {
    usage: "sync",
    summary: "Apply the cluster's changes to this server now, instead of within a minute",
    examples: ["portal servers sync"],
    load: async () => (await actions()).sync,
  });
  return group;
}
