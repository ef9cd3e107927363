// Implements the `portal agents` subcommands.

import { drainAgent, noSuchAgent } from "../../scheduler/control/drain-agent.ts";
import { agentView, agentViews } from "../../scheduler/view/agent-view.ts";
import { readClusterState } from "../../scheduler/view/read-cluster-state.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { agentTable, instanceTable } from "./describe.ts";
import { isJson, printJson } from "./report-changes.ts";
import { onlyName, withAuthor } from "./scheduler-run.ts";
import { screenOf } from "./worker-actions.ts";

export interface DrainFlags {
  readonly off?: boolean;
  readonly reason?: string;
}

export async function list(run: CommandRun): Promise<void> {
  const agents = await withAuthor(run, async ({ store }) =>
    agentViews(await readClusterState(store)),
  );
  if (isJson(run)) return printJson(run, { agents });
  if (agents.length > 0) return run.cli.print(agentTable(agents, screenOf(run)));
  run.cli.note(
    run.cli.spell("No agents are registered. Run `portal agent` to start one on this machine."),
  );
}

export async function show(run: CommandRun, words: string[]): Promise<void> {
  const name = onlyName(words, "agent", "portal agents show node-2");
  const agent = await withAuthor(run, async ({ store }) => {
    const view = agentView(await readClusterState(store), name);
    if (view) return view;
    throw noSuchAgent(name);
  });
  if (isJson(run)) return printJson(run, agent);
  const screen = screenOf(run);
  const reason = agent.drain?.reason ? ` (${agent.drain.reason})` : "";
  const drain = agent.drain ? `drained by ${agent.drain.by}${reason}\n` : "";
  const advice = agent.advice ? `${agent.advice}.\n` : "";
  const instances = agent.instances.length > 0 ? `\n${instanceTable(agent.instances, screen)}` : "";
  await run.cli.print(`${agentTable([agent], screen)}${drain}${advice}${instances}`);
}

export async function drain(run: CommandRun, words: string[], flags: DrainFlags): Promise<void> {
  const name = onlyName(words, "agent", "portal agents drain node-2");
  const { off = false, reason = "" } = flags;
  const agent = await withAuthor(run, async (author) => {
    await drainAgent(author, name, off ? undefined : reason);
    return agentView(await readClusterState(author.store), name);
  });
  if (isJson(run)) return printJson(run, agent ?? { name });
  const count = agent?.instances.length ?? 0;
  const moving =
    count === 0
      ? "it has no instances to move"
      : `moving ${count} ${count === 1 ? "instance" : "instances"} to other agents`;
  await run.cli.print(
    off ? `${name}: accepts instances again\n` : `${name}: accepts no new instances; ${moving}\n`,
  );
}
