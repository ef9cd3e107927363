// Defines `portal alarm list` and `disarm`.

import type { Command } from "commander";
import type { Alarm } from "../../../client/maintenance.ts";
import { badArguments } from "../../exit-code.ts";
import { type Cli, type CommandRun, clientCommand, commandGroup } from "../command-run.ts";

export function alarmCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "alarm",
    summary: "What the cluster refuses to go on with",
    examples: ["portal alarm list", "portal alarm disarm"],
  });
  clientCommand(
    cli,
    group,
    {
      usage: "list",
      summary: "List the alarms that are raised",
      details:
        "NOSPACE: a member has used up its quota, and the cluster takes no puts; or the disk of the member that answers is full, which ends by itself when there is room. CORRUPT: members differ.",
      examples: ["portal alarm list", "portal alarm list -w table"],
      aliases: ["ls"],
    },
    list,
  );
  clientCommand(
    cli,
    group,
    {
      usage: "disarm",
      summary: "End all alarms",
      details: [
        "After NOSPACE, make room first: delete keys, `portal compact`, and on etcd `portal defrag`;",
        "else the alarm comes back with the next put.",
      ].join(" "),
      examples: ["portal alarm disarm"],
    },
    disarm,
  );
  return group;
}

async function list(run: CommandRun, words: string[]): Promise<void> {
  if (words.length > 0) throw badArguments("alarm list command accepts no arguments");
  const printer = await run.printer();
  await run.withClient(async ({ maintenance }) => {
    await run.cli.print(printer.alarms(await maintenance.alarms(run.callOptions)));
  });
}

async function disarm(run: CommandRun, words: string[]): Promise<void> {
  if (words.length > 0) throw badArguments("alarm disarm command accepts no arguments");
  const printer = await run.printer();
  await run.withClient(async ({ maintenance }) => {
    const ended: Alarm[] = [];
    for (const alarm of (await maintenance.alarms(run.callOptions)).alarms) {
      ended.push(...(await maintenance.disarm(alarm, run.callOptions)).alarms);
    }
    await run.cli.print(printer.alarms({ header: undefined, alarms: ended }));
  });
}
