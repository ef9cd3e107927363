// Defines `portal downgrade validate`, `enable` and `cancel`.

import type { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import {
  type Cli,
  type CommandRun,
  clientCommand,
  commandGroup,
} from "../../context/command-run.ts";
import { downgradeView } from "../../output/member-views.ts";

const versionHelp = "etcd version that is one minor version below the cluster's, such as 3.6";

type Action = "validate" | "enable" | "cancel";

export function downgradeCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "downgrade",
    summary: "Downgrade the cluster to the previous version",
    examples: ["portal downgrade validate 3.6", "portal downgrade enable 3.6"],
  });
  clientCommand(cli, group, {
    usage: "validate <version>",
    arguments: { version: versionHelp },
    summary: "Check whether the cluster can be downgraded to a version",
    examples: ["portal downgrade validate 3.6"],
    action: (run, args) => downgrade(run, args, "validate"),
  });
  clientCommand(cli, group, {
    usage: "enable <version>",
    arguments: { version: versionHelp },
    summary: "Start a downgrade, after which you replace the members one at a time",
    examples: ["portal downgrade enable 3.6"],
    action: (run, args) => downgrade(run, args, "enable"),
  });
  clientCommand(cli, group, {
    usage: "cancel",
    summary: "Cancel the downgrade and keep the current version",
    examples: ["portal downgrade cancel"],
    action: (run, args) => downgrade(run, args, "cancel"),
  });
  return group;
}

async function downgrade(run: CommandRun, args: readonly string[], action: Action): Promise<void> {
  const [version = ""] = args;
  if (action !== "cancel") {
    if (args.length === 0) throw new UsageError("TARGET_VERSION not provided", "e.g. 3.6");
    if (args.length > 1) throw new UsageError("too many arguments");
    if (version === "") throw new UsageError("target version not provided", "e.g. 3.6");
  }
  const target = action === "cancel" ? "" : version;
  await run.printResult(async ({ maintenance }) => {
    const result = await maintenance.downgrade(action, target, run.callOptions);
    return downgradeView(action, result.header, result.version);
  });
}
