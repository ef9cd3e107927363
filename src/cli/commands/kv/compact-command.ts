// Defines `portal compact`.

import type { Command } from "commander";
import {
  type Cli,
  type CommandRun,
  clientCommand,
  singleArgument,
} from "../../context/command-run.ts";
import { withSpinner } from "../../context/progress-bar.ts";
import { parseInteger } from "../../text/parse-number.ts";

interface CompactFlags {
  readonly physical?: boolean;
}

export function compactCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "compact <revision>",
    arguments: { revision: "oldest revision that stays readable" },
    summary: "Discard the history before a revision",
    details: "Current values are kept. Afterwards, reads and watches at earlier revisions fail.",
    examples: ["portal compact 1000", "portal compact 1000 --physical"],
    aliases: ["compaction"],
    action: compact,
  }).option("--physical", "wait until the space is free for reuse");
}

async function compact(run: CommandRun, args: string[], flags: CompactFlags): Promise<void> {
  const text = singleArgument(
    args,
    "compaction command needs 1 argument",
    "pass the oldest revision to keep",
  );
  const revision = parseInteger("revision", text);
  const physical = flags.physical ?? false;
  await run.withClient(async (client) => {
    const limit = physical ? run.longCallOptions : run.callOptions;
    const compacted = client.kv.compact(revision, { physical, ...limit });
    await withSpinner(run.cli, "compacting", compacted);
    await run.cli.print(`compacted revision ${revision}\n`);
  });
}
