// Defines `portal put`.

import type { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import type { Bytes } from "../../../client/bytes.ts";
import type { PutOptions } from "../../../client/kv/write-requests.ts";
import { type Cli, type CommandRun, clientCommand } from "../../context/command-run.ts";
import { putView } from "../../output/kv-views.ts";
import { readAll } from "../../terminal/cli-io.ts";
import { parseDurationMs, parseHexId } from "../../text/parse-number.ts";

export interface PutFlags {
  readonly lease: string;
  /** The time to live in milliseconds. */
  readonly ttl?: number;
  readonly prevKv?: boolean;
  readonly ignoreValue?: boolean;
  readonly ignoreLease?: boolean;
}

const usageMessage = "put command needs 1 argument and input from stdin or 2 arguments";

export function addPutFlags(command: Command): Command {
  return command
    .option("--lease <id>", "hexadecimal ID of the lease to attach the key to", "0")
    .option(
      "--ttl <duration>",
      "delete the key after this time, such as 60s or 2h; a bare number means seconds",
      parseTtlMs,
    )
    .option("--prev-kv", "print the previous key and value")
    .option("--ignore-value", "keep the current value, e.g. to change only the lease")
    .option("--ignore-lease", "keep the current lease");
}

export function putCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "put <key> [value]",
    arguments: {
      key: "key to create or overwrite",
      value: "text to store, or '' for an empty value",
    },
    summary: "Set a key to a value",
    details: [
      "If the value is omitted, it is read from standard input.",
      "Put '--' before a value that starts with '-', so that it is not parsed as a flag.",
    ].join(" "),
    examples: [
      "portal put greeting hello",
      "portal put config < config.json",
      "portal put session/42 alive --ttl 60s",
      "portal put session/42 alive --lease 694d5765fc71500b",
      "portal put -- greeting --hello",
    ],
    action: put,
  });
  return addPutFlags(command);
}

async function put(run: CommandRun, args: string[], flags: PutFlags): Promise<void> {
  const [key, valueArgument] = args;
  if (key === undefined || args.length > 2) {
    throw new UsageError(
      usageMessage,
      "quote a value that contains spaces: portal put greeting 'hello world'",
    );
  }
  const options = putOptions(args, flags);
  const value = flags.ignoreValue ? "" : (valueArgument ?? (await valueFromStdin(run)));
  await run.printResult(async (client) => {
    const result = await client.put(key, value, { ...options, ...run.callOptions });
    return putView(result);
  });
}

/** Converts the flags to put options. `args` holds the key and, optionally, the value. */
export function putOptions(args: readonly Bytes[], flags: PutFlags): PutOptions {
  if (flags.ignoreValue && args.length > 1) {
    throw new UsageError("put command needs only 1 argument when 'ignore-value' is set");
  }
  const lease = parseHexId("lease ID", flags.lease);
  if (flags.ttl !== undefined && (lease !== 0n || flags.ignoreLease)) {
    throw new UsageError(
      "--ttl cannot be combined with --lease or --ignore-lease",
      "--ttl gives the key a new lease, so pass only one of them",
    );
  }
  return {
    ...(flags.ttl === undefined ? { lease } : { ttlMs: flags.ttl }),
    prevKv: flags.prevKv ?? false,
    ignoreValue: flags.ignoreValue ?? false,
    ignoreLease: flags.ignoreLease ?? false,
  };
}

function parseTtlMs(text: string): number {
  const ttlMs = parseDurationMs(text);
  if (ttlMs) return ttlMs;
  throw new UsageError(
    `--ttl: "${text}" is not a positive duration`,
    "the largest unit is h, as in 60s, 1h30m or 48h",
  );
}

async function valueFromStdin(run: CommandRun): Promise<Uint8Array> {
  const { stdin } = run.cli.io;
  if (stdin.isTTY) run.cli.note("reading the value from standard input; press Ctrl-D to finish");
  const value = await readAll(stdin);
  if (value.length === 0)
    throw new UsageError(usageMessage, "to store an empty value: portal put key ''");
  return value;
}
