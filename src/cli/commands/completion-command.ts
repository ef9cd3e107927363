// Defines `portal completion`. The shell scripts are generated from the command tree, so they
// always match it.

import type { Command } from "commander";
import { UsageError } from "../../base/operation-error.ts";
import { bashScript } from "../completion/completion-bash.ts";
import { describeTree } from "../completion/completion-tree.ts";
import { zshScript } from "../completion/completion-zsh.ts";
import { type Cli, describeArguments, singleArgument } from "../context/command-run.ts";

const shells = ["bash", "zsh"];

export function completionCommand(cli: Cli, program: Command): Command {
  const command = program
    .command("completion")
    .summary("Print a completion script for bash or zsh")
    .description("Print a script that completes commands, flags and their values")
    .usage("<bash|zsh>")
    .argument("[words...]")
    .addHelpText(
      "after",
      [
        "",
        "Examples:",
        "  $ source <(portal completion bash)",
        "  $ portal completion bash > /etc/bash_completion.d/portal",
        "  $ source <(portal completion zsh)",
        '  $ portal completion zsh > "$' + '{fpath[1]}/_portal"',
      ].join("\n"),
    )
    .action(async (args: string[]) => {
      const shell = singleArgument(
        args,
        "completion needs the name of a shell",
        shells.join(" or "),
      );
      const tree = describeTree(program);
      if (shell === "bash") await cli.print(bashScript(tree));
      else if (shell === "zsh") await cli.print(zshScript(tree));
      else {
        const hint = `the supported shells are ${shells.join(" and ")}`;
        throw new UsageError(`no completion for "${shell}"`, hint);
      }
    });
  return describeArguments(command, { "bash|zsh": "the shell that will load the script" });
}
