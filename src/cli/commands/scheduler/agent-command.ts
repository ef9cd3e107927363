// Defines `portal agent`, which runs workers on this machine until it receives a signal.

import { hostname } from "node:os";
import { type Command, Option } from "commander";
import { createLogger, type Logger } from "../../../base/log/logger.ts";
import { OperationError, UsageError } from "../../../base/operation-error.ts";
import { StatusError } from "../../../base/status.ts";
import { formatAddress, isWildcardHost } from "../../../base/text/address.ts";
import type { Client } from "../../../client/client.ts";
import { releaseMemoryWhenIdle } from "../../../io/runtime/idle-memory.ts";
import { SystemdNotifier } from "../../../io/runtime/systemd-notifier.ts";
import { preciseWallClock } from "../../../io/time/clock.ts";
import { suspendAwareClock } from "../../../io/time/suspend-aware-clock.ts";
import type { Agent } from "../../../scheduler/agent/agent.ts";
import type { FrontDoorFlags } from "../../../scheduler/agent/front-door/front-door-options.ts";
import type { PortRange } from "../../../scheduler/agent/instance/port-allocator.ts";
import { type Cli, type CommandRun, clientCommand } from "../../context/command-run.ts";
import { withServiceClient } from "../../context/service-client.ts";
import { portalVersion } from "../../context/versions.ts";
import { aborted, onInterrupt } from "../../terminal/interrupt.ts";
import { parseDurationMs, sizeOption } from "../../text/parse-number.ts";
import { frontDoorFlags } from "../../worker/front-door-flags.ts";

interface AgentFlags extends FrontDoorFlags {
  readonly name?: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly dataDir: string;
  readonly leaseTtl: number;
  /** If undefined, Ctrl-C and a shutdown stop the workers, and another SIGTERM leaves them running. */
  readonly stopWorkers?: boolean;
  readonly stopLeftovers?: boolean;
  readonly appsUnit?: string;
  readonly reserveCpu: number;
  readonly reserveMemory: number;
  readonly workersAs?: string;
  readonly isolateApps?: boolean;
  readonly advertiseHost?: string;
  readonly portRange?: PortRange;
  readonly plan: boolean;
  readonly logFormat: "short" | "json";
}

const leaseTtlRange = { minMs: 3_000, maxMs: 3_600_000 } as const;
/** The workers' grace periods may exceed the timeout of the unit. systemd gives a shutdown this long. */
const maxStopMs = 1_800_000;

export function agentCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "agent",
    summary: "Run an agent, which runs workers on this machine",
    details: [
      "Registers this machine, starts and stops the workers that the scheduler places on it, and reports their status.",
      "Ctrl-C stops the workers, as does a shutdown under systemd. After SIGTERM or a crash, they keep running for --lease-ttl. If you restart the agent within",
      "that time with the same --data-dir, it adopts them. Otherwise they stop and are rescheduled on other agents. Web processes keep serving for five minutes.",
    ].join(" "),
    examples: [
      "portal agent",
      "portal agent --name node-1 --labels zone=a,disk=ssd --data-dir /var/lib/portal-agent",
      "portal agent --endpoints 10.0.0.1:2379,10.0.0.2:2379 --reserve-cpu 0.5 --reserve-memory 512MiB",
    ],
    action: runAgent,
  });
  for (const option of options()) command.addOption(option);
  return command;
}

