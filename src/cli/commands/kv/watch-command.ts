// Defines `portal watch`, which prints events as they happen and can run a command for each.

import type { Command } from "commander";
import { withResolvers } from "../../../base/async/with-resolvers.ts";
import { InterruptedError, OperationError } from "../../../base/operation-error.ts";
import type { Client } from "../../../client/client.ts";
import type { WatchBatch, WatchEvent } from "../../../client/watch/watch-event.ts";
import type { Watcher } from "../../../client/watch/watcher.ts";
import { spawnForeground } from "../../../io/process/foreground.ts";
import { type Cli, type CommandRun, clientCommand } from "../../context/command-run.ts";
import { watchView } from "../../output/kv-views.ts";
import { readLines } from "../../terminal/cli-io.ts";
import { CommandError, ExitCode } from "../../terminal/exit-code.ts";
import { goQuote } from "../../text/go-quote.ts";
import {
  addWatchFlags,
  parseWatchLine,
  type WatchCall,
  type WatchFlags,
  watchCall,
} from "./watch-arguments.ts";

export function watchCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "watch <key> [range-end] [-- command...]",
    arguments: {
      key: "key to watch, or the prefix or start of a range",
      "range-end": "end of the range that starts at <key>; the end itself is excluded",
      command: "program to run for each event, with its arguments",
    },
    summary: "Print changes to a key or range as they happen",
    details: [
      "Reconnects automatically, without losing or repeating events.",
      "A command after '--' runs for every event, with PORTAL_WATCH_KEY, PORTAL_WATCH_VALUE, PORTAL_WATCH_EVENT_TYPE",
      "and PORTAL_WATCH_REVISION in its environment (also as ETCD_WATCH_*, quoted as etcdctl does).",
      "PORTAL_WATCH_KEY and PORTAL_WATCH_RANGE_END (or ETCDCTL_WATCH_*) can replace the arguments.",
      "With --interactive, lines `watch <key> ...` and `progress` are read from standard input.",
    ].join(" "),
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
  const failure = withResolvers<never>();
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
          if (error instanceof OperationError) failure.reject(error);
        });
      }
    }
    throw new CommandError(ExitCode.invalidInput, "error reading watch request line: EOF");
  })();
  await Promise.race([reading, failure.promise]);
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

/** Runs the command to completion. A failure throws an OperationError, which ends the watch. */
async function runForEvent(
  words: readonly string[],
  event: WatchEvent,
  batch: WatchBatch,
  env: Readonly<Record<string, string | undefined>>,
): Promise<void> {
  using running = spawnForeground(
    { command: words, environment: { ...env, ...eventVariables(event, batch) } },
    { stdio: ["ignore", "inherit", "inherit"] },
  );
  const { child } = running;
  const problem = await new Promise<string>((resolve) => {
    child.on("error", (error) => resolve(error.message));
    child.on("exit", (code, signal) => {
      resolve(code === 0 ? "" : signal ? `killed by ${signal}` : `exit status ${code}`);
    });
  });
  if (problem !== "") {
    throw new OperationError(`command ${JSON.stringify(words)} error (${problem})`);
  }
}

function eventVariables(event: WatchEvent, batch: WatchBatch): Record<string, string> {
  const type = event.type === "put" ? "PUT" : "DELETE";
  return {
    PORTAL_WATCH_REVISION: String(event.revision),
    PORTAL_WATCH_EVENT_TYPE: type,
    // An environment variable cannot contain a NUL byte.
    PORTAL_WATCH_KEY: event.kv.keyText.replaceAll("\0", ""),
    PORTAL_WATCH_VALUE: event.kv.text.replaceAll("\0", ""),
    // etcdctl passes these as quoted strings.
    ETCD_WATCH_REVISION: String(batch.header.revision),
    ETCD_WATCH_EVENT_TYPE: goQuote(type),
    ETCD_WATCH_KEY: goQuote(event.kv.key),
    ETCD_WATCH_VALUE: goQuote(event.kv.value),
  };
}
