// Defines `portal services` and its subcommands.

import { type Command, Option } from "commander";
import { addingActions, type Cli, commandGroup } from "../commands/command-run.ts";
import { badArguments } from "../exit-code.ts";
import { parseDurationMs } from "../text/duration.ts";
import { integerOption } from "../text/parse-number.ts";
import type { DebugFlags, LogFlags, TraceFlags } from "./debug-actions.ts";
import type { CallFlags } from "./service-actions.ts";

export function servicesCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "services",
    summary: "Services built with portal-kv/micro: find them, call them",
    examples: ["portal services list", `portal services call greeter hello '{"name": "Ann"}'`],
  });
  const add = addingActions(cli, group, () => import("./service-actions.ts"));
  add(
    {
      usage: "list [service]",
      summary: "List the services and their endpoints, or the instances of one",
      examples: ["portal services list", "portal services list greeter"],
      aliases: ["ls"],
    },
    ({ list }) => list,
  );
  add<CallFlags>(
    {
      usage: "call <service> <endpoint> [json...]",
      summary: "Call an endpoint and print its reply",
      details:
        "An endpoint that takes a stream gets every JSON value as a message; one that answers with a stream prints a line for each.",
      examples: [
        `portal services call greeter hello '{"name": "Ann"}'`,
        "portal services call greeter hello '{}' --address 127.0.0.1:40123 --header x-tenant=blue",
      ],
    },
    ({ call }) => call,
  )
    .option("--address <host:port>", "the one instance to ask")
    .option("--header <name=value...>", "sent with the call");
  add(
    {
      usage: "watch [service]",
      summary: "Print instances as they come and go",
      examples: ["portal services watch"],
    },
    ({ watch }) => watch,
  );
  add(
    {
      usage: "repl",
      summary: "Call services line by line",
      details: "A line is a service, an endpoint and JSON; `list` and `help` do what they say.",
      examples: [
        "portal services repl",
        `echo 'greeter hello {"name": "Ann"}' | portal services repl`,
      ],
    },
    ({ repl }) => repl,
  );
  debugCommands(cli, group);
  return group;
}

/** Adds the commands that query the instances' debug endpoints. */
function debugCommands(cli: Cli, group: Command): void {
  const add = addingActions(cli, group, () => import("./debug-actions.ts"));
  const details =
    "Answered by services that have the option `debug`. Where they require an account: --header 'authorization=Bearer TOKEN'.";
  const header = ["--header <name=value...>", "sent with the call"] as const;
  add<DebugFlags>(
    {
      usage: "stats <service>",
      summary: "Show memory, calls and errors of each instance",
      details,
      examples: ["portal services stats greeter"],
    },
    ({ stats }) => stats,
  ).option(...header);
  add<LogFlags>(
    {
      usage: "logs <service>",
      summary: "Print the last log lines of each instance",
      details,
      examples: [
        "portal services logs greeter --follow",
        "portal services logs greeter --since 10m --lines 1000",
      ],
    },
    ({ logs }) => logs,
  )
    .option("-f, --follow", "go on with those that come")
    .addOption(
      new Option(
        "--lines <number>",
        "how many of the last lines come first (default: 100)",
      ).argParser(integerOption("lines")),
    )
    .addOption(
      new Option("--since <duration>", "only lines that are not older, e.g. 10m").argParser(
        sinceMs,
      ),
    )
    .option(...header);
  add<TraceFlags>(
    {
      usage: "trace <service>",
      summary: "Show the last calls of each instance: how long they took, how they ended",
      details,
      examples: ["portal services trace greeter", "portal services trace greeter --calls 1000"],
    },
    ({ trace }) => trace,
  )
    .addOption(
      new Option("--calls <number>", "how many of each instance (default: 100)").argParser(
        integerOption("calls"),
      ),
    )
    .option(...header);
}

function sinceMs(text: string): number {
  const ms = parseDurationMs(text);
  if (ms !== undefined) return ms;
  throw badArguments(`--since: "${text}" is not a duration`, "write it like 30s or 10m");
}
