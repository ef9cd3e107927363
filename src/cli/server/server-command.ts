// Runs `portal server` and the etcd replacement. It parses the settings, starts the member,
// announces readiness, and shuts down gracefully on a signal. The caller passes in the function
// that starts the member, so this module does not import the server.

import type { Logger } from "../../base/log/logger.ts";
import { escapeControls } from "../../base/text/escape-controls.ts";
import { serverVersion } from "../../base/versions.ts";
import type { DiskMonitor } from "../../io/disk/disk-monitor.ts";
import { serveHealthSocket } from "../../io/net/health-socket.ts";
import { paceCollections } from "../../io/runtime/collection-pacer.ts";
import { releaseMemoryWhenIdle } from "../../io/runtime/idle-memory.ts";
import { SystemdNotifier } from "../../io/runtime/systemd-notifier.ts";
import { systemClock } from "../../io/time/clock.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import { loggableArguments } from "../../store/config/flags/loggable-settings.ts";
import {
  type ParsedConfig,
  type Program,
  parseServerConfig,
  type ServerConfig,
} from "../../store/config/server-config.ts";
import { giveUpOnHungDisk } from "../../store/server/hung-stop.ts";
import { MemberRemovedError } from "../../store/server/member-removed-error.ts";
import type { RunningServer, StartOptions } from "../../store/server/start-server.ts";
import { spellCommands } from "../context/tool-name.ts";
import { type LogStreams, openServerLog } from "./server-log.ts";

export type StartServer = (
  config: ServerConfig,
  log: Logger,
  options: { readonly signal: AbortSignal } & Pick<StartOptions, "openRegistry" | "onDiskMonitor">,
) => Promise<RunningServer>;

/**
 * Delay before the server reports that it is waiting for a quorum. Members that start together are
 * ready sooner.
 */
const quorumNoticeDelayMs = 3000;

type Signal = "SIGINT" | "SIGTERM" | "SIGHUP";
type AnySignal = Signal | "SIGUSR2";

/** The parts of the process that the server command uses. Tests replace them. */
export interface ServerIo extends LogStreams {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly stdout: { write(text: string): unknown; readonly isTTY?: boolean };
  readonly stderr: { write(text: string): unknown; readonly isTTY?: boolean };
  /** The command that runs the CLI from the current directory, such as "portal" or "bin/portal". */
  readonly tool: string;
  onSignal(signal: AnySignal, listener: () => void): void;
  /** Milliseconds since the process started. */
  uptimeMs(): number;
  /** Notifies the parent process that the server is ready. */
  notifyReady?(status: { readonly clientUrls: readonly string[]; readonly dataDir: string }): void;
}

/** With `isDiskStalled`, a thread may be stuck in a system call, so a normal exit could hang. */
export type ServerExit =
  | { readonly exitCode: number; readonly isDiskStalled?: true }
  | { readonly signal: Signal };

/** Imports the client lazily, because only members that use discovery need it. */
const openRegistryLazily: NonNullable<StartOptions["openRegistry"]> = async (settings) => {
  const { openRegistry } = await import("./discovery-registry.ts");
  return openRegistry(settings);
};

/**
 * Runs the server until a signal arrives or the member fails. Failures are reported and become an
 * exit code. Only a bug causes a rejection.
 */
export async function runServer(
  program: Program,
  argv: readonly string[],
  start: StartServer,
  io: ServerIo,
): Promise<ServerExit> {
  const stopped = waitForSignal(io);
  let parsed: ParsedConfig | "help" | "version";
  let log: Logger;
  try {
    parsed = await parseServerConfig(program, argv, io.environment);
    if (typeof parsed === "string") return await printHelpOrVersion(parsed, program, io);
    log = await openServerLog(parsed.config.log, io);
  } catch (error) {
    return reportConfigError(error, program, io);
  }
  const { config, warnings, loggableSettings } = parsed;
  if (config.log.isStructured) {
    const lines = log.named("cli/server");
    lines.info("Running: ", { args: [program, ...loggableArguments(argv)] });
    lines.info("starting an etcd server", { "etcd-version": serverVersion, ...loggableSettings });
  }
  switchLevelOnSignal(log, io);
  for (const warning of warnings) log.named("config").warn(warning);
  let monitor: DiskMonitor | undefined;
  const onDiskMonitor = (one: DiskMonitor) => {
    monitor = one;
  };
  const watchedStart: StartServer = (config, log, options) =>
    start(config, log, { ...options, onDiskMonitor });
  const givenUp = stopped.then(() =>
    giveUpOnHungDisk(() => monitor, { clock: systemClock, log: log.named("cli/server") }),
  );
  const end = await Promise.race([
    serve({ config, log, io }, watchedStart, stopped),
    givenUp.then(() => ({ exitCode: 1 })),
  ]);
  return monitor?.hasStuckThread && "exitCode" in end ? { ...end, isDiskStalled: true } : end;
}

