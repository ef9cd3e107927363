// Reads the command lines of `gateway start` and `grpc-proxy start`: flags stand before or behind the word `start`, as
// --name=value, --name value or, for what is on or off, --name.

import { ConfigError, nearest } from "../../store/config/config-error.ts";
import { type Flag, FlagValueError } from "../../store/config/flags/flag.ts";

export type FlagTable = Readonly<Record<string, Flag<unknown>>>;

export type FlagValues<Table extends FlagTable> = {
  readonly [Name in keyof Table]: Table[Name] extends Flag<infer Value> ? Value : never;
};

/** "help" when the words ask for it. Throws a ConfigError for what can not be understood. */
export function parseProxyFlags<const Table extends FlagTable>(
  table: Table,
  argv: readonly string[],
): FlagValues<Table> | "help" {
  const values: Record<string, unknown> = {};
  for (const [name, flag] of Object.entries(table)) values[name] = flag.defaultValue;
  const words: string[] = [];
  for (let at = 0; at < argv.length; at += 1) {
    const argument = argv[at] as string;
    if (!argument.startsWith("-")) {
      words.push(argument);
      continue;
    }
    const match = /^--([^=]+)(?:=(.*))?$/s.exec(argument);
    const name = match?.[1] ?? argument;
    if (name === "help" || name === "-h") return "help";
    const flag = table[name];
    if (match === null || flag === undefined) throw unknownFlag(name, table);
    let text = match[2];
    if (text === undefined) {
      if (flag.kind !== "boolean") at += 1;
      text = flag.kind === "boolean" ? "true" : argv[at];
    }
    if (text === undefined) throw new ConfigError(`flag needs an argument: --${name}`);
    values[name] = read(flag, name, text);
  }
  if (words.join(" ") === "start") return values as FlagValues<Table>;
  if (words.length === 0 || words[0] === "help") return "help";
  throw new ConfigError(`unknown command "${words.join(" ")}"`, { hint: "There is: start." });
}

/** The flags, one a line, for the help. */
export function describeFlags(table: FlagTable): string {
  const lines = Object.entries(table).map(([name, { kind, defaultText, help }]) => {
    const value = kind === "boolean" ? "" : ` ${kind}`;
    const shown = defaultText === "" || defaultText === "false" ? "" : ` (default ${defaultText})`;
    return `      --${name}${value}\n            ${help}${shown}`;
  });
  return lines.join("\n");
}

function read(flag: Flag<unknown>, name: string, text: string): unknown {
  try {
    return flag.parse(text);
  } catch (error) {
    if (!(error instanceof FlagValueError)) throw error;
    const message = `invalid argument ${JSON.stringify(text)} for "--${name}" flag: ${error.message}`;
    throw new ConfigError(message);
  }
}

function unknownFlag(name: string, table: FlagTable): ConfigError {
  const near = nearest(name, Object.keys(table));
  const hint =
    near === undefined ? "See --help for the flags there are." : `Did you mean --${near}?`;
  return new ConfigError(`unknown flag: ${name.startsWith("-") ? "" : "--"}${name}`, { hint });
}
