// The code that the `gateway` and `grpc-proxy` commands share: help, logging, error reporting and
// running until a signal arrives.

import type { Logger } from "../../base/log/logger.ts";
import { StatusError } from "../../base/status.ts";
import { parseAddress } from "../../base/text/address.ts";
import { escapeControls } from "../../base/text/escape-controls.ts";
import { lookUpSrv, type SrvRecord } from "../../io/dns/srv-lookup.ts";
import { SystemdNotifier } from "../../io/runtime/systemd-notifier.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import type { FlagTable, SettingsOf } from "../../store/config/flags/flag.ts";
import { spellCommands } from "../context/tool-name.ts";
import { formatServingHelp, type ServingHelp } from "../help/serving-help.ts";
import { type commonProxyFlags, parseProxyFlags } from "./proxy-flags.ts";
import type { ServerExit, ServerIo } from "./server-command.ts";
import { openServerLog } from "./server-log.ts";

export interface RunningProxy {
  close(): Promise<void>;
}

export interface ProxyCommand<Table extends FlagTable> extends ServingHelp {
  readonly name: string;
  readonly flags: Table;
  readonly isDebugging: (values: SettingsOf<Table>) => boolean;
  /** Starts the proxy. Rejects if it cannot start. */
  readonly start: (values: SettingsOf<Table>, log: Logger) => Promise<RunningProxy>;
}

/**
 * Runs a proxy until SIGINT or SIGTERM. Invalid flags and system errors are printed and give exit
 * code 1. Only a bug causes a rejection.
 */
export async function runProxyCommand<const Table extends FlagTable>(
  command: ProxyCommand<Table>,
  argv: readonly string[],
  io: ServerIo,
): Promise<ServerExit> {
  const signalReceived = new Promise<"SIGINT" | "SIGTERM">((resolve) => {
    for (const signal of ["SIGINT", "SIGTERM"] as const) io.onSignal(signal, () => resolve(signal));
  });
  let proxy: RunningProxy;
  let notices: SystemdNotifier;
  try {
    const values = parseProxyFlags(command.flags, argv);
    if (values === "help") {
      io.stdout.write(spellCommands(formatServingHelp(command), io.tool));
      return { exitCode: 0 };
    }
    const level = command.isDebugging(values) ? "debug" : "info";
    const settings = { level, format: "json", outputs: ["default"], isStructured: true } as const;
    const log = await openServerLog(settings, io);
    log.named(`cli/${command.name}`).info("Running: ", { args: [command.name, ...argv] });
    notices = new SystemdNotifier(io.environment, log);
    proxy = await command.start(values, log.named(`proxy/${command.name}`));
  } catch (error) {
    const isExpected =
      error instanceof ConfigError || error instanceof StatusError || isSystemError(error);
    if (!isExpected) throw error;
    const hint = error instanceof ConfigError && error.hint !== "" ? `\n${error.hint}` : "";
    io.stderr.write(escapeControls(`${error.message}${hint}\n`));
    return { exitCode: 1 };
  }
  notices.ready();
  const signal = await signalReceived;
  await Promise.all([notices.stopping(), proxy.close()]);
  return { signal };
}

/** Parses a flag's value as an address, such as "localhost:2379" or ":2379". */
export function parseAddressFlag(text: string, flag: string): { host: string; port: number } {
  const address = parseAddress(text);
  if (typeof address === "string") {
    throw new ConfigError(`failed to validate --${flag}: ${JSON.stringify(text)} is not host:port`);
  }
  return address;
}

/** Parses an address to listen on. An empty host means all interfaces. */
export function parseListenAddress(text: string, flag: string): { host: string; port: number } {
  const { host, port } = parseAddressFlag(text, flag);
  return { host: host === "" ? "::" : host, port };
}

/**
 * Looks up the members in the SRV records of --discovery-srv. Returns an empty list if that flag is
 * not set, or if no record is acceptable and --endpoints can be used instead.
 */
export async function discover(
  flags: SettingsOf<typeof commonProxyFlags>,
  log: Logger,
): Promise<readonly SrvRecord[]> {
  const domain = flags.srvDomain;
  if (domain === "") return [];
  const records = await lookUpSrv({ service: "etcd-client", domain, suffix: flags.srvName });
  const endpoints = records.map(({ host, port }) => `${host}:${port}`);
  log.info("discovered cluster from SRV", { "srv-server": domain, endpoints });
  if (flags.insecureDiscovery) return records;
  if (records.some(({ secure }) => !secure))
    log.warn("ignoring discovered endpoints without TLS. --insecure-discovery accepts them");
  const accepted = records.filter(({ secure }) => secure);
  if (accepted.length > 0 || flags.endpoints.length > 0) return accepted;
  throw new ConfigError(`the SRV records of ${domain} list no TLS endpoint`, {
    hint: "Pass --insecure-discovery to accept endpoints without TLS, or use --endpoints.",
  });
}

function isSystemError(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && typeof (error as NodeJS.ErrnoException).code === "string";
}
