// Defines `portal cluster status` and `health`.

import type { Command } from "commander";
import { OperationError } from "../../../base/operation-error.ts";
import { Status, type StatusError } from "../../../base/status.ts";
import type { Client } from "../../../client/client.ts";
import {
  type ClusterReport,
  gatherReport,
  healthRead,
  leaderOf,
  type QueryEndpoint,
} from "../../../operations/check/cluster-report.ts";
import {
  checkHealth,
  checkOutage,
  type HealthCheck,
  isRemedy,
} from "../../../operations/check/health-checks.ts";
import {
  type Cli,
  type CommandRun,
  clientCommand,
  commandGroup,
} from "../../context/command-run.ts";
import { clusterHealthView, clusterStatusView } from "../../output/cluster-views.ts";
import type { CertificateSurvey } from "./certificate-survey.ts";
import { fetchRepairReport, fetchReportAndRelease } from "./fetch-repair-report.ts";
import { topCommand } from "./top-command.ts";

export function clusterCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "cluster",
    summary: "Show the status, health and load of the whole cluster",
    examples: ["portal cluster status", "portal cluster health -w json"],
  });
  clientCommand(cli, group, {
    usage: "status",
    summary: "Show each member's role, lag, database size, round-trip time and release",
    details:
      "Discovers the members through any endpoint, then queries each one directly. LAG is the number of log entries that the member has not yet applied. RTT is the fastest of three calls from this machine. RELEASE, which appears on a terminal and in JSON, is the program that the member runs, while the version in the first line is that of etcd's API.",
    examples: ["portal cluster status --endpoints=10.0.0.1:2379", "portal cluster status -w table"],
    action: status,
  }).option("--releases", "show each member's release even if the output is not a terminal");
  clientCommand(cli, group, {
    usage: "health",
    summary: "Check the cluster's health and report any problems",
    details:
      "Checks the quorum, the leader, linearizable reads, alarms, lag, space, damage, the last scrub and the expiry of the members' and this command's certificates, but not those of other clients. Exits with status 1 if a check fails. Warnings do not affect the exit status.",
    examples: ["portal cluster health", "portal cluster health -w json"],
    action: health,
  });
  topCommand(cli, group);
  return group;
}

async function status(
  run: CommandRun,
  _args: string[],
  flags: { readonly releases?: boolean },
): Promise<void> {
  // Scripts parse the table, so it has the further column only for a person or on request.
  const showsReleases = flags.releases || run.isJson || run.cli.io.stdout.isTTY === true;
  const releases = new Map<string, string>();
  const report = await run.withClient((client) =>
    gatherReport(client, endpointQuerier(run), async (endpoint) => {
      const { repair, release } = await fetchReportAndRelease(run, endpoint, showsReleases);
      if (release) releases.set(endpoint, release);
      return repair;
    }),
  );
  const members = report.members.map((one) => ({ ...one, release: releases.get(one.endpoint) }));
  await run.print(clusterStatusView({ ...report, members }, showsReleases));
  const distinct = [...new Set(releases.values())].sort();
  if (!showsReleases && distinct.length > 1)
    run.cli.note(
      `The members run ${distinct.join(" and ")}. --releases shows the release of each.`,
    );
  if (report.members.every(({ status: answer }) => answer === undefined)) {
    throw new OperationError("no member responded");
  }
}

async function health(run: CommandRun): Promise<void> {
  const { CertificateSurvey } = await import("./certificate-survey.ts");
  const survey = new CertificateSurvey(run.globals);
  const checks = await run.withClient(async (client) => {
    const reading = tryRead(client, run);
    let report = await gather(client, run, survey).catch((error) =>
      printOutage(run, survey, error),
    );
    const readResult = await reading;
    // The read has probably waited for an election, so the report is out of date.
    if (readResult === true && leaderOf(report) === undefined)
      report = await gather(client, run, survey).catch(() => report);
    const stuck = readResult === true ? await findStuck(report, run) : [];
    const started = report.members
      .filter(({ role }) => role !== "unstarted")
      .map((one) => ({ ...one, name: one.member.name, hasResponded: one.role !== "unreachable" }));
    return [...checkHealth(report, readResult, stuck), ...(await survey.check(started))];
  });
  await run.print(clusterHealthView(checks));
  if (checks.some(({ verdict }) => verdict === "failed")) throw unhealthy(checks);
}

function unhealthy([first]: readonly HealthCheck[]): OperationError {
  const hint = first && isRemedy(first) ? "the first line says what is needed" : undefined;
  return new OperationError("unhealthy cluster", hint);
}

function gather(
  client: Client,
  run: CommandRun,
  survey: CertificateSurvey,
): Promise<ClusterReport> {
  return gatherReport(client, endpointQuerier(run), (one) => fetchAndSurvey(run, one, survey));
}

/** Runs both requests at once, so that a hung member costs only one timeout. */
async function fetchAndSurvey(run: CommandRun, endpoint: string, survey: CertificateSurvey) {
  const [repair] = await Promise.all([fetchRepairReport(run, endpoint), survey.visit(endpoint)]);
  return repair;
}

/** Prints what the endpoints report if no member could be listed, and throws. */
async function printOutage(
  run: CommandRun,
  survey: CertificateSurvey,
  error: StatusError,
): Promise<never> {
  if (error.code !== Status.UNAVAILABLE && error.code !== Status.DEADLINE_EXCEEDED) throw error;
  const ask = async (endpoint: string) => ({
    endpoint,
    repair: await fetchAndSurvey(run, endpoint, survey),
  });
  const endpoints = await Promise.all(run.globals.endpoints.map(ask));
  const named = endpoints.map((one) => ({ ...one, name: one.repair?.name || one.endpoint }));
  const checks = [...checkOutage(endpoints), ...(await survey.check(named))];
  await run.print(clusterHealthView(checks));
  // The connection's error would distract from a member that has said why it does not serve.
  throw endpoints.some(({ repair }) => repair?.isServing === false) ? unhealthy(checks) : error;
}

/**
 * Returns the names of the voters that cannot serve a linearizable read. Lag does not reveal a
 * stuck member, which may be only a few entries behind.
 */
async function findStuck({ members }: ClusterReport, run: CommandRun): Promise<string[]> {
  const voters = members.filter(({ role }) => role === "leader" || role === "follower");
  const reads = await Promise.all(
    voters.map(({ endpoint }) =>
      endpointQuerier(run)(endpoint, (client) => tryRead(client, run)).catch(() => false),
    ),
  );
  return voters.filter((_, at) => reads[at] !== true).map(({ member }) => member.name);
}

function endpointQuerier(run: CommandRun): QueryEndpoint {
  return (endpoint, use) => run.withClient(use, [endpoint]);
}

/** Resolves to true if the read succeeds, and otherwise to the error message. */
function tryRead(client: Client, run: CommandRun): Promise<true | string> {
  return healthRead(client, run.callOptions).then(
    () => true,
    (error: Error) => error.message,
  );
}
