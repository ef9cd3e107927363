// Placeholders that make the server commands appear in help and completion. src/main.ts starts
// those commands directly, based on the first argument, without loading the client command tree.

import type { Command } from "commander";
import { CommandError, ExitCode } from "./exit-code.ts";

export const servingCommands = ["server", "statefulset", "grpc-proxy", "gateway"] as const;

const summaries: Readonly<Record<(typeof servingCommands)[number], string>> = {
  server: "Run a cluster member",
  statefulset: "Run a member as a pod of a Kubernetes StatefulSet",
  "grpc-proxy": "Run a gRPC proxy that coalesces watches and caches reads",
  gateway: "Run a TCP proxy that forwards connections to cluster members",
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
        `\`${name}\` must be the first argument, before any option`,
        `portal ${name} --help`,
      );
    });
}
