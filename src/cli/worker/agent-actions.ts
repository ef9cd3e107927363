// Implements the `portal agents` subcommands.

import { UsageError } from "../../base/operation-error.ts";
import {
  type Drain,
  drainAgent,
  endDrain,
  noSuchAgent,
} from "../../scheduler/commands/cluster/drain-agent.ts";
import { rebalance } from "../../scheduler/commands/cluster/rebalance.ts";
import {
  agentView,
  agentViewOrLost,
  agentViews,
} from "../../scheduler/commands/view/agent-view.ts";
import { readClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import type { CommandRun } from "../context/command-run.ts";
import { agentTable, instanceTable } from "./describe.ts";
import { awaitGoal } from "./operation-actions.ts";
import type { WaitFlags } from "./report-changes.ts";
import { onlyName, withOperator } from "./scheduler-run.ts";

export interface RebalanceFlags extends WaitFlags {
  readonly dryRun?: boolean;
}

export interface DrainFlags extends WaitFlags {
  readonly off?: boolean;
  readonly reason?: string;
}

export async function list(run: CommandRun): Promise<void> {
  const agents = await withOperator(run, async ({ store }) =>
    agentViews(await readClusterState(store)),
  );
  if (run.isJson) return run.printJson({ agents });
  if (agents.length > 0) return run.cli.print(agentTable(agents, run.screen));
  run.cli.note(
    run.cli.spell("No agents are registered. Run `portal agent` to start one on this machine."),
  );
}

export async function show(run: CommandRun, words: string[]): Promise<void> {
  const name = onlyName(words, "agent", "portal agents show node-2");
  const agent = await withOperator(run, async ({ store }) => {
    const view = agentView(await readClusterState(store), name);
    if (view) return view;
    throw noSuchAgent(name);
  });
  if (run.isJson) return run.printJson(agent);
  const screen = run.screen;
  const reason = agent.drain?.reason ? ` (${agent.drain.reason})` : "";
  const drain = agent.drain ? `drained by ${agent.drain.by}${reason}\n` : "";
  const advice = agent.advice ? `${agent.advice}.\n` : "";
  const instances = agent.instances.length > 0 ? `\n${instanceTable(agent.instances, screen)}` : "";
  await run.cli.print(`${agentTable([agent], screen)}${drain}${advice}${instances}`);
}

export async function drain(run: CommandRun, words: string[], flags: DrainFlags): Promise<void> {
  const name = onlyName(words, "agent", "portal agents drain node-2");
  const { off = false, reason = "", waitTimeout, wait = waitTimeout !== undefined } = flags;
  if (off && wait) {
    throw new UsageError(
      "--off takes effect at once, so it cannot wait",
      "to move instances back, run `portal agents rebalance --wait` afterwards",
    );
  }
  await withOperator(run, async (author) => {
    const { store } = author;
    if (off) {
      const wasDrained = await endDrain(author, name);
      const isOnline = (await readClusterState(store)).agents.has(name);
      const accepts = `accepts instances again${isOnline ? "" : " once it is online"}`;
      await run.printText(`${name}: ${wasDrained ? accepts : "unchanged; it was not drained"}`);
    } else {
      const started = await drainAgent(author, name, reason);
      await run.printText(`${name}: accepts no new instances; ${drainText(started)}`);
      const hasWaited = await awaitGoal(run, store, started.goal, { ...flags, wait });
      if (hasWaited) await run.printText(`${name} is drained`);
    }
    if (run.isJson) await run.printJson(agentViewOrLost(await readClusterState(store), name));
  });
}

function drainText({ services, jobs, hasOtherAgent }: Drain): string {
  const moving = hasOtherAgent
    ? `moving ${instancesText(services)} to other agents`
    : `${instancesText(services)} cannot move until another agent is available`;
  const parts = [
    services > 0 && moving,
    jobs > 0 && `${instancesText(jobs)} of jobs will run to completion`,
  ];
  return parts.filter(Boolean).join("; ") || "it has no instances to move";
}

export async function rebalanceAgents(
  run: CommandRun,
  words: string[],
  flags: RebalanceFlags,
): Promise<void> {
  const worker =
    words.length === 0 ? undefined : onlyName(words, "worker", "portal agents rebalance demo");
  await withOperator(run, async (author) => {
    const { view, goal } = await rebalance(author, { worker, dryRun: flags.dryRun });
    const { moves, skipped } = view;
    for (const { instance, from } of moves) {
      await run.printText(
        `${instance}: ${flags.dryRun ? "would move" : "moving"} away from ${from}`,
      );
    }
    for (const name of skipped) {
      await run.printText(`${name}: skipped, because it is changing or has an unready instance`);
    }
    if (moves.length === 0) await run.printText("No instance is moved.");
    else if (!flags.dryRun && (await awaitGoal(run, author.store, goal, flags))) {
      await run.printText(`Moved ${instancesText(moves.length)}.`);
    }
    if (run.isJson) await run.printJson(view);
  });
}

function instancesText(count: number): string {
  return `${count} ${count === 1 ? "instance" : "instances"}`;
}
