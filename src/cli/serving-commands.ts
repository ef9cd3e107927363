// Placeholders that make the server commands appear in help and completion. src/main.ts starts
// those commands directly, based on the first argument, without loading the client command tree.

import type { Command } from "commander";
import { UsageError } from "../base/operation-error.ts";

const summaries = {
  server: "Run a cluster member",
  statefulset: "Run a member as a pod of a Kubernetes StatefulSet",
  "grpc-proxy": "Run a gRPC proxy that coalesces watches and caches reads",
  gateway: "Run a TCP proxy that forwards connections to cluster members",
};

export function addServingCommands(program: Command): void {
  for (const [name, summary] of Object.entries(summaries)) {
    program
      .command(name)
      .summary(summary)
      .description(`\`portal ${name} --help\` lists its flags.`)
      .usage(name === "server" ? "[flags]" : "start [flags]")
      .helpOption(false)
      .allowUnknownOption()
      .allowExcessArguments()
      .argument("[flags...]")
      .action(() => {
        throw new UsageError(
          `\`${name}\` must be the first argument, before any option`,
          `portal ${name} --help`,
        );
      });
  }
}