function options(): Option[] {
  return [
    new Option("--name <name>", "name of this agent (default: the host name)"),
    new Option("--labels <list>", "labels that workers can select, as name=value,...")
      .argParser(parseLabels)
      .default({}, "none"),
    new Option(
      "--data-dir <dir>",
      "directory for the agent's identity and its workers' logs",
    ).default("./portal-agent"),
    new Option(
      "--lease-ttl <duration>",
      "how long the agent can be unreachable before its workers are rescheduled",
    )
      .argParser(parseLeaseTtl)
      .default(20_000, "20s"),
    new Option("--stop-workers", "stop the workers on SIGTERM as well as on Ctrl-C"),
    new Option("--no-stop-workers", "leave the workers running, even after Ctrl-C"),
    new Option(
      "--stop-leftovers",
      "stop the workers that an earlier agent has left running, and exit",
    ),
    new Option("--apps-unit <unit>", "running systemd unit with Delegate= that holds the workers"),
    new Option("--reserve-cpu <cores>", "CPU cores to withhold from workers")
      .argParser(parseCores)
      .default(0),
    new Option("--reserve-memory <size>", "memory to withhold from workers, e.g. 512MiB")
      .argParser(sizeOption("reserve-memory"))
      .default(0),
    new Option("--workers-as <user>", "run all workers as this user, overriding their own setting"),
    new Option(
      "--isolate-apps",
      "run each app as its own user, without the agent's environment",
    ).conflicts("workersAs"),
    new Option(
      "--advertise-host <host>",
      "host at which other machines reach this agent's instances (default: the local address that reaches the cluster)",
    ).argParser(parseHost),
    new Option(
      "--port-range <first-last>",
      "ports to assign to instances (default: 14000-19999)",
    ).argParser(parsePortRange),
    ...frontDoorFlags().map((option) => option.helpGroup("Domain and HTTPS options:")),
    new Option("--no-plan", "do not run the planner; leave that to other agents and Transfers"),
    new Option("--log-format <format>", "format of the agent's log")
      .choices(["short", "json"])
      .default("short"),
  ];
}

async function runAgent(run: CommandRun, args: string[], flags: AgentFlags): Promise<void> {
  if (args.length > 0) throw new UsageError(`agent takes no arguments: ${args.join(" ")}`);
  if (flags.stopLeftovers) {
    const { stopLeftovers } = await import("../../../scheduler/agent/stop-leftovers.ts");
    if (await stopLeftovers(flags.dataDir).catch(explainStart)) return;
    throw new OperationError(
      `Cannot stop the workers of ${flags.dataDir}: a process has survived SIGKILL`,
      "run this command as the agent's user or as root, and check for a disk or mount that hangs",
    );
  }
  const log = createLogger(
    {
      level: run.globals.debug ? "debug" : "info",
      format: flags.logFormat,
      write: (line) => run.cli.io.stdout.write(line),
      now: preciseWallClock(),
    },
    "scheduler/agent",
  );
  await run.cli.io.treatOutputAsLog?.(log);
  const { nameSchema } = await import("../../../scheduler/shared/model/names.ts");
  const name = flags.name ?? hostname();
  if (!nameSchema.safeParse(name).success) {
    const rule =
      "use 1 to 63 letters, digits, '.', '-' and '_', with a letter or digit at both ends";
    throw new UsageError(`"${name}" is not a valid agent name`, `--name: ${rule}`);
  }
  (await import("../../../io/process/spawn-checks.ts")).requireSupervision();
  using interruption = onInterrupt();
  const notices = new SystemdNotifier(run.cli.io.env, log);
  const clock = suspendAwareClock();
  const serve = async (client: Client): Promise<void> => {
    const [{ ClientStore }, { openAgent }, { accessOf }, { isShuttingDown }] = await Promise.all([
      import("../../../scheduler/shared/store/client-store.ts"),
      import("../../../scheduler/agent/open-agent.ts"),
      import("../../worker/agent-access.ts"),
      import("../../../io/process/apps-unit.ts"),
    ]);
    await checkUser(flags, log).catch(explainStart);
    const endpoints = run.globals.endpoints.join(",");
    log.info(`${name}: connecting to the cluster at ${endpoints}`);
    const agent = await openAgent(
      {
        name,
        endpoints,
        currentEndpoints: () => client.endpoints.join(","),
        version: portalVersion,
        labels: flags.labels,
        dataFolder: flags.dataDir,
        leaseTtlMs: flags.leaseTtl,
        environment: run.cli.io.env,
        plans: flags.plan,
        workersAs: flags.workersAs,
        isolatesApps: flags.isolateApps,
        advertiseHost: flags.advertiseHost,
        frontDoor: flags,
        portRange: flags.portRange,
        appsUnit: flags.appsUnit,
        ...(await accessOf(run.globals)),
        reserveCpu: flags.reserveCpu,
        reserveMemoryBytes: flags.reserveMemory,
      },
      { store: new ClientStore(client), log, clock },
    ).catch(explainStart);
    notices.ready();
    using _releasing = releaseMemoryWhenIdle("scheduler");
    await Promise.race([aborted(interruption.signal), agent.ended]).catch(explainStart);
    await notices.stopping();
    const stopsWorkers =
      flags.stopWorkers ??
      (interruption.signal.reason === "SIGINT" || (await isShuttingDown(run.cli.io.env)));
    if (stopsWorkers) await notices.extendTimeout(maxStopMs);
    await shutDown(agent, stopsWorkers, log);
  };
  await withServiceClient(run, "portal-agent", { clock, log }, serve);
}

