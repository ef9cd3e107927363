// Defines `portal del`.

import type { Command } from "commander";
import type { Client } from "../../../client/client.ts";
import type { KeySelector } from "../../../client/kv/key-range.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { type Cli, type CommandRun, clientCommand, confirm } from "../../context/command-run.ts";
import { withSpinner } from "../../context/progress-bar.ts";
import { deleteView } from "../../output/kv-views.ts";
import { goQuote } from "../../text/go-quote.ts";
import { keySelector } from "./range-flags.ts";

export interface DelFlags {
  readonly prefix?: boolean;
  readonly fromKey?: boolean;
  readonly prevKv?: boolean;
  readonly range?: boolean;
}

/** The delay before a range is deleted, which gives the user time to cancel. */
const rangeDeleteDelayMs = 2_000;

export function addDelFlags(command: Command): Command {
  return command
    .option("--prefix", "delete all keys that start with <key>")
    .option("--from-key", "delete all keys greater than or equal to <key>")
    .option("--prev-kv", "print the deleted keys and values")
    .option("--range", "delete [key, range-end) without asking, or waiting 2 seconds in a script");
}

export function delCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "del <key> [range-end]",
    arguments: {
      key: "key to delete, or the prefix or start of a range",
      "range-end": "end of the range that starts at <key>; the end itself is excluded",
    },
    summary: "Delete a key or a range of keys",
    examples: ["portal del greeting", "portal del --prefix users/ --prev-kv"],
    aliases: ["delete"],
    action: del,
  });
  return addDelFlags(command);
}

async function del(run: CommandRun, args: string[], flags: DelFlags): Promise<void> {
  const selector = keySelector("del", args, flags);
  const { stdin, stdout, stderr, isEtcdTool } = run.cli.io;
  const needsCaution = args.length > 1 && !flags.range;
  // A script that captures the output may have inherited a terminal for the other two streams.
  const asks = needsCaution && !isEtcdTool && stdin.isTTY && stdout.isTTY && stderr.isTTY;
  if (needsCaution && !asks) await waitBeforeRange(run.cli, args);
  await run.withClient(async (client) => {
    if (asks) await askBeforeRange(run.cli, client, selector, args);
    const options = { prevKv: flags.prevKv ?? false, ...run.callOptions };
    const result = await withSpinner(run.cli, "deleting", client.delete(selector, options));
    await run.print(deleteView(result));
  });
}

async function askBeforeRange(
  cli: Cli,
  client: Client,
  selector: KeySelector,
  [from = "", to = ""]: readonly string[],
): Promise<void> {
  // A user may be allowed to delete keys without being allowed to count them.
  const count = await client.kv.count(selector).then(
    ({ count }) => `${count.toLocaleString("en")} ${count === 1 ? "key" : "keys"}`,
    (error) => (error?.reason === "permissionDenied" ? "all keys" : Promise.reject(error)),
  );
  cli.note(
    `This deletes ${count} in the range from ${goQuote(from)} up to, but not including, ${goQuote(to)}.`,
  );
  cli.note("To delete two single keys, run the command once for each.");
  await confirm(cli, "--range");
}

async function waitBeforeRange(cli: Cli, [from = "", to = ""]: readonly string[]): Promise<void> {
  cli.note(
    `Warning: Keys between ${goQuote(from)} and ${goQuote(to)} will be deleted. ` +
      "Please interrupt the command within next 2 seconds to cancel. " +
      "You can provide `--range` flag to avoid the delay.",
  );
  await delay(systemClock, rangeDeleteDelayMs);
}
