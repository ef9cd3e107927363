// Runs `portal transfer`: the HTTP server, a candidate for the planner and, optionally, this
// machine's agent. If the agent fails, the other components keep running.

import { hostname } from "node:os";
import { errorText } from "../../base/error-text.ts";
import { createLogger, type Logger } from "../../base/log/logger.ts";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { parseAddress } from "../../base/text/address.ts";
import type { Client } from "../../client/client.ts";
import { serveHealthSocket } from "../../io/net/health-socket.ts";
import { releaseMemoryWhenIdle } from "../../io/runtime/idle-memory.ts";
import { SystemdNotifier } from "../../io/runtime/systemd-notifier.ts";
import { type Clock, preciseWallClock } from "../../io/time/clock.ts";
import { suspendAwareClock } from "../../io/time/suspend-aware-clock.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import type { StoreDependencies } from "../../scheduler/shared/store/store.ts";
import type { CommandRun } from "../context/command-run.ts";
import { withServiceClient } from "../context/service-client.ts";
import { loadTlsFiles } from "../context/tls-files.ts";
import { portalVersion } from "../context/versions.ts";
import { aborted, onInterrupt } from "../terminal/interrupt.ts";
import { accessOf } from "../worker/agent-access.ts";
import { openTransferServer, type RunningTransfer } from "./transfer-server.ts";

export interface TransferFlags {
  readonly listen: string;
  readonly deployListen?: string;
  readonly deployAddress?: string;
  readonly hostName?: readonly string[];
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsClientCa?: string;
  readonly dashboard: boolean;
  readonly plan: boolean;
  readonly http: boolean;
  readonly agentDir?: string;
  readonly quiet?: boolean;
}

interface Component {
  stop(): Promise<void>;
}

const leaseTtlMs = 20_000;

export async function runTransfer(
  run: CommandRun,
  words: readonly string[],
  flags: TransferFlags,
): Promise<void> {
  if (words.length > 0) throw new UsageError(`transfer takes no arguments: ${words.join(" ")}`);
  const { host, port } = parseListen("--listen", flags.listen);
  const tls = await loadTls(flags);
  const log = createLogger(
    {
      level: run.globals.debug ? "debug" : flags.quiet ? "warn" : "info",
      format: "short",
      write: (line) => run.cli.io.stdout.write(line),
      now: preciseWallClock(),
    },
    "scheduler/transfer",
  );
  await run.cli.io.treatOutputAsLog?.(log);
  using interruption = onInterrupt();
  const notices = new SystemdNotifier(run.cli.io.env, log);
  const clock = suspendAwareClock();
  const serve = async (client: Client): Promise<void> => {
    const components: Component[] = [];
    await using _deployPort = await openDeployPort(flags, {
      store: new ClientStore(client),
      clock,
      log,
    });
    if (flags.http) {
      const { dashboard: hasDashboard, hostName: hosts = [] } = flags;
      // A local path to the CLI is useless to users on other machines.
      const tool = isLoopback(host) ? run.cli.name : undefined;
      const options = { host, port, tls, hosts, hasDashboard, tool };
      const server = await openTransferServer(options, { client, log }).catch(
        explainListen("--listen", flags.listen),
      );
      announce(server, host, hasDashboard, log);
      components.push({ stop: () => server.close() });
    }
    if (flags.plan) components.unshift(await startPlanning(run, { client, log }, port));
    if (flags.agentDir !== undefined) {
      const agent = await startAgent(run, { client, clock, log }, flags.agentDir);
      if (agent) components.unshift(agent);
    }
    using _health = serveHealthSocket(run.cli.io.env, async () => [], log);
    notices.ready();
    using _releasing = releaseMemoryWhenIdle("scheduler");
    await aborted(interruption.signal);
    await notices.stopping();
    // The agent comes first, so that its workers stop while the other components are still
    // available.
    for (const part of components) await part.stop();
    log.info("ended");
  };
  await withServiceClient(run, "portal-transfer", { clock, log }, serve);
}

