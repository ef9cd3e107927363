// The global flags, which every client command accepts at any position, and their environment
// variables. A flag overrides PORTAL_X, which overrides ETCDCTL_X.

import { type Command, Option } from "commander";
import { type OperationError, UsageError } from "../../base/operation-error.ts";
import { findStrayVariable } from "../../base/options/stray-address.ts";
import { type OutputFormat, outputFormats } from "../output/printer.ts";
import { CommandError, ExitCode } from "../terminal/exit-code.ts";
import { parseDurationMs } from "../text/parse-number.ts";

const defaultEndpoint = "127.0.0.1:2379";

export interface GlobalOptions {
  readonly endpoints: readonly string[];
  /**
   * Set if `endpoints` holds the default although the user has named another address. A command
   * fails with this error instead of connecting.
   */
  readonly endpointsError?: OperationError | undefined;
  /** Set if the user has named the cluster. */
  readonly endpointsSource?: "flag" | "variable" | undefined;
  /** Set if DNS SRV records take the place of `endpoints`. */
  readonly discovery?: SrvDiscovery | undefined;
  /** The name for which the servers' certificates must be valid, instead of their hosts. */
  readonly serverName?: string | undefined;
  readonly writeOut: OutputFormat;
  readonly hex: boolean;
  readonly debug: boolean;
  readonly dialTimeoutMs: number;
  readonly commandTimeoutMs: number;
  /**
   * True if a flag or variable set the timeout. Long-running commands have no timeout otherwise.
   */
  readonly hasCommandTimeout: boolean;
  readonly caFile: string | undefined;
  readonly certFile: string | undefined;
  readonly keyFile: string | undefined;
  readonly insecureSkipTlsVerify: boolean;
  /** True if endpoints without a scheme use TLS even though no certificate is given. */
  readonly requiresTls?: boolean;
  readonly user: string | undefined;
  readonly password: string | undefined;
  readonly token: string | undefined;
  /** Set if the endpoints, user and certificates come from flags other than the global ones. */
  readonly flagNames?: FlagNames;
}

export interface SrvDiscovery {
  readonly domain: string;
  readonly suffix: string;
  /** If false, only TLS endpoints with a certificate for `domain` are used. */
  readonly isInsecure: boolean;
}

/** The flag names to mention in error messages. */
export interface FlagNames {
  readonly endpoints: string;
  readonly user: string;
  readonly tls: readonly [ca: string, cert: string, key: string];
}

export const globalFlagNames: FlagNames = {
  endpoints: "--endpoints",
  user: "--user",
  tls: ["--cacert", "--cert", "--key"],
};

/**
 * A global flag. `default` only appears in the help, and `resolveGlobalOptions` applies the actual
 * default.
 */
interface GlobalFlag {
  readonly flags: string;
  readonly help: string;
  readonly default?: string;
}

const globalFlags: readonly GlobalFlag[] = [
  {
    flags: "--endpoints <list>",
    help: "comma-separated client addresses of the members",
    default: defaultEndpoint,
  },
  {
    flags: "-d, --discovery-srv <domain>",
    help: "domain whose DNS SRV records list the endpoints",
  },
  { flags: "--discovery-srv-name <name>", help: "suffix of the service name in the SRV query" },
  { flags: "--insecure-discovery", help: "accept any discovered endpoint", default: "true" },
  {
    flags: "--no-insecure-discovery",
    help: "accept only discovered TLS endpoints with a certificate for the domain",
  },
  {
    flags: "-w, --write-out <format>",
    help: "output format: simple, json, fields or table",
    default: "simple",
  },
  { flags: "--hex", help: "print keys and values as hexadecimal bytes" },
  {
    flags: "--dial-timeout <duration>",
    help: "timeout for connecting; a refused connection fails without this wait",
    default: "2s",
  },
  { flags: "--command-timeout <duration>", help: "timeout for each request", default: "5s" },
  { flags: "--cacert <file>", help: "CA certificates for verifying the servers" },
  { flags: "--cert <file>", help: "TLS client certificate" },
  { flags: "--key <file>", help: "private key of the TLS client certificate" },
  {
    flags: "--insecure-skip-tls-verify",
    help: "use TLS without verifying the server's certificate",
  },
  {
    flags: "--insecure-transport",
    help: "use TLS only for https endpoints or with a TLS flag",
    default: "true",
  },
  { flags: "--no-insecure-transport", help: "always use TLS" },
  { flags: "--user <name[:password]>", help: "user to authenticate as" },
  { flags: "--password <password>", help: "password, if --user does not include it" },
  {
    flags: "--auth-jwt-token <token>",
    help: "JWT to authenticate with, instead of --user and --password",
  },
  { flags: "--debug", help: "print debug messages to standard error" },
];

/**
 * Adds the global flags to `command`. Subcommands hide them, so that only the top-level help lists
 * them.
 */
export function addGlobalFlags(command: Command, options: { readonly hidden: boolean }): Command {
  for (const flag of globalFlags) {
    const text = flag.default ? `${flag.help} (default: ${flag.default})` : flag.help;
    const option = new Option(flag.flags, text).hideHelp(options.hidden);
    if (option.name() === "endpoints") {
      option.argParser((list: string, before: string[] = []) => [...before, ...list.split(",")]);
    }
    command.addOption(option);
  }
  return command;
}

/**
 * Resolves the global options from flags and the environment. `levels` holds the parsed options of
 * the program, the group and the command, and later levels take precedence.
 */
