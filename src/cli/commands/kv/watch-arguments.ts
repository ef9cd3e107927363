// Parses a watch request from the command line, the environment, or a line of input in interactive
// mode.

import { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import type { KeySelector } from "../../../client/kv/key-range.ts";
import type { WatchOptions } from "../../../client/watch/watcher.ts";
import { splitWords } from "../../text/go-quote.ts";
import { integerOption } from "../../text/parse-number.ts";

export interface WatchFlags {
  readonly prefix?: boolean;
  readonly rev?: number;
  readonly prevKv?: boolean;
  readonly progressNotify?: boolean;
}

export interface WatchCall {
  readonly selector: KeySelector;
  readonly options: WatchOptions;
  /** The command to run for every event. */
  readonly exec: readonly string[] | undefined;
}

type Env = Readonly<Record<string, string | undefined>>;

const badArgumentCount = "bad number of arguments";

export function addWatchFlags(command: Command): Command {
  return command
    .option("--prefix", "watch all keys that start with <key>")
    .option("--rev <number>", "start watching at this revision", integerOption("rev"))
    .option("--prev-kv", "also print the previous key and value")
    .option("--progress-notify", "print periodic progress notifications");
}

export function watchCall(
  input: { readonly words: readonly string[]; readonly exec: readonly string[] | undefined },
  flags: WatchFlags,
  env: Env,
): WatchCall {
  const { exec } = input;
  if (exec?.length === 0)
    throw new UsageError(`${badArgumentCount} (found separator --, but no commands)`);
  const key = env.PORTAL_WATCH_KEY || env.ETCDCTL_WATCH_KEY;
  const rangeEnd = env.PORTAL_WATCH_RANGE_END || env.ETCDCTL_WATCH_RANGE_END;
  if (!key && rangeEnd) {
    throw new UsageError(
      `ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END="${rangeEnd}"`,
    );
  }
  if (key && input.words.length > 0) {
    throw new UsageError(`${badArgumentCount} (found conflicting environment key)`);
  }
  const words = key ? (rangeEnd ? [key, rangeEnd] : [key]) : input.words;
  return { selector: selectorOf(words, flags), options: optionsOf(flags), exec };
}

function selectorOf(words: readonly string[], flags: WatchFlags): KeySelector {
  const [from, to, ...rest] = words;
  if (from === undefined || rest.length > 0) {
    throw new UsageError(
      badArgumentCount,
      "pass a key, e.g. portal watch greeting, or watch all keys: portal watch --prefix ''",
    );
  }
  if (to !== undefined && flags.prefix) {
    throw new UsageError("`range_end` and `--prefix` are mutually exclusive");
  }
  if (flags.prefix) return { prefix: from };
  return to === undefined ? from : { from, to };
}

function optionsOf(flags: WatchFlags): WatchOptions {
  return {
    prevKv: flags.prevKv ?? false,
    progressNotify: flags.progressNotify ?? false,
    ...(flags.rev !== undefined && flags.rev > 0 && { startRevision: flags.rev }),
  };
}

/**
 * Parses a line of input in interactive mode. A string result other than "progress" is an error
 * message.
 */
export function parseWatchLine(line: string, env: Env): WatchCall | "progress" | string {
  const words = splitWords(line)?.map((word) => Buffer.from(word).toString());
  const [name, ...rest] = words ?? [];
  if (name === "progress") return "progress";
  if (name === undefined) return `Invalid command: ${line} (watch and progress supported)`;
  if (name !== "watch") return `Invalid command ${line} (only support watch)`;
  const separator = rest.indexOf("--");
  const exec = separator < 0 ? undefined : rest.slice(separator + 1);
  let call: WatchCall | undefined;
  const command = addWatchFlags(new Command("watch"))
    .argument("[words...]")
    .exitOverride()
    .configureOutput({ writeErr: () => {}, writeOut: () => {} })
    .helpOption(false)
    .action((input: string[], flags: WatchFlags) => {
      // Enable progress notifications, or the reply to a `progress` request would not be printed.
      call = watchCall({ words: input, exec }, { ...flags, progressNotify: true }, env);
    });
  try {
    command.parse(separator < 0 ? rest : rest.slice(0, separator), { from: "user" });
  } catch (error) {
    return `Invalid command ${line} (${(error as Error).message})`;
  }
  return call ?? `Invalid command ${line}`;
}
