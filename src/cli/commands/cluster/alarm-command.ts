// Defines `portal alarm list` and `disarm`.

import type { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import type { Alarm } from "../../../client/maintenance.ts";
import {
  type Cli,
  type CommandRun,
  clientCommand,
  commandGroup,
} from "../../context/command-run.ts";
import { alarmsView } from "../../output/member-views.ts";

export function alarmCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "alarm",
    summary: "List and clear cluster alarms",
    examples: ["portal alarm list", "portal alarm disarm"],
  });
  clientCommand(cli, group, {
    usage: "list",
    summary: "List the active alarms",
    details:
      "NOSPACE means that a member has exceeded its quota, so the cluster rejects puts. It is also reported while the responding member's disk is full, and then clears automatically once space is freed. CORRUPT means that the members' data is inconsistent.",
    examples: ["portal alarm list", "portal alarm list -w table"],
    aliases: ["ls"],
    action: list,
  });
  clientCommand(cli, group, {
    usage: "disarm",
    summary: "Clear all alarms",
    details: [
      "After a NOSPACE alarm, free space first: delete keys, run `portal compact` and, on etcd, `portal defrag`.",
      "Otherwise the next put raises the alarm again. `portal du` shows what fills the store.",
    ].join(" "),
    examples: ["portal alarm disarm"],
    action: disarm,
  });
  return group;
}

async function list(run: CommandRun, args: string[]): Promise<void> {
  if (args.length > 0) throw new UsageError("alarm list command accepts no arguments");
  await run.printResult(async ({ maintenance }) =>
    alarmsView(await maintenance.alarms(run.callOptions)),
  );
}

async function disarm(run: CommandRun, args: string[]): Promise<void> {
  if (args.length > 0) throw new UsageError("alarm disarm command accepts no arguments");
  await run.printResult(async ({ maintenance }) => {
    const ended: Alarm[] = [];
    for (const alarm of (await maintenance.alarms(run.callOptions)).alarms) {
      ended.push(...(await maintenance.disarm(alarm, run.callOptions)).alarms);
    }
    return alarmsView({ header: undefined, alarms: ended });
  });
}
