// Defines `portal agents` and its subcommands.

import type { Command } from "commander";
import type { DrainFlags } from "../../worker/agent-actions.ts";
import type { UsageFlags } from "../../worker/observe-actions.ts";
import { addingActions, type Cli, commandGroup } from "../command-run.ts";

export function agentsCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "agents",
    summary: "The machines that run workers",
    examples: ["portal agents list", 'portal agents drain node-2 --reason "new disk"'],
  });
  const add = addingActions(cli, group, () => import("../../worker/agent-actions.ts"));
  add(
    {
      usage: "list",
      summary: "List the machines, what they have and use",
      examples: ["portal agents list"],
      aliases: ["ls"],
    },
    ({ list }) => list,
  );
  add(
    {
      usage: "show <name>",
      summary: "Show one machine and what it runs",
      examples: ["portal agents show node-2"],
    },
    ({ show }) => show,
  );
  add<DrainFlags>(
    {
      usage: "drain <name>",
      summary: "Move a machine's work elsewhere, and give it no more",
      examples: [
        'portal agents drain node-2 --reason "new disk"',
        "portal agents drain node-2 --off",
      ],
    },
    ({ drain }) => drain,
  )
    .option("--off", "let it have work again")
    .option("--reason <text>", "for others to see");
  const observe = addingActions(cli, group, () => import("../../worker/observe-actions.ts"));
  observe<UsageFlags>(
    {
      usage: "usage <name>",
      summary: "Show a machine's processor and memory of the last hour",
      examples: ["portal agents usage node-2", "portal agents usage node-2 --day -w json"],
    },
    ({ agentUsage }) => agentUsage,
  ).option("--day", "of the last day");
  return group;
}
