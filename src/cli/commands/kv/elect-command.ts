// Defines `portal elect`, which campaigns in a leader election or observes it.

import type { Command } from "commander";
import { OperationError, UsageError } from "../../../base/operation-error.ts";
import type { Client } from "../../../client/client.ts";
import { type Cli, type CommandRun, clientCommand } from "../../context/command-run.ts";
import { rangeView } from "../../output/kv-views.ts";
import { aborted, onInterrupt } from "../../terminal/interrupt.ts";

interface ElectFlags {
  readonly listen?: boolean;
}

export function electCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "elect <election> [proposal]",
    arguments: {
      election: "name of the election, which is the prefix of its candidates' keys",
      proposal: "value that observers see while this candidate leads; required without --listen",
    },
    summary: "Campaign in a leader election, or observe its leader",
    details: [
      "With a proposal, waits until elected, prints the leader key and the proposal, and stays leader until interrupted.",
      "With --listen, prints the current leader and every change of leader or proposal.",
    ].join(" "),
    examples: ["portal elect primary host-a", "portal elect primary --listen"],
    action: elect,
  }).option("-l, --listen", "observe the election without campaigning");
}

async function elect(run: CommandRun, args: string[], flags: ElectFlags): Promise<void> {
  const [name, proposal, ...rest] = args;
  if (name === undefined || rest.length > 0) {
    throw new UsageError(
      "elect takes one election name argument and an optional proposal argument",
    );
  }
  if (proposal === undefined && !flags.listen) {
    throw new UsageError(
      "no proposal argument but -l not set",
      "pass a proposal to campaign, or --listen to observe",
    );
  }
  if (proposal !== undefined && flags.listen) throw new UsageError("proposal given but -l is set");
  await run.withClient((client) =>
    proposal === undefined ? observe(run, client, name) : campaign(run, client, name, proposal),
  );
}

async function observe(run: CommandRun, client: Client, name: string): Promise<void> {
  using interruption = onInterrupt();
  const { signal } = interruption;
  try {
    for await (const leader of client.election(name).observe({ signal })) {
      const header = { clusterId: 0n, memberId: 0n, revision: leader.modRevision, raftTerm: 0 };
      const result = { header, revision: leader.modRevision, kvs: [leader], count: 0, more: false };
      await run.print(rangeView(result));
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

async function campaign(
  run: CommandRun,
  client: Client,
  name: string,
  proposal: string,
): Promise<void> {
  using interruption = onInterrupt();
  const { signal } = interruption;
  const leadership = await client
    .election(name)
    .campaign(proposal, { signal })
    .catch((error) => {
      if (signal.aborted) throw new OperationError("interrupted before being elected");
      throw error;
    });
  try {
    const result = await client.getAll(leadership.key, run.callOptions);
    await run.print(rangeView(result));
    await Promise.race([aborted(signal), leadership.lease.lost]);
    if (!leadership.held) {
      throw new OperationError(
        "elect: session expired",
        "the servers were unreachable for too long, so another candidate may be the leader now",
      );
    }
  } finally {
    await leadership.resign();
  }
}