async function openDeployPort(
  { deployListen, deployAddress: advertise }: TransferFlags,
  dependencies: StoreDependencies,
): Promise<AsyncDisposable | undefined> {
  if (deployListen === undefined) {
    if (advertise) throw new UsageError("--deploy-address needs --deploy-listen");
    return undefined;
  }
  const { openDeployServer } = await import("./deploy-server.ts");
  const options = { ...parseListen("--deploy-listen", deployListen), advertise };
  const { url, close } = await openDeployServer(options, dependencies).catch(
    explainListen("--deploy-listen", deployListen),
  );
  dependencies.log.info(`accepting deploy tokens at ${url}`);
  return { [Symbol.asyncDispose]: close };
}

function announce(
  { url }: RunningTransfer,
  host: string,
  hasDashboard: boolean,
  log: Logger,
): void {
  log.info(
    `serving the ${hasDashboard ? "dashboard and " : ""}REST API at ${url}; see /openapi.json`,
  );
  if (isLoopback(host)) return;
  log.warn(
    "this address is reachable from other machines: unless authentication is enabled, any client can run programs here",
  );
}

function isLoopback(host: string): boolean {
  return /^(127\.|localhost$|::1$)/.test(host);
}

async function startPlanning(
  run: CommandRun,
  { client, log }: { readonly client: Client; readonly log: Logger },
  port: number,
): Promise<Component> {
  const { user } = await accessOf(run.globals);
  const name = `transfer ${hostname()}:${port}${user && ` as ${user}`}`;
  const { PlannerLoop } = await import("../../scheduler/planner/planner-loop.ts");
  const plannerLoop = new PlannerLoop({ name }, { store: new ClientStore(client), log });
  plannerLoop.start();
  return plannerLoop;
}

async function startAgent(
  run: CommandRun,
  { client, clock, log }: { client: Client; clock: Clock; log: Logger },
  dataFolder: string,
): Promise<Component | undefined> {
  const name = hostname();
  const { endpoints } = run.globals;
  try {
    const { openAgent } = await import("../../scheduler/agent/open-agent.ts");
    const agent = await openAgent(
      {
        name,
        dataFolder,
        leaseTtlMs,
        endpoints: endpoints.join(","),
        version: portalVersion,
        labels: {},
        environment: run.cli.io.env,
        reserveCpu: 0,
        reserveMemoryBytes: 0,
        ...(await accessOf(run.globals)),
        // This process already runs its own planner candidate.
        plans: false,
      },
      { store: new ClientStore(client), log: log.named("scheduler/agent"), clock },
    );
    agent.ended.catch((error: unknown) => log.error(`the agent has stopped: ${errorText(error)}`));
    return { stop: () => agent.end("stop-workers").catch(() => undefined) };
  } catch (error) {
    log.error(`cannot start the agent, so this machine runs no workers: ${errorText(error)}`);
    return undefined;
  }
}

function parseListen(flag: string, text: string): { readonly host: string; readonly port: number } {
  const address = parseAddress(text);
  if (typeof address !== "string") return { host: address.host || "::", port: address.port };
  throw new UsageError(`${flag}: "${text}" is not host:port`, "e.g. 127.0.0.1:2377");
}

async function loadTls({ tlsCert, tlsKey, tlsClientCa }: TransferFlags) {
  if (!tlsCert && !tlsKey && !tlsClientCa) return undefined;
  if (!tlsCert || !tlsKey)
    throw new UsageError("--tls-cert and --tls-key must be given together", "set both flags");
  const files = { caFile: tlsClientCa, certFile: tlsCert, keyFile: tlsKey };
  return loadTlsFiles(files, ["--tls-client-ca", "--tls-cert", "--tls-key"]);
}

function explainListen(flag: string, listen: string) {
  return (error: NodeJS.ErrnoException): never => {
    if (error.code !== "EADDRINUSE" && error.code !== "EADDRNOTAVAIL" && error.code !== "EACCES") {
      throw error;
    }
    const reason =
      error.code === "EADDRINUSE"
        ? "is already in use, perhaps by another Transfer"
        : "is not available for listening";
    throw new OperationError(
      `${listen} ${reason}`,
      `choose another address with ${flag}; port 0 selects a free port`,
    );
  };
}
