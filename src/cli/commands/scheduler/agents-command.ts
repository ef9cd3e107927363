// Defines `portal agents` and its subcommands.

import type { Command } from "commander";
import { type Cli, clientCommand, commandGroup } from "../../context/command-run.ts";
import { waitTimeoutOption, withWait } from "./worker-command.ts";

const nameHelp = "name of an agent, as in `portal agents list`";

export function agentsCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "agents",
    summary: "Inspect and drain the agents that run workers",
    examples: ["portal agents list", 'portal agents drain node-2 --reason "new disk"'],
  });
  clientCommand(cli, group, {
    usage: "list",
    summary: "List the agents with their capacity and usage",
    examples: ["portal agents list"],
    aliases: ["ls"],
    load: async () => (await import("../../worker/agent-actions.ts")).list,
  });
  clientCommand(cli, group, {
    usage: "show <name>",
    arguments: { name: nameHelp },
    summary: "Show an agent and the instances that it runs",
    examples: ["portal agents show node-2"],
    load: async () => (await import("../../worker/agent-actions.ts")).show,
  });
  clientCommand(cli, group, {
    usage: "drain <name>",
    arguments: { name: nameHelp },
    summary: "Move an agent's instances elsewhere and stop scheduling on it",
    examples: [
      'portal agents drain node-2 --reason "new disk"',
      "portal agents drain node-2 --wait",
      "portal agents drain node-2 --off",
    ],
    load: async () => (await import("../../worker/agent-actions.ts")).drain,
  })
    .option("--off", "end the drain and allow scheduling on the agent again")
    .option("--reason <text>", "reason for the drain, shown with the agent's status")
    .option("--wait", "wait until the agent is empty and its services are ready elsewhere")
    .option(...waitTimeoutOption);
  withWait(
    clientCommand(cli, group, {
      usage: "rebalance [worker]",
      arguments: { worker: "move only this worker's instances" },
      summary: "Move instances of services to agents that have fewer, for example after a drain",
      details: "Instances move according to their worker's update settings.",
      examples: ["portal agents rebalance --dry-run", "portal agents rebalance demo --wait"],
      load: async () => (await import("../../worker/agent-actions.ts")).rebalanceAgents,
    }).option("--dry-run", "list the instances that would move"),
  );
  clientCommand(cli, group, {
    usage: "usage <name>",
    arguments: { name: nameHelp },
    summary: "Show an agent's CPU and memory usage over the last hour",
    examples: ["portal agents usage node-2", "portal agents usage node-2 --day -w json"],
    load: async () => (await import("../../worker/observe-actions.ts")).agentUsage,
  }).option("--day", "show the last day instead");
  return group;
}
