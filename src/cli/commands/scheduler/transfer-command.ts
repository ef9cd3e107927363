// Defines `portal transfer`, which serves the scheduler's REST API and the dashboard until it
// receives a signal.

import type { Command } from "commander";
import { type Cli, clientCommand } from "../../context/command-run.ts";

export function transferCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "transfer",
    summary: "Serve the scheduler's REST API and the dashboard",
    details: [
      "A Transfer keeps all its state in the cluster at --endpoints, so you can run several and stop any of them. Unless the",
      "cluster has authentication enabled, anyone who can reach this server can run programs on your machines. It therefore",
      "listens only on the loopback address unless you set --listen.",
    ].join(" "),
    examples: [
      "portal transfer",
      "portal transfer --endpoints 10.0.0.1:2379,10.0.0.2:2379 --listen 0.0.0.0:2377",
      "curl http://127.0.0.1:2377/manage/workers",
    ],
    load: async () => (await import("../../server/transfer-run.ts")).runTransfer,
  })
    .option(
      "--listen <host:port>",
      "address to listen on; port 0 picks a free port",
      "127.0.0.1:2377",
    )
    .option(
      "--host-name <name>",
      "host name that browsers may use to reach this server (repeatable)",
      (name: string, before: readonly string[] = []) => [...before, ...name.split(",")],
    )
    .option("--tls-cert <file>", "serve HTTPS with this certificate")
    .option("--tls-key <file>", "private key of --tls-cert")
    .option("--tls-client-ca <file>", "require a client certificate signed by this CA")
    .option("--deploy-listen <host:port>", "also accept deploy tokens on this address, over HTTPS")
    .option("--deploy-address <host[:port]>", "address of --deploy-listen that new tokens contain")
    .option("--no-dashboard", "serve only the REST API")
    .option("--no-plan", "do not run the planner; leave that to agents and other Transfers")
    .option("--agent-dir <dir>", "also run an agent on this machine, with this data directory")
    .option("--no-http", "run only the agent (requires --agent-dir)")
    .option("--quiet", "print only problems");
}
