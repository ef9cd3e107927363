// Defines `portal services` and its subcommands.

import { type Command, Option } from "commander";
import { badArguments } from "../exit-code.ts";
import type { DebugFlags, LogFlags, TraceFlags } from "../services/debug-actions.ts";
import type { CallFlags } from "../services/service-actions.ts";
import { parseDurationMs } from "../text/duration.ts";
import { integerOption } from "../text/parse-number.ts";
import { addingActions, type Cli, commandGroup } from "./command-run.ts";

export function servicesCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "services",
    summary: "Find, call and debug services built with portal-kv/micro",
    examples: ["portal services list", `portal services call greeter hello '{"name": "Ann"}'`],
  });
  const add = addingActions(cli, group, () => import("../services/service-actions.ts"));
  add(
    {
      usage: "list [service]",
      summary: "List the services and their endpoints, or one service's instances",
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
        "For an endpoint that takes a stream, each JSON argument is one message. A streamed reply is printed as one line per message.",
      examples: [
        `portal services call greeter hello '{"name": "Ann"}'`,
        "portal services call greeter hello '{}' --address 127.0.0.1:40123 --header x-tenant=blue",
      ],
    },
    ({ call }) => call,
  )
    .option("--address <host:port>", "call the instance at this address")
    .option("--header <name=value...>", "headers to send with the call");
  add(
    {
      usage: "watch [service]",
      summary: "Print instances as they register and deregister",
      examples: ["portal services watch"],
    },
    ({ watch }) => watch,
  );
  add(
    {
      usage: "repl",
      summary: "Call services interactively",
      details:
        "Each line holds a service, an endpoint and a JSON request. `list` lists the services, `help` shows an example and `exit` quits.",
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
  const add = addingActions(cli, group, () => import("../services/debug-actions.ts"));
  const details =
    "The service must be started with the `debug` option. If it requires authentication, pass --header 'authorization=Bearer TOKEN'.";
  const header = ["--header <name=value...>", "headers to send with the call"] as const;
  add<DebugFlags>(
    {
      usage: "stats <service>",
      summary: "Show each instance's memory usage, calls and errors",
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
    .option("-f, --follow", "keep printing new lines")
    .addOption(
      new Option("--lines <number>", "number of recent lines to show (default: 100)").argParser(
        integerOption("lines"),
      ),
    )
    .addOption(
      new Option("--since <duration>", "only lines newer than this, e.g. 10m").argParser(sinceMs),
    )
    .option(...header);
  add<TraceFlags>(
    {
      usage: "trace <service>",
      summary: "Show each instance's recent calls with their duration and status",
      details,
      examples: ["portal services trace greeter", "portal services trace greeter --calls 1000"],
    },
    ({ trace }) => trace,
  )
    .addOption(
      new Option(
        "--calls <number>",
        "number of calls to show per instance (default: 100)",
      ).argParser(integerOption("calls")),
    )
    .option(...header);
}

function sinceMs(text: string): number {
  const ms = parseDurationMs(text);
  if (ms !== undefined) return ms;
  throw badArguments(`--since: "${text}" is not a duration`, "use a value such as 30s or 10m");
}