/** The settings and outputs of one run of the server. */
interface ServerRun {
  readonly config: ServerConfig;
  readonly log: Logger;
  readonly io: ServerIo;
}

async function serve(
  run: ServerRun,
  start: StartServer,
  stopped: Promise<Signal>,
): Promise<ServerExit> {
  const { config, log, io } = run;
  // Other runtimes cannot set V8's flags.
  using _pacing =
    "Bun" in globalThis || "Deno" in globalThis ? undefined : paceCollections(systemClock);
  let server: RunningServer;
  const starting = new AbortController();
  let signalDuringStart: Signal | undefined;
  void stopped.then((signal) => {
    signalDuringStart = signal;
    starting.abort();
  });
  const stopWaiting = reportSlowQuorum(run);
  try {
    server = await start(config, log, {
      signal: starting.signal,
      openRegistry: openRegistryLazily,
    });
  } catch (error) {
    if (signalDuringStart) return reportShutdown(signalDuringStart, run);
    if (error instanceof MemberRemovedError) return reportRemoval(error, run);
    return await reportFailure("failed to start", error, run);
  } finally {
    stopWaiting();
  }
  using _health = serveHealthSocket(io.environment, server.failedChecks, log.named("cli/server"));
  announce(server, run);
  const notices = new SystemdNotifier(io.environment, log.named("cli/server"));
  notices.ready();
  io.notifyReady?.({ clientUrls: server.clientUrls, dataDir: config.dataDir });
  const releasing = releaseMemoryWhenIdle("member");
  const outcome = await Promise.race([
    stopped,
    server.failure.catch((error: unknown) => ({ failure: error })),
  ]);
  releasing[Symbol.dispose]();
  if (typeof outcome !== "object") {
    const notified = notices.stopping();
    return stop(server, outcome, run).finally(() => notified);
  }
  if (outcome.failure instanceof MemberRemovedError) {
    await server.close().catch((error: unknown) => {
      log.named("cli/server").warn("failed to shut down cleanly", { error });
    });
    return reportRemoval(outcome.failure, run);
  }
  return await reportFailure("stopping after a fatal error", outcome.failure, run);
}

/**
 * Reports the other members if startup is slow, because a member is not ready until a quorum is
 * running. Returns a function that cancels the report.
 */
function reportSlowQuorum({ config, log, io }: ServerRun): () => void {
  const others = config.member.initialCluster.filter(
    (member) => member.name !== config.member.name,
  );
  if (others.length === 0) return () => undefined;
  const timer = setTimeout(() => {
    const addresses = others.map(({ name, peerUrls }) => `${name} at ${peerUrls.join(" or ")}`);
    if (config.log.isStructured) {
      log.named("cli/server").info("waiting for a quorum of the members", { others: addresses });
    } else {
      io.stdout.write(`waiting for a quorum: looking for ${addresses.join(", ")} ...\n`);
    }
  }, quorumNoticeDelayMs);
  return () => clearTimeout(timer);
}

/** Makes SIGUSR2 toggle the log between debug level and the configured level. */
function switchLevelOnSignal(log: Logger, io: ServerIo): void {
  const { threshold } = log;
  if (threshold === undefined) return;
  const configuredLevel = threshold.level;
  io.onSignal("SIGUSR2", () => {
    threshold.level = threshold.level === "debug" ? configuredLevel : "debug";
    log.named("cli/server").warn("changed the log level", { to: threshold.level });
  });
}

function waitForSignal(io: ServerIo): Promise<Signal> {
  return new Promise((resolve) => {
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
      io.onSignal(signal, () => resolve(signal));
    }
  });
}

async function printHelpOrVersion(
  request: "help" | "version",
  program: Program,
  io: ServerIo,
): Promise<ServerExit> {
  const { helpText, versionText } = await import("./server-help.ts");
  io.stdout.write(request === "help" ? spellCommands(helpText(program), io.tool) : versionText());
  return { exitCode: 0 };
}

/**
 * Reports invalid settings. The etcd replacement uses etcd's format, and `portal server` prints
 * plain text.
 */
