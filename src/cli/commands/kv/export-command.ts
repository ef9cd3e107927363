// Defines `portal export`.

import { type Command, Option } from "commander";
import { type Cli, clientCommand } from "../../context/command-run.ts";
import { integerOption } from "../../text/parse-number.ts";

export function exportCommand(cli: Cli, program: Command): Command {
  return (
    clientCommand(cli, program, {
      usage: "export <prefix>",
      arguments: { prefix: "text with which the exported keys start, or '' for all keys" },
      summary: "Write the keys under a prefix as JSON",
      details:
        "All keys are read at one revision. The output has one key per line, with binary data in base64, and `portal import` reads it. It includes secrets, but no history, leases or users. The prefix '' exports every key except the workers' stored code.",
      examples: [
        "portal export config/ --output config.json",
        "portal export config/ --dry-run",
        "portal export '' --rev 1200 > everything.json",
      ],
      load: async () => (await import("../../key-files/export-run.ts")).runExport,
    })
      .option("-o, --output <file>", "write to this file, which appears only when it is complete")
      .option("--rev <revision>", "export the keys as of this revision", integerOption("rev"))
      .option("--include-code", "also export the code that `portal worker deploy` has stored")
      .option("--dry-run", "list the keys and the size of the export, and write nothing")
      // Users of `get --prefix` type this flag from habit.
      .addOption(
        new Option("--prefix", "ignored, because the argument is always a prefix").hideHelp(),
      )
  );
}
