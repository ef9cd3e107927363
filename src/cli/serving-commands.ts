// Placeholders that make the server commands appear in help and completion. src/main.ts starts
// those commands directly, based on the first argument, without loading the client command tree.

import type { Command } from "commander";
import { CommandError, ExitCode } from "./exit-code.ts";

export const servingCommands = ["server", "grpc-proxy", "gateway"] as const;

const summaries: Readonly<Record<(typeof servingCommands)[number], string>> = {
  server: "run one member",
  "grpc-proxy": "share a cluster among many clients: watches, remembered reads",
  gateway: "hand TCP connections on to the members of a cluster",
};

export function servingCommand(program: Command, name: (typeof servingCommands)[number]): Command {
  return program
    .command(name)
    .summary(summaries[name])
    .description(`\`portal ${name} --help\` lists its flags.`)
    .usage(name === "server" ? "[flags]" : "start [flags]")
    .helpOption(false)
    .allowUnknownOption()
    .allowExcessArguments()
    .argument("[flags...]")
    .action(() => {
      throw new CommandError(
        ExitCode.badArguments,
        `\`${name}\` comes first on the command line, before any option`,
        `portal ${name} --help`,
      );
    });
}