async function reportConfigError(
  error: unknown,
  program: Program,
  io: ServerIo,
): Promise<ServerExit> {
  if (!(error instanceof ConfigError)) throw error;
  const { message, exitCode } = error;
  const hint = spellCommands(error.hint, io.tool);
  if (program === "etcd" && exitCode === 1) {
    const outputs = ["default"];
    const settings = { level: "info", format: "json", outputs, isStructured: true } as const;
    const fields = hint === "" ? { error: message } : { error: message, hint };
    const log = await openServerLog(settings, io);
    log.named("cli/server").error("failed to verify flags", fields);
    return { exitCode };
  }
  const name = program === "portal" ? "portal server: " : "";
  io.stderr.write(escapeControls(`${name}${message}${hint === "" ? "" : `\n${hint}`}\n`));
  if (program === "etcd") {
    const { usageText } = await import("./server-help.ts");
    io.stderr.write(usageText(program));
  } else if (!hint.includes("--help")) {
    io.stderr.write(`See \`${io.tool} server --help\`.\n`);
  }
  return { exitCode };
}

function announce(server: RunningServer, { config, log, io }: ServerRun): void {
  if (!config.log.isStructured) {
    void printBanner(server, config, io);
    return;
  }
  const serverLog = log.named("cli/server");
  serverLog.info("ready to serve client requests", { "start-ms": Math.round(io.uptimeMs()) });
  // @testcontainers/etcd waits for this status.
  serverLog.info("grpc service status changed", { service: "", status: "SERVING" });
  const traffic = config.listenClientHttpUrls.length > 0 ? "grpc" : "grpc+http";
  for (const url of server.clientUrls) {
    const isSecure = /^(https|unixs):/.test(url);
    const address = url.replace(/^\w+:\/\//, "");
    const message = isSecure
      ? "serving client traffic securely"
      : "serving client traffic insecurely; this is strongly discouraged!";
    serverLog.info(message, { traffic, address });
  }
  for (const address of server.nativeUrls) {
    serverLog.info("serving the native protocol", { address });
  }
}

async function printBanner(
  server: RunningServer,
  config: ServerConfig,
  io: ServerIo,
): Promise<void> {
  const startMs = io.uptimeMs();
  const { bannerText } = await import("./server-banner.ts");
  const colors = io.stdout.isTTY === true && !io.environment.NO_COLOR;
  const { clientUrls, nativeUrls } = server;
  const dashboardUrl = io.environment.PORTAL_DASHBOARD_URL;
  const banner = { config, clientUrls, nativeUrls, dashboardUrl, startMs, tool: io.tool, colors };
  io.stdout.write(bannerText(banner));
}

async function stop(server: RunningServer, signal: Signal, run: ServerRun): Promise<ServerExit> {
  run.log.named("cli/server").info("received signal; shutting down", { signal });
  try {
    await server.close();
  } catch (error) {
    return reportFailure("failed to shut down cleanly", error, run);
  }
  return reportShutdown(signal, run);
}

/**
 * Reports a clean shutdown. Like etcd, the etcd replacement then exits by the signal. `portal
 * server` exits with status 0.
 */
function reportShutdown(signal: Signal, { config, log, io }: ServerRun): ServerExit {
  const { dataDir } = config;
  const { name } = config.member;
  log.named("cli/server").info("closed the member", { name, "data-dir": dataDir });
  if (!config.log.isStructured) io.stdout.write("\nPortal has stopped; all data is on disk.\n");
  return config.program === "etcd" ? { signal } : { exitCode: 0 };
}

/**
 * Reports that the member was removed from the cluster. Removal is deliberate, so the exit status
 * is 0.
 */
function reportRemoval(
  { message }: MemberRemovedError,
  { config, log, io }: ServerRun,
): ServerExit {
  const { dataDir } = config;
  const { name } = config.member;
  const advice = "its data has been kept; to rejoin the cluster, first remove the data directory";
  if (config.log.isStructured) {
    log.named("cli/server").warn(message, { name, "data-dir": dataDir, advice });
  } else {
    io.stdout.write(`\n${message}\n${advice}: ${dataDir}\n`);
  }
  return { exitCode: 0 };
}

async function reportFailure(
  what: string,
  error: unknown,
  { config, log, io }: ServerRun,
): Promise<ServerExit> {
  const { explainServerFailure } = await import("./server-failure.ts");
  const { message, hint: advice, stack } = explainServerFailure(error, config.dataDir);
  const hint = spellCommands(advice, io.tool);
  if (config.log.isStructured) {
    const more = { ...(hint === "" ? {} : { hint }), ...(stack === undefined ? {} : { stack }) };
    log.named("cli/server").fatal(what, { error: message, ...more });
  } else {
    if (stack !== undefined) io.stderr.write(`${stack}\n`);
    io.stderr.write(escapeControls(`portal server: ${message}\n${hint === "" ? "" : `${hint}\n`}`));
  }
  return { exitCode: 1 };
}
