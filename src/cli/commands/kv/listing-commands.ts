// Defines `portal ls` and `portal du`.

import { type Command, Option } from "commander";
import { type Cli, clientCommand } from "../../context/command-run.ts";
import { integerOption } from "../../text/parse-number.ts";

const aboutPrefix =
  "The prefix is literal, so end it with the separator to look inside a folder. Without a prefix, the top level is shown. In both the prefix and the output, \\xNN is a byte and \\\\ is a backslash.";

export function lsCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "ls [prefix]",
    arguments: { prefix: "list only the keys that start with this text" },
    summary: "List one level of keys",
    details: `Keys that are the same up to the next separator are shown as one folder. ${aboutPrefix}`,
    examples: [
      "portal ls",
      "portal ls /registry/pods/",
      "portal ls session: --separator : -w json",
    ],
    load: async () => (await import("../../key-listing/ls-run.ts")).runLs,
  });
  return addLevelFlags(command);
}

export function duCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "du [prefix]",
    arguments: { prefix: "count only the keys that start with this text" },
    summary: "Show which keys fill the store",
    details: `Shows the keys and bytes below each entry of one level, largest first, and compares them with the size of the database. It reads every value under the prefix. If history may fill the store, it then replays that for up to 10 s or --command-timeout, and names the entries with the most on standard error. ${aboutPrefix}`,
    examples: ["portal du", "portal du /registry/", "portal du /registry/ --limit 100 -w json"],
    load: async () => (await import("../../key-listing/du-run.ts")).runDu,
  });
  const aboutLimit = "show this many entries, and the sum of the others";
  const aboutRevisions =
    "measure the history of only this many newest revisions (default: all, or 20000 on etcd)";
  return addLevelFlags(command)
    .option("--limit <count>", aboutLimit, integerOption("limit"), 20)
    .option("--history", "always measure the history, and add it to standard output")
    .option("--revisions <count>", aboutRevisions, integerOption("revisions"));
}

function addLevelFlags(command: Command): Command {
  return (
    command
      .option("--separator <text>", "the text that ends a folder's name", "/")
      // Users of `get --prefix` type this flag from habit.
      .addOption(
        new Option("--prefix", "ignored, because the argument is always a prefix").hideHelp(),
      )
  );
}
