// Defines `portal downgrade validate`, `enable` and `cancel`.

import type { Command } from "commander";
import { badArguments } from "../../exit-code.ts";
import { type Cli, type CommandRun, clientCommand, commandGroup } from "../command-run.ts";

type Action = "validate" | "enable" | "cancel";

export function downgradeCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "downgrade",
    summary: "Downgrade the cluster to the previous version",
    examples: ["portal downgrade validate 3.6", "portal downgrade enable 3.6"],
  });
  const add = (action: Action, usage: string, summary: string, examples: string[]) =>
    clientCommand(cli, group, { usage, summary, examples }, (run, args) =>
      downgrade(run, args, action),
    );
  add(
    "validate",
    "validate <version>",
    "Check whether the cluster can be downgraded to a version",
    ["portal downgrade validate 3.6"],
  );
  add(
    "enable",
    "enable <version>",
    "Start a downgrade, after which you replace the members one at a time",
    ["portal downgrade enable 3.6"],
  );
  add("cancel", "cancel", "Cancel the downgrade and keep the current version", [
    "portal downgrade cancel",
  ]);
  return group;
}

async function downgrade(run: CommandRun, args: readonly string[], action: Action): Promise<void> {
  const [version = ""] = args;
  if (action !== "cancel") {
    if (args.length === 0) throw badArguments("TARGET_VERSION not provided", "e.g. 3.6");
    if (args.length > 1) throw badArguments("too many arguments");
    if (version === "") throw badArguments("target version not provided", "e.g. 3.6");
  }
  const target = action === "cancel" ? "" : version;
  await run.printResult(async ({ maintenance }, printer) => {
    const result = await maintenance.downgrade(action, target, run.callOptions);
    return printer.downgrade(action, result);
  });
}