export function resolveGlobalOptions(
  levels: readonly Readonly<Record<string, unknown>>[],
  env: Readonly<Record<string, string | undefined>>,
): GlobalOptions {
  const parsed: Record<string, unknown> = Object.assign({}, ...levels);
  const text = (name: string): string | undefined => {
    const flag = parsed[camelCase(name)];
    if (typeof flag === "string") return flag;
    const variable = name.toUpperCase().replaceAll("-", "_");
    // An environment file with Windows line endings leaves a carriage return on each value.
    const read = (prefix: string) => nonEmpty(env[prefix + variable]?.replace(/\r$/, ""));
    return read("PORTAL_") ?? read("ETCDCTL_");
  };
  const flag = (name: string) => parsed[camelCase(name)] === true || isTrue(name, text(name));
  const isOn = (name: string) =>
    (parsed[camelCase(name)] as boolean | undefined) ?? isTrue(name, text(name) ?? "true");
  const list = (parsed.endpoints as string[] | undefined) ?? text("endpoints")?.split(",");
  const [user, password] = splitUser(text("user"), text("password"));
  const domain = nonEmpty(text("discovery-srv"));
  const discovery = domain && {
    domain,
    suffix: text("discovery-srv-name") ?? "",
    isInsecure: isOn("insecure-discovery"),
  };
  return {
    ...(discovery && { discovery }),
    endpoints: endpointList(list ?? [defaultEndpoint]),
    endpointsSource:
      parsed.endpoints || parsed.discoverySrv ? "flag" : list || domain ? "variable" : undefined,
    endpointsError: list ? undefined : refuseDefault(domain, env),
    writeOut: outputFormat(text("write-out") ?? "simple"),
    hex: flag("hex"),
    debug: flag("debug"),
    dialTimeoutMs: duration("dial-timeout", text("dial-timeout") ?? "2s"),
    commandTimeoutMs: duration("command-timeout", text("command-timeout") ?? "5s"),
    hasCommandTimeout: text("command-timeout") !== undefined,
    caFile: file("cacert", text("cacert")),
    certFile: file("cert", text("cert")),
    keyFile: file("key", text("key")),
    insecureSkipTlsVerify: flag("insecure-skip-tls-verify"),
    requiresTls: !isOn("insecure-transport"),
    user,
    password,
    token: nonEmpty(text("auth-jwt-token")),
  };
}

/** Returns an error if the user has named another address, so that the default must not apply. */
function refuseDefault(
  domain: string | undefined,
  env: Readonly<Record<string, string | undefined>>,
): OperationError | undefined {
  if (domain !== undefined) {
    const hint = "pass --insecure-discovery to accept endpoints without TLS, or use --endpoints";
    return new UsageError(`the SRV records of ${domain} list no TLS endpoint`, hint);
  }
  const stray = findStrayVariable(env, /^(PORTAL|ETCDCTL)_/i, defaultEndpoint);
  if (stray === undefined) return undefined;
  return new UsageError(
    `the variable ${stray} is not read, so the command would connect to ${defaultEndpoint}`,
    "set PORTAL_ENDPOINTS or pass --endpoints",
  );
}

function endpointList(list: readonly string[]): string[] {
  const endpoints = list.map((endpoint) => endpoint.trim()).filter((endpoint) => endpoint !== "");
  if (endpoints.length === 0) {
    throw new UsageError(
      "--endpoints is empty",
      "pass at least one endpoint, e.g. --endpoints=127.0.0.1:2379",
    );
  }
  return endpoints;
}

function outputFormat(text: string): OutputFormat {
  const found = outputFormats.find((format) => format === text);
  if (found) return found;
  throw new CommandError(
    ExitCode.badFeature,
    "unsupported output format",
    `"${text}" is not one of ${outputFormats.join(", ")}`,
  );
}

function duration(name: string, text: string): number {
  const durationMs = parseDurationMs(text);
  if (durationMs !== undefined) return durationMs;
  throw new UsageError(
    `--${name}: "${text}" is not a duration`,
    "use a value such as 500ms, 5s or 1m30s",
  );
}

function file(name: string, path: string | undefined): string | undefined {
  if (path === "") throw new UsageError(`empty string is passed to --${name} option`);
  return path;
}

/** Splits `name:password`, unless the password was passed separately. */
export function splitUser(
  user: string | undefined,
  password: string | undefined,
): [user: string | undefined, password: string | undefined] {
  if (user === undefined || password !== undefined) return [user, password];
  const colon = user.indexOf(":");
  return colon < 0 ? [user, undefined] : [user.slice(0, colon), user.slice(colon + 1)];
}

function isTrue(name: string, text: string | undefined): boolean {
  if (text === undefined || /^(0|f|false)$/i.test(text)) return false;
  if (/^(1|t|true)$/i.test(text)) return true;
  throw new UsageError(`--${name}: "${text}" is neither true nor false`);
}

function nonEmpty(text: string | undefined): string | undefined {
  return text === "" ? undefined : text;
}

function camelCase(name: string): string {
  return name.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
}

/**
 * Returns the command name, which is the first argument that is neither a global flag nor its
 * value.
 */
export function commandNameOf(argv: readonly string[]): string {
  for (let at = 0; at < argv.length; at += 1) {
    const word = argv[at] as string;
    const [name = "", value] = word.split("=");
    const flag = globalFlags.find(({ flags }) => flags.split(/,? /).includes(name));
    if (flag === undefined) return word;
    if (flag.flags.endsWith(">") && value === undefined) at += 1;
  }
  return "";
}
