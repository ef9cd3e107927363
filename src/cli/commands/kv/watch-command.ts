// Defines `portal watch`, which prints events as they happen and can run a command for each.

import type { Command } from "commander";
import { InterruptedError, OperationError } from "../../../base/operation-error.ts";
import type { Client } from "../../../client/client.ts";
import type { Watcher } from "../../../client/watch/watcher.ts";
import { readLines } from "../../cli-io.ts";
import { CommandError, ExitCode } from "../../exit-code.ts";
import { watchView } from "../../output/kv-views.ts";
import { type Cli, type CommandRun, clientCommand } from "../command-run.ts";
import {
  addWatchFlags,
  parseWatchLine,
  type WatchCall,
  type WatchFlags,
  watchCall,
} from "./watch-arguments.ts";
import { runForEvent } from "./watch-exec.ts";

export function watchCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "watch <key> [range-end] [-- command...]",
    summary: "Print changes to a key or range as they happen",
    details: [
      "Reconnects automatically, without losing or repeating events.",
      "A command after '--' runs for every event, with PORTAL_WATCH_KEY, _VALUE, _EVENT_TYPE",
      "and _REVISION in its environment (also as ETCD_WATCH_*, quoted as etcdctl does).",
      "The key may come from PORTAL_WATCH_KEY or ETCDCTL_WATCH_KEY (and _RANGE_END).",
      "With --interactive, lines `watch <key> ...` and `progress` are read from standard input.",
    ].join("\n"),
    examples: [
      "portal watch greeting",
      "portal watch --prefix users/ --rev 1",
      "portal watch deploy -- sh -c 'echo \"$PORTAL_WATCH_VALUE\"'",
    ],
    action: watch,
  });
  return addWatchFlags(command).option("-i, --interactive", "read requests from standard input");
}

async function watch(
  run: CommandRun,
  args: string[],
  flags: WatchFlags & { readonly interactive?: boolean },
): Promise<void> {
  if (flags.interactive) {
    await run.withClient((client) => watchLines(run, client));
    return;
  }
  const { argv, io } = run.cli;
  const separator = argv.indexOf("--");
  const exec = separator < 0 ? undefined : argv.slice(separator + 1);
  const own = exec === undefined ? args : args.slice(0, args.length - exec.length);
  const call = watchCall({ words: own, exec }, flags, io.env);
  await run.withClient(async (client) => {
    await printEvents(run, open(run, client, call), call);
    throw new InterruptedError("watch is canceled by the server");
  });
}

/**
 * Runs interactive mode. Each line can start another watch, and all watches print to the same
 * output.
 */
async function watchLines(run: CommandRun, client: Client): Promise<void> {
  const { env, stdin } = run.cli.io;
  let failed: (error: unknown) => void = () => {};
  const failure = new Promise<never>((_, reject) => {
    failed = reject;
  });
  const reading = (async () => {
    for await (const line of readLines(stdin)) {
      const request = parseWatchLine(line, env);
      if (request === "progress") {
        client.requestWatchProgress();
      } else if (typeof request === "string") {
        run.cli.note(request);
      } else {
        const watcher = open(run, client, request);
        printEvents(run, watcher, request).catch((error: Error) => {
          run.cli.note(`watch was canceled (${error.message})`);
          if (error instanceof OperationError) failed(error);
        });
      }
    }
    throw new CommandError(ExitCode.invalidInput, "error reading watch request line: EOF");
  })();
  await Promise.race([reading, failure]);
}

function open(run: CommandRun, client: Client, call: WatchCall): Watcher {
  let isReported = false;
  return client.watch(call.selector, {
    ...call.options,
    onInterrupted: (error) => {
      // Report only the first interruption. The client keeps reconnecting indefinitely.
      if (!isReported) run.cli.note(`connection lost, reconnecting: ${(error as Error).message}`);
      isReported = true;
    },
  });
}

async function printEvents(run: CommandRun, watcher: Watcher, call: WatchCall): Promise<void> {
  for await (const batch of watcher.batches()) {
    await run.print(watchView(batch));
    if (!call.exec) continue;
    for (const event of batch.events) await runForEvent(call.exec, event, batch, run.cli.io.env);
  }
}
