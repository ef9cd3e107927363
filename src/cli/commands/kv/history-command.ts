// Defines `portal history`.

import type { Command } from "commander";
import { type Cli, clientCommand } from "../../context/command-run.ts";
import { integerOption } from "../../text/parse-number.ts";

export function historyCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "history <key>",
    arguments: { key: "key or prefix; write a backslash as \\\\ and any byte as \\xNN" },
    summary: "List the past changes of a key or prefix",
    details:
      "Lists the changes that the store still has, oldest first, and exits. Each line starts with the revision, which `portal revert` can undo. After a compaction, the list begins with the version that each key had then.",
    examples: [
      "portal history app/config --diff",
      "portal history --prefix app/ --rev 4700",
      "portal history --prefix app/ -w json",
    ],
    load: async () => (await import("../../revert/history-run.ts")).runHistory,
  })
    .option("--prefix", "list the changes of all keys that start with <key>")
    .option("--rev <revision>", "start at this revision", integerOption("rev"))
    .option("--diff", "show the lines that each change has removed and added")
    .option("--show-secrets", "show values that are, or look like, secrets");
}