async function checkUser({ workersAs, isolateApps }: AgentFlags, log: Logger): Promise<void> {
  if (isolateApps) {
    if (process.getuid?.() === 0) return;
    throw new UsageError(
      "--isolate-apps creates users, which requires root on Linux",
      "run the agent as root, or omit the flag",
    );
  }
  if (workersAs !== undefined) {
    const { findUser } = await import("../../../io/process/run-as.ts");
    await findUser(workersAs);
  } else if (process.getuid?.() === 0) {
    log.warn(
      "the agent runs as root, and so will workers that set no user; pass --isolate-apps or --workers-as to run them as other users",
    );
  }
}

async function shutDown(agent: Agent, stopsWorkers: boolean, log: Logger): Promise<void> {
  const count = agent.workerCount;
  const workers = count === 1 ? "1 worker" : `${count} workers`;
  if (stopsWorkers && count > 0) log.info(`stopping ${workers}; signal again to exit immediately`);
  await agent.end(stopsWorkers ? "stop-workers" : "leave-workers");
  if (stopsWorkers || count === 0) return log.info("stopped");
  const seconds = Math.floor(agent.safeForMs / 1_000);
  log.info(`stopped; ${workers} left running: restart the agent within ${seconds} s to keep them`);
}

/**
 * Rethrows an expected failure, such as a system error or a name that another agent holds, as an
 * OperationError.
 */
function explainStart(error: unknown): never {
  const isExpected =
    error instanceof Error && ["NameTakenError", "StatusError"].includes(error.name);
  const isSystemError = typeof (error as NodeJS.ErrnoException).code === "string";
  if (!isExpected && !(isSystemError && !(error instanceof StatusError))) throw error;
  throw new OperationError((error as Error).message);
}

function parseLabels(text: string): Readonly<Record<string, string>> {
  const labels: Record<string, string> = {};
  for (const pair of text.split(",").filter((part) => part.trim() !== "")) {
    const match = /^\s*([^=\s]{1,63})=(.{0,255}?)\s*$/.exec(pair);
    if (match === null) {
      throw new UsageError(
        `--labels: "${pair}" is not name=value`,
        "e.g. --labels zone=a,disk=ssd",
      );
    }
    labels[match[1] as string] = match[2] as string;
  }
  return labels;
}

function parseLeaseTtl(text: string): number {
  const ms = parseDurationMs(text);
  if (ms !== undefined && ms >= leaseTtlRange.minMs && ms <= leaseTtlRange.maxMs) return ms;
  throw new UsageError(
    `--lease-ttl: "${text}" is not between 3s and 1h`,
    "use a value such as 20s or 1m",
  );
}

function parseHost(text: string): string {
  const host = text.replace(/^\[(.*)\]$/, "$1");
  if (
    !isWildcardHost(host) &&
    URL.canParse(`http://${formatAddress(host, 1)}`) &&
    /^[\w.:-]+$/.test(host)
  ) {
    return host;
  }
  throw new UsageError(
    `--advertise-host: "${text}" is not a host that other machines can connect to`,
    "use a name or an IP address without a port, e.g. 10.0.0.5",
  );
}

function parsePortRange(text: string): PortRange {
  const [, first = 0, last = 0] = /^(\d{1,5})-(\d{1,5})$/.exec(text)?.map(Number) ?? [];
  // The range must hold an even port and the odd one after it.
  if (first >= 1 && last <= 65_535 && first + (first % 2) < last) return { first, last };
  throw new UsageError(
    `--port-range: "${text}" is not a usable range of ports`,
    "e.g. 14000-19999",
  );
}

function parseCores(text: string): number {
  const cores = Number(text);
  if (text.trim() !== "" && cores >= 0 && cores <= 4096) return cores;
  throw new UsageError(`--reserve-cpu: "${text}" is not a number of cores`, "e.g. 0.5");
}
