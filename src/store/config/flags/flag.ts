// Constructors for flag declarations. A declaration holds everything that is known about a flag:
// its name, type, default and help text, and the setting that it yields. The argument order is that
// of Go's flag package.

import { formatDuration, parseDuration } from "../../../base/text/durations.ts";
import { ConfigError } from "../config-error.ts";
import { type ListenUrl, parseListenUrls, parseNativeUrls } from "../listen-url.ts";

export type FlagKind = "text" | "boolean" | "number" | "duration" | "urls" | "list" | "choice";

export interface Flag<Setting = unknown, Name extends string = string> {
  /** Name on the command line, without the leading dashes. */
  readonly name: Name;
  readonly kind: FlagKind;
  /** The default, as it would be written on the command line. */
  readonly defaultText: string;
  readonly help: string;
  /**
   * Parses the flag's text into a plain value. Throws a FlagValueError that describes the valid
   * values.
   */
  readonly parse: (text: string) => unknown;
  /** Parses the flag's text and converts the value to the setting that the consumer reads. */
  readonly read: (text: string) => Setting;
}

/** Flags, keyed by the names of the settings that they yield. */
export type FlagTable = Readonly<Record<string, Flag>>;

/** The settings that a table of flags yields. */
export type SettingsOf<Table extends FlagTable> = {
  readonly [Key in keyof Table]: ReturnType<Table[Key]["read"]>;
};

/**
 * A table whose settings are passed whole to a consumer that takes `Options`. A table that
 * `satisfies` this type cannot declare a setting that the consumer lacks, or one of the wrong type.
 */
export type FlagsFor<Options> = { readonly [Key in keyof Options]?: Flag<Options[Key]> };

export class FlagValueError extends Error {
  override readonly name = "FlagValueError";
}

/**
 * Reads a table's settings from `texts`, which is keyed by flag name. A flag that is absent takes
 * its default.
 */
export function readSettings<Table extends FlagTable>(
  table: Table,
  texts: ReadonlyMap<string, string>,
): SettingsOf<Table> {
  const entries = Object.entries(table).map(([key, flag]) => [
    key,
    flag.read(texts.get(flag.name) ?? flag.defaultText),
  ]);
  return Object.fromEntries(entries) as SettingsOf<Table>;
}

export function text<Name extends string>(name: Name, defaultText: string, help: string) {
  return defineFlag(name, "text", defaultText, help, (value) => value);
}

export function boolean<Name extends string>(name: Name, defaultValue: boolean, help: string) {
  return defineFlag(name, "boolean", String(defaultValue), help, parseBoolean);
}

/**
 * Declares an integer that must be at least `min`. A 64-bit value that a number cannot hold, which is
 * usually meant as no limit, is reduced to the largest one that it can.
 */
export function number<Name extends string>(
  name: Name,
  defaultValue: number,
  help: string,
  min = 0,
) {
  return defineFlag(name, "number", String(defaultValue), help, (value) => {
    const isWhole = /^([+-]?\d+(_\d+)*|0x[\da-f]+|0o[0-7]+|0b[01]+)$/i.test(value);
    const parsed = isWhole ? Number(value.replaceAll("_", "")) : Number.NaN;
    if (!(parsed >= min && parsed <= 2 ** 64)) {
      throw new FlagValueError(`it must be a whole number, ${min} or more`);
    }
    return Math.min(parsed, Number.MAX_SAFE_INTEGER);
  });
}

/** Declares a duration. Its text is in Go's format, and its setting is in milliseconds. */
export function duration<Name extends string>(name: Name, defaultMs: number, help: string) {
  return defineFlag(name, "duration", formatDuration(defaultMs), help, (value) => {
    const parsed = parseDuration(value);
    if (parsed === undefined) {
      throw new FlagValueError('it must be a duration with a unit, for example "300ms" or "1h30m"');
    }
    return parsed;
  });
}

/** Declares a comma-separated list of URLs. */
export function urls<Name extends string>(name: Name, defaultText: string, help: string) {
  return defineFlag(name, "urls", defaultText, help, (value) => readUrls(value, parseListenUrls));
}

/**
 * Declares a list of URLs that others connect to. Unlike a listen URL, each one must have a host.
 */
export function advertisedUrls<Name extends string>(name: Name, defaultText: string, help: string) {
  return converted(urls(name, defaultText, help), (parsed): readonly string[] => {
    const hostless = parsed.find(({ target }) => target.kind === "tcp" && target.host === "");
    if (hostless !== undefined) {
      throw new ConfigError(
        `--${name} must be "host:port" (unexpected empty host (${hostless.url}))`,
      );
    }
    return parsed.map(({ url }) => url);
  });
}

/**
 * Declares a list of addresses for the native protocol: "host:port" or tcp:// without TLS, and
 * tls:// with it.
 */
export function nativeUrls<Name extends string>(name: Name, help: string) {
  return defineFlag(name, "urls", "", help, (value) => readUrls(value, parseNativeUrls));
}

/** Declares a comma-separated list of strings. Duplicates are dropped. */
export function list<Name extends string>(name: Name, defaultText: string, help: string) {
  return defineFlag(name, "list", defaultText, help, parseList);
}

/**
 * Declares a flag that takes one of `choices`, in upper or lower case. The first choice is the
 * default.
 */
export function choice<Name extends string, const Choice extends string>(
  name: Name,
  choices: readonly [Choice, ...Choice[]],
  help: string,
) {
  return defineFlag(name, "choice", choices[0], help, (value) => {
    const found = choices.find((one) => one.toLowerCase() === value.toLowerCase());
    if (found === undefined) {
      // The message starts with the words that etcd uses.
      const problem = `invalid value ${JSON.stringify(value)}`;
      throw new FlagValueError(`${problem}: it must be one of ${choices.join(", ")}`);
    }
    return found;
  });
}

/** Returns a flag whose setting is `convert(value)`, for example the value in another unit. */
export function converted<Value, Name extends string, Setting>(
  flag: Flag<Value, Name>,
  convert: (value: Value) => Setting,
): Flag<Setting, Name> {
  return { ...flag, read: (value) => convert(flag.read(value)) };
}

/**
 * Returns a flag for which 0 stands for `fallback`, as it does for many of etcd's flags. The help
 * text says so.
 */
export function zeroMeans<Name extends string>(
  fallback: number,
  flag: Flag<number, Name>,
): Flag<number, Name> {
  const format = flag.kind === "duration" ? formatDuration : String;
  const help = `${flag.help} ${format(0)} means ${format(fallback)}.`;
  return converted({ ...flag, help }, (value) => value || fallback);
}

/** Declares a flag with a parser of its own. */
export function defineFlag<Name extends string, Value>(
  name: Name,
  kind: FlagKind,
  defaultText: string,
  help: string,
  parse: (text: string) => Value,
): Flag<Value, Name> {
  return { name, kind, defaultText, help, parse, read: parse };
}

export function parseList(value: string): readonly string[] {
  return value === "" ? [] : [...new Set(value.split(",").map((one) => one.trim()))];
}

/** Accepts the same spellings as Go's strconv.ParseBool. */
function parseBoolean(value: string): boolean {
  if (/^(1|t|T|true|TRUE|True)$/.test(value)) return true;
  if (/^(0|f|F|false|FALSE|False)$/.test(value)) return false;
  throw new FlagValueError("it must be true or false");
}

function readUrls(value: string, parse: typeof parseListenUrls): readonly ListenUrl[] {
  const parsed = value === "" ? [] : parse(value);
  if (typeof parsed === "string") throw new FlagValueError(parsed);
  return parsed;
}
