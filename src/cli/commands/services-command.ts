// Defines `portal services` and its subcommands.

import type { Command } from "commander";
import { UsageError } from "../../base/operation-error.ts";
import { type Cli, clientCommand, commandGroup } from "../context/command-run.ts";
import { integerOption, parseDurationMs } from "../text/parse-number.ts";

const serviceHelp = "name of a service, as in `portal services list`";

export function servicesCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "services",
    summary: "Find, call and debug services built with portal-kv/micro",
    examples: ["portal services list", `portal services call greeter hello '{"name": "Ann"}'`],
  });
  clientCommand(cli, group, {
    usage: "list [service]",
    arguments: { service: "list the instances of this service" },
    summary: "List the services and their endpoints, or one service's instances",
    examples: ["portal services list", "portal services list greeter"],
    aliases: ["ls"],
    load: async () => (await import("../services/service-actions.ts")).list,
  });
  clientCommand(cli, group, {
    usage: "call <service> <endpoint> [json...]",
    arguments: {
      service: serviceHelp,
      endpoint: "name of one of the service's endpoints",
      json: "the request, quoted as one argument",
    },
    summary: "Call an endpoint and print its reply",
    details:
      "For an endpoint that takes a stream, each JSON argument is one message. A streamed reply is printed as one line per message.",
    examples: [
      `portal services call greeter hello '{"name": "Ann"}'`,
      "portal services call greeter hello '{}' --address 127.0.0.1:40123 --header x-tenant=blue",
    ],
    load: async () => (await import("../services/service-actions.ts")).call,
  })
    .option("--address <host:port>", "call the instance at this address")
    .option("--header <name=value...>", "headers to send with the call");
  clientCommand(cli, group, {
    usage: "watch [service]",
    arguments: { service: "watch only this service" },
    summary: "Print instances as they register and deregister",
    examples: ["portal services watch"],
    load: async () => (await import("../services/service-actions.ts")).watch,
  });
  clientCommand(cli, group, {
    usage: "repl",
    summary: "Call services interactively",
    details:
      "Each line holds a service, an endpoint and a JSON request. `list` lists the services, `help` shows an example and `exit` quits.",
    examples: [
      "portal services repl",
      `echo 'greeter hello {"name": "Ann"}' | portal services repl`,
    ],
    load: async () => (await import("../services/service-actions.ts")).repl,
  });
  debugCommands(cli, group);
  return group;
}

/** Adds the commands that query the instances' debug endpoints. */
function debugCommands(cli: Cli, group: Command): void {
  const details =
    "The service must be started with the `debug` option. If it requires authentication, pass --header 'authorization=Bearer TOKEN'.";
  const header = ["--header <name=value...>", "headers to send with the call"] as const;
  clientCommand(cli, group, {
    usage: "stats <service>",
    arguments: { service: serviceHelp },
    summary: "Show each instance's memory usage, calls and errors",
    details,
    examples: ["portal services stats greeter"],
    load: async () => (await import("../services/debug-actions.ts")).stats,
  }).option(...header);
  clientCommand(cli, group, {
    usage: "logs <service>",
    arguments: { service: serviceHelp },
    summary: "Print the last log lines of each instance",
    details,
    examples: [
      "portal services logs greeter --follow",
      "portal services logs greeter --since 10m --lines 1000",
    ],
    load: async () => (await import("../services/debug-actions.ts")).logs,
  })
    .option("-f, --follow", "keep printing new lines")
    .option(
      "--lines <number>",
      "number of recent lines to show (default: 100)",
      integerOption("lines"),
    )
    .option("--since <duration>", "only lines newer than this, e.g. 10m", sinceMs)
    .option(...header);
  clientCommand(cli, group, {
    usage: "trace <service>",
    arguments: { service: serviceHelp },
    summary: "Show each instance's recent calls with their duration and status",
    details,
    examples: ["portal services trace greeter", "portal services trace greeter --calls 1000"],
    load: async () => (await import("../services/debug-actions.ts")).trace,
  })
    .option(
      "--calls <number>",
      "number of calls to show per instance (default: 100)",
      integerOption("calls"),
    )
    .option(...header);
}

function sinceMs(text: string): number {
  const ms = parseDurationMs(text);
  if (ms !== undefined) return ms;
  throw new UsageError(`--since: "${text}" is not a duration`, "use a value such as 30s or 10m");
}
