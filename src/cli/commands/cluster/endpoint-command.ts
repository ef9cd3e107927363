// Defines `portal endpoint health`, `status`, `hashkv` and `scrub`.

import type { Command } from "commander";
import { OperationError } from "../../../base/operation-error.ts";
import { Status, type StatusError } from "../../../base/status.ts";
import type { Client } from "../../../client/client.ts";
import type { Alarm } from "../../../client/maintenance.ts";
import { healthRead } from "../../../operations/check/cluster-report.ts";
import { isRepairing } from "../../../wire/repair-report.ts";
import {
  type Cli,
  type CommandRun,
  chosenEndpoints,
  clientCommand,
  commandGroup,
} from "../../context/command-run.ts";
import {
  type EndpointHealth,
  endpointHashView,
  endpointHealthView,
  endpointScrubView,
  endpointStatusView,
} from "../../output/status-views.ts";
import type { View } from "../../output/view.ts";
import { integerOption } from "../../text/parse-number.ts";
import { fetchRepairReport } from "./fetch-repair-report.ts";

interface EndpointFlags {
  readonly cluster?: boolean;
}

const clusterOption = ["--cluster", "query all members of the cluster"] as const;

export function endpointCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "endpoint",
    summary: "Show the health, status or hash of endpoints, or scrub them",
    examples: ["portal endpoint health", "portal endpoint status --cluster -w table"],
  }).option(...clusterOption);
  clientCommand(cli, group, {
    usage: "health",
    summary: "Check that each endpoint serves reads and has no alarms",
    examples: ["portal endpoint health --endpoints=10.0.0.1:2379,10.0.0.2:2379"],
    action: (run, _, flags: EndpointFlags) => health(run, { ...group.opts(), ...flags }),
  }).option(...clusterOption);
  clientCommand(cli, group, {
    usage: "status",
    summary: "Show each endpoint's version, database size, leader and Raft index",
    examples: ["portal endpoint status -w table"],
    action: (run, _, flags: EndpointFlags) => status(run, { ...group.opts(), ...flags }),
  }).option(...clusterOption);
  clientCommand(cli, group, {
    usage: "hashkv",
    summary: "Show a hash of each endpoint's key history, which should match across members",
    examples: ["portal endpoint hashkv --cluster", "portal endpoint hashkv --rev 1000"],
    action: (run, _, flags: EndpointFlags) => hashKv(run, { ...group.opts(), ...flags }),
  })
    .option(...clusterOption)
    .option(
      "--rev <number>",
      "hash the history up to this revision (default: the latest)",
      integerOption("rev"),
    );
  clientCommand(cli, group, {
    usage: "scrub",
    summary: "Verify each endpoint's files on the disk now",
    details:
      "Reads the database and the log at full speed, one endpoint at a time, and waits for the result. A cluster member repairs any damage that it finds. Exits with status 1 if an endpoint is damaged or cannot be scrubbed. Requires the root role.",
    examples: ["portal endpoint scrub", "portal endpoint scrub --cluster -w json"],
    action: (run, _, flags: EndpointFlags) => scrub(run, { ...group.opts(), ...flags }),
  }).option(...clusterOption);
  return group;
}

async function health(run: CommandRun, flags: EndpointFlags): Promise<void> {
  const endpoints = await chosenEndpoints(run, flags);
  const list = await Promise.all(endpoints.map((endpoint) => checkHealth(run, endpoint)));
  await run.print(endpointHealthView(list));
  const unhealthy = list.filter((entry) => !entry.healthy);
  if (unhealthy.length === 0) return;
  if (run.globals.writeOut === "simple") {
    const { red } = run.cli.colors(run.cli.io.stderr);
    for (const { endpoint, error } of unhealthy) {
      run.cli.note(`${endpoint} is ${red("unhealthy")}: failed to commit proposal: ${error}`);
    }
  }
  throw new OperationError("unhealthy cluster");
}

async function checkHealth(run: CommandRun, endpoint: string): Promise<EndpointHealth> {
  const startedMs = performance.now();
  let tookMs = 0;
  let error = "";
  try {
    await run.withClient(
      async (client) => {
        await healthRead(client, run.callOptions);
        tookMs = performance.now() - startedMs;
        error = alarmProblem((await client.maintenance.alarms(run.callOptions)).alarms);
      },
      [endpoint],
    );
  } catch (failure) {
    tookMs ||= performance.now() - startedMs;
    error = (failure as Error).message;
  }
  return { endpoint, healthy: error === "", tookMs, error };
}

function alarmProblem(alarms: readonly Alarm[]): string {
  if (alarms.length === 0) return "";
  return `Active Alarm(s): ${alarms.map(({ alarm }) => `${alarm.toUpperCase()} `).join("")}`;
}

function status(run: CommandRun, flags: EndpointFlags): Promise<void> {
  return queryEach(run, flags, "status", endpointStatusView, async (client, endpoint) => ({
    endpoint,
    status: await client.maintenance.status(run.callOptions),
  }));
}

function hashKv(run: CommandRun, flags: EndpointFlags & { readonly rev?: number }): Promise<void> {
  return queryEach(run, flags, "hash", endpointHashView, async (client, endpoint) => ({
    endpoint,
    hash: await client.maintenance.hashKv(flags.rev ?? 0, run.callOptions),
  }));
}

async function scrub(run: CommandRun, flags: EndpointFlags): Promise<void> {
  let isDamaged = false;
  await queryEach(run, flags, "scrub result", endpointScrubView, async (client, endpoint) => {
    const result = await client.maintenance
      .scrub(run.longCallOptions)
      .catch(async (error: StatusError) => {
        if (error.code === Status.UNIMPLEMENTED)
          throw new OperationError("etcd and earlier releases of Portal cannot scrub");
        // A member that is already repairing itself refuses the call.
        const report = await fetchRepairReport(run, endpoint);
        if (!report || !isRepairing(report)) throw error;
        return { files: 0, bytes: 0, findings: report.damages.map(({ finding }) => finding) };
      });
    isDamaged ||= result.findings.length > 0;
    return { endpoint, ...result };
  });
  if (isDamaged)
    throw new OperationError(
      "the scrub found damage",
      "`portal cluster health` shows the state of the repair",
    );
}

/** Queries the endpoints one at a time and prints the failures and results. Throws if any failed. */
async function queryEach<Result>(
  run: CommandRun,
  flags: EndpointFlags,
  what: string,
  view: (results: readonly Result[]) => View,
  query: (client: Client, endpoint: string) => Promise<Result>,
): Promise<void> {
  const results: Result[] = [];
  let failures = 0;
  for (const endpoint of await chosenEndpoints(run, flags)) {
    try {
      results.push(await run.withClient((client) => query(client, endpoint), [endpoint]));
    } catch (error) {
      failures += 1;
      const hint =
        error instanceof OperationError && error.hint ? `: ${run.cli.spell(error.hint)}` : "";
      const reason = `${(error as Error).message}${hint}`;
      run.cli.note(`Failed to get the ${what} of endpoint ${endpoint} (${reason})`);
    }
  }
  await run.print(view(results));
  if (failures > 0) throw new OperationError("");
}
