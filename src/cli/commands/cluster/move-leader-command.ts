// Defines `portal move-leader`.

import type { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import type { MemberStatus } from "../../../client/maintenance.ts";
import {
  type Cli,
  type CommandRun,
  clientCommand,
  singleArgument,
} from "../../context/command-run.ts";
import { parseHexId } from "../../text/parse-number.ts";

export function moveLeaderCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "move-leader <member-id>",
    arguments: { "member-id": "hexadecimal ID of the new leader, as in `portal member list`" },
    summary: "Transfer leadership to another member",
    details: "The current leader must be among --endpoints, so list all members there.",
    examples: ["portal move-leader ac7c97ef0ec193b0 --endpoints=m1:2379,m2:2379,m3:2379"],
    action: moveLeader,
  });
}

async function moveLeader(run: CommandRun, args: string[]): Promise<void> {
  const text = singleArgument(
    args,
    "move-leader command needs 1 argument",
    "pass the ID of the new leader",
  );
  const target = parseHexId("member ID arg", text);
  const { endpoint, status } = await findLeader(run);
  await run.withClient(
    (client) => client.maintenance.moveLeader(target, run.callOptions),
    [endpoint],
  );
  const [from, to] = [status.leader, target].map((id) => id.toString(16));
  await run.print({
    simple: () => `Leadership transferred from ${from} to ${to}\n`,
    json: () => ({}),
  });
}

async function findLeader(
  run: CommandRun,
): Promise<{ readonly endpoint: string; readonly status: MemberStatus }> {
  const { endpoints } = run.globals;
  for (const endpoint of endpoints) {
    const status = await run.withClient(
      (client) => client.maintenance.status(run.callOptions),
      [endpoint],
    );
    if (status.header.memberId === status.leader) return { endpoint, status };
  }
  throw new UsageError(
    `no leader endpoint given at [${endpoints.join(" ")}]`,
    "list all members, e.g. --endpoints=m1:2379,m2:2379,m3:2379",
  );
}
