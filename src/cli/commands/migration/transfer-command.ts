// Defines `portal transfer`, which serves the scheduler's REST API and the dashboard until it
// receives a signal.

import { type Command, Option } from "commander";
import type { TransferFlags } from "../../server/transfer-run.ts";
import { type Cli, clientCommand } from "../command-run.ts";

export function transferCommand(cli: Cli, program: Command): Command {
  return clientCommand<TransferFlags>(
    cli,
    program,
    {
      usage: "transfer",
      summary: "Serve the scheduler's REST calls and the dashboard",
      details: [
        "All it knows is in the cluster that --endpoints names: run as many as you like, and end any of them. While the",
        "cluster has no users, whoever reaches the address may run programs on your machines, so it is this machine's",
        "own unless --listen says otherwise.",
      ].join(" "),
      examples: [
        "portal transfer",
        "portal transfer --endpoints 10.0.0.1:2379,10.0.0.2:2379 --listen 0.0.0.0:2377",
        "curl http://127.0.0.1:2377/manage/workers",
      ],
    },
    async (run, words, flags) =>
      (await import("../../server/transfer-run.ts")).runTransfer(run, words, flags),
  )
    .option("--listen <host:port>", "where to listen; port 0 is any", "127.0.0.1:2377")
    .addOption(
      new Option("--host-name <name>", "a name under which browsers open it").argParser(
        (name: string, before: readonly string[] = []) => [...before, ...name.split(",")],
      ),
    )
    .option("--tls-cert <file>", "serve HTTPS with this certificate")
    .option("--tls-key <file>", "and its key")
    .option("--tls-client-ca <file>", "let in only those with a certificate signed by this CA")
    .option("--no-dashboard", "the REST calls alone")
    .option("--no-plan", "leave planning to others: agents, and other Transfers")
    .option("--agent-dir <folder>", "also be this machine's agent, with its data there")
    .option("--no-http", "with --agent-dir: the agent alone")
    .option("--quiet", "print only what goes wrong");
}
