// Defines `portal setup`, which prepares a server for production sites.

import type { Command } from "commander";
import { type Cli, clientCommand } from "../../context/command-run.ts";

export function setupCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "setup",
    summary: "Prepare this server for production sites",
    details: [
      "Starts the store, an agent, a Transfer, backups and the front door as systemd services, and enables authentication.",
      "It shows its plan first. You can repeat it at any time: it remembers its flags, and keeps your data and your changes",
      "to the settings in /etc/portal/setup. Run it as root.",
    ].join(" "),
    examples: [
      "portal setup",
      "portal setup --public-address server.example.com --acme-email ops@example.com",
      "portal setup --backup s3://bucket/prefix",
      "portal setup --join -",
      "portal setup --join - --replace two",
    ],
    load: async () => (await import("../../setup/setup-run.ts")).runSetup,
  })
    .option("--dry-run", "only show the plan")
    .option("--yes", "do not ask for confirmation on a terminal")
    .option(
      "--public-address <host>",
      "address at which laptops and CI reach this server (default: one of its IP addresses)",
    )
    .option("--private-address <ip>", "address at which the servers of a cluster reach this one")
    .option(
      "--join <file>",
      "join the cluster with the token in this file, from `portal token create --join`; - reads standard input",
    )
    .option("--replace <name>", "with --join, take the place of this dead server")
    .option(
      "--backup <location>",
      "back up every hour to s3://bucket/prefix or a directory; `off` disables backups",
    )
    .option("--restore <location>", "turn this empty server into the one that was backed up there")
    .option("--to <time|id>", "with --restore, use the last backup up to this time, or this backup")
    .option("--allow-damaged", "with --restore, restore whatever a damaged backup still has")
    .option("--name <name>", "name of this machine's agent (default: the host name)")
    .option("--acme-email <address>", "contact address for the certificate authority")
    .option("--acme-directory <url>", "ACME directory of another certificate authority")
    .option("--acme-ca-file <file>", "CA certificates that verify --acme-directory");
}
