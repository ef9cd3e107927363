// Parses the command lines of `gateway start` and `grpc-proxy start`. Flags may come before or
// after the word `start`, as --name=value, --name value or, for booleans, --name.

import { nearest } from "../../base/text/edit-distance.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import {
  boolean,
  type Flag,
  type FlagTable,
  FlagValueError,
  list,
  readSettings,
  type SettingsOf,
  text,
} from "../../store/config/flags/flag.ts";

/** The flags that both commands have. */
export const commonProxyFlags = {
  listenAddr: text("listen-addr", "127.0.0.1:23790", "Address to listen on."),
  endpoints: list("endpoints", "127.0.0.1:2379", "Comma-separated addresses of the members."),
  srvDomain: text("discovery-srv", "", "Domain whose DNS SRV records list the members."),
  srvName: text("discovery-srv-name", "", "Suffix of the service name in the SRV query."),
  insecureDiscovery: boolean(
    "insecure-discovery",
    false,
    "Also accept SRV records of members that do not use TLS.",
  ),
};

/**
 * Returns the settings, or "help" if the command line asks for help. Throws a ConfigError for
 * invalid arguments.
 */
export function parseProxyFlags<const Table extends FlagTable>(
  table: Table,
  argv: readonly string[],
  command = "start",
): SettingsOf<Table> | "help" {
  const texts = new Map<string, string>();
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
    const flag = Object.values(table).find((one) => one.name === name);
    if (match === null || flag === undefined) throw unknownFlag(name, table);
    let value = match[2];
    if (value === undefined) {
      if (flag.kind !== "boolean") at += 1;
      value = flag.kind === "boolean" ? "true" : argv[at];
    }
    if (value === undefined) throw new ConfigError(`flag needs an argument: --${name}`);
    checkValue(flag, value);
    texts.set(name, value);
  }
  // The default address is not a fallback for a failed discovery.
  if (texts.get("discovery-srv") && !texts.has("endpoints")) texts.set("endpoints", "");
  if (words.join(" ") === command) return readSettings(table, texts);
  if (words.length === 0 || words[0] === "help") return "help";
  throw new ConfigError(`unknown command "${words.join(" ")}"`, {
    hint: `Did you mean \`${command}\`?`,
  });
}

function checkValue({ name, parse }: Flag, value: string): void {
  try {
    parse(value);
  } catch (error) {
    if (!(error instanceof FlagValueError)) throw error;
    const message = `invalid argument ${JSON.stringify(value)} for "--${name}" flag: ${error.message}`;
    throw new ConfigError(message);
  }
}

function unknownFlag(name: string, table: FlagTable): ConfigError {
  const near = nearest(
    name,
    Object.values(table).map((flag) => flag.name),
  );
  const hint =
    near === undefined ? "Run with --help to list the flags." : `Did you mean --${near}?`;
  return new ConfigError(`unknown flag: ${name.startsWith("-") ? "" : "--"}${name}`, { hint });
}
