// Parses the flags and arguments of `get`, both on the command line and inside a transaction.

import { type Command, Option } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import type { Bytes } from "../../../client/bytes.ts";
import type { KeySelector } from "../../../client/kv/key-range.ts";
import type { RangeOptions, SortOrder, SortTarget } from "../../../client/kv/range-request.ts";
import { CommandError, ExitCode } from "../../terminal/exit-code.ts";
import { integerOption } from "../../text/parse-number.ts";

export interface GetFlags {
  readonly consistency: string;
  readonly limit?: number;
  readonly order?: string;
  readonly sortBy?: string;
  readonly prefix?: boolean;
  readonly fromKey?: boolean;
  readonly rev?: number;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
  readonly printValueOnly?: boolean;
  readonly minCreateRev?: number;
  readonly maxCreateRev?: number;
  readonly minModRev?: number;
  readonly maxModRev?: number;
  readonly stream?: boolean;
}

export interface RangeCall {
  readonly selector: KeySelector;
  readonly options: RangeOptions & { readonly countOnly: boolean };
}

const sortOrders: Readonly<Record<string, SortOrder>> = {
  ASCEND: "ascending",
  DESCEND: "descending",
};

const sortTargets: Readonly<Record<string, SortTarget>> = {
  CREATE: "createRevision",
  KEY: "key",
  MODIFY: "modRevision",
  VALUE: "value",
  VERSION: "version",
};

export function addGetFlags(command: Command): Command {
  const number = (flag: string, help: string) =>
    new Option(`--${flag} <number>`, help).argParser(integerOption(flag));
  return command
    .option("--prefix", "get all keys that start with <key>")
    .option("--from-key", "get all keys greater than or equal to <key>")
    .addOption(number("limit", "maximum number of keys to return"))
    .addOption(number("rev", "read at this revision"))
    .option("--order <order>", "sort order: ASCEND or DESCEND")
    .option("--sort-by <target>", "sort field: CREATE, KEY, MODIFY, VALUE or VERSION")
    .option("--keys-only", "get only the keys, without values")
    .option("--count-only", "get only the number of keys")
    .option("--print-value-only", "print only the values (simple output format only)")
    .option("--consistency <level>", "read consistency: l (linearizable) or s (serializable)", "l")
    .addOption(number("min-mod-rev", "only keys last modified at or after this revision"))
    .addOption(number("max-mod-rev", "only keys last modified at or before this revision"))
    .addOption(number("min-create-rev", "only keys created at or after this revision"))
    .addOption(number("max-create-rev", "only keys created at or before this revision"))
    .option("--stream", "have the server stream the range in chunks (RangeStream)");
}

export function rangeCall(args: readonly Bytes[], flags: GetFlags): RangeCall {
  if (flags.keysOnly && flags.countOnly) {
    throw new UsageError(
      "`--keys-only` and `--count-only` cannot be set at the same time, choose one",
    );
  }
  checkBounds("create", flags.minCreateRev, flags.maxCreateRev);
  checkBounds("mod", flags.minModRev, flags.maxModRev);
  return {
    selector: keySelector("get", args, flags),
    options: {
      serializable: isSerializable(flags.consistency),
      countOnly: flags.countOnly ?? false,
      keysOnly: flags.keysOnly ?? false,
      ...positive("limit", flags.limit),
      ...positive("revision", flags.rev),
      ...positive("minCreateRevision", flags.minCreateRev),
      ...positive("maxCreateRevision", flags.maxCreateRev),
      ...positive("minModRevision", flags.minModRev),
      ...positive("maxModRevision", flags.maxModRev),
      ...sorting(flags),
    },
  };
}

/**
 * Builds a key selector from the arguments `key [range_end]` and the flags --prefix and --from-key.
 */
export function keySelector(
  command: string,
  args: readonly Bytes[],
  flags: { readonly prefix?: boolean; readonly fromKey?: boolean },
): KeySelector {
  const [key, to, ...rest] = args;
  if (key === undefined || rest.length > 0) {
    throw new UsageError(
      `${command} command needs one argument as key and an optional argument as range_end`,
      `see \`portal ${command} --help\``,
    );
  }
  if (flags.prefix && flags.fromKey) {
    throw new UsageError("`--prefix` and `--from-key` cannot be set at the same time, choose one");
  }
  if (to !== undefined && (flags.prefix || flags.fromKey)) {
    throw new UsageError(
      "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
    );
  }
  if (flags.prefix) return { prefix: key };
  if (flags.fromKey) return { from: key };
  return to === undefined ? key : { from: key, to };
}

export function isSerializable(level: string): boolean {
  if (level === "s") return true;
  if (level === "l") return false;
  throw new CommandError(
    ExitCode.badFeature,
    `unknown consistency flag "${level}"`,
    "use l for a linearizable read, or s for a serializable read of the member's local data",
  );
}

function sorting(flags: GetFlags): { sortBy?: SortTarget; order?: SortOrder } {
  const order = flags.order === undefined ? undefined : sortOrders[flags.order.toUpperCase()];
  if (flags.order && !order) {
    throw new CommandError(
      ExitCode.badFeature,
      `bad sort order ${flags.order}`,
      "use ASCEND or DESCEND",
    );
  }
  const sortBy = flags.sortBy === undefined ? undefined : sortTargets[flags.sortBy.toUpperCase()];
  if (flags.sortBy && !sortBy) {
    const known = Object.keys(sortTargets).join(", ");
    throw new CommandError(ExitCode.badFeature, `bad sort target ${flags.sortBy}`, known);
  }
  return { ...(sortBy && { sortBy }), ...(order && { order }) };
}

function checkBounds(what: string, min = 0, max = 0): void {
  if (max > 0 && min > max) {
    throw new CommandError(
      ExitCode.badFeature,
      `--min-${what}-rev (${min}) is above --max-${what}-rev (${max})`,
    );
  }
}

function positive<Name extends string>(name: Name, value: number | undefined) {
  return value !== undefined && value > 0 ? ({ [name]: value } as { [key in Name]: number }) : {};
}
