// Defines `portal defrag`.

import { type Command, Option } from "commander";
import { OperationError, UsageError } from "../../../base/operation-error.ts";
import { formatDuration } from "../../../base/text/durations.ts";
import {
  type Cli,
  type CommandRun,
  chosenEndpoints,
  clientCommand,
} from "../../context/command-run.ts";
import { withSpinner } from "../../context/progress-bar.ts";
import { goJson } from "../../output/go-json.ts";

interface DefragFlags {
  readonly cluster?: boolean;
  readonly dataDir?: string;
}

export function defragCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "defrag",
    summary: "Return the unused space in members' databases to the file system",
    details: [
      "Defragments one member at a time, in the order of --endpoints. A Portal member keeps serving requests, but an etcd member",
      "blocks until it is done, so list the leader last.",
    ].join(" "),
    examples: ["portal defrag", "portal defrag --cluster", "portal defrag --command-timeout=1m"],
    action: defrag,
  })
    .option("--cluster", "defragment all members of the cluster")
    .addOption(
      new Option(
        "--data-dir <dir>",
        "refused, because Portal defragments only running members",
      ).hideHelp(),
    );
}

async function defrag(run: CommandRun, args: string[], flags: DefragFlags): Promise<void> {
  if (args.length > 0)
    throw new UsageError(
      "defrag takes no arguments",
      "select the members with --endpoints or --cluster",
    );
  if (flags.dataDir !== undefined) {
    throw new UsageError(
      "defrag needs a running member: --data-dir belongs to `etcdutl defrag`, which works only on etcd's files",
      "start the member and run `portal defrag --endpoints=...`",
    );
  }
  const results = [];
  for (const endpoint of await chosenEndpoints(run, flags)) {
    const startedMs = performance.now();
    const failure = await defragOne(run, endpoint);
    const took = formatDuration(performance.now() - startedMs);
    results.push({ endpoint, took, ...(failure && { error: failure }) });
    if (run.isJson) continue;
    if (failure === undefined) {
      await run.cli.print(`Finished defragmenting etcd member[${endpoint}]. took ${took}\n`);
    } else {
      run.cli.note(`Failed to defragment etcd member[${endpoint}]. took ${took}. (${failure})`);
    }
  }
  if (run.isJson) await run.cli.print(`${goJson(results)}\n`);
  if (results.some(({ error }) => error)) throw new OperationError("");
}

/** Defragments one member. Resolves to the error message, or to undefined on success. */
async function defragOne(run: CommandRun, endpoint: string): Promise<string | undefined> {
  try {
    await run.withClient(
      ({ maintenance }) =>
        withSpinner(run.cli, `defragmenting ${endpoint}`, maintenance.defragment(run.callOptions)),
      [endpoint],
    );
    return undefined;
  } catch (error) {
    const { message, hint } = error as OperationError;
    return hint ? `${message}: ${hint}` : message;
  }
}
