// Implements `portal status`, which shows one app as a whole or lists all apps.

import { escapeLine } from "../../base/text/escape-controls.ts";
import type { WorkerView } from "../../scheduler/commands/api/api.ts";
import type { AppView, DomainView } from "../../scheduler/commands/api/app-api.ts";
import type { TrafficSummary } from "../../scheduler/commands/api/monitoring-api.ts";
import {
  type AppStatus,
  recentMinutes,
  withTraffic,
} from "../../scheduler/commands/monitoring/read-traffic.ts";
import { backupProblems } from "../../scheduler/commands/view/agent-view.ts";
import { appViews, readApp } from "../../scheduler/commands/view/app-view.ts";
import { readSpaceProblems } from "../../scheduler/commands/view/space-problems.ts";
import { readClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import type { CommandRun } from "../context/command-run.ts";
import { plainTable, type Screen } from "../output/plain-table.ts";
import {
  age,
  colorStatus,
  commandOf,
  dataText,
  factLines,
  instanceTable,
  lastOutputText,
} from "../worker/describe.ts";
import { onlyName, withAuthor } from "../worker/scheduler-run.ts";
import { type AppFlags, appNameOf, findAppFile } from "./find-app.ts";

export interface StatusFlags extends AppFlags {
  readonly all?: boolean;
}

export async function status(run: CommandRun, words: string[], flags: StatusFlags): Promise<void> {
  const app = words.length > 0 ? onlyName(words, "app", "portal status shop") : flags.app;
  const isNamed = !flags.all && (app ?? findAppFile(flags)) !== undefined;
  const named = isNamed ? await appNameOf(run, { ...flags, ...(app && { app }) }) : undefined;
  await withAuthor(run, async ({ store }) => {
    const name = flags.all ? undefined : (named ?? store.app);
    if (name !== undefined) {
      const found = await readApp(store, name, Date.now());
      const [view = found] = await withTraffic(store, [found], Date.now());
      return run.isJson ? run.printJson(view) : run.cli.print(appText(view, run.screen));
    }
    const cluster = await readClusterState(store);
    const apps = await withTraffic(store, appViews(cluster, Date.now()), Date.now());
    const workers = apps.flatMap(({ processes }) => processes);
    for (const text of await readSpaceProblems(store, cluster, workers)) run.cli.note(text);
    for (const text of backupProblems(cluster, Date.now())) run.cli.note(text);
    if (run.isJson) return run.printJson({ apps });
    const missing = new Set(apps.flatMap(({ traffic }) => traffic?.missing ?? []));
    if (missing.size > 0)
      run.cli.note(`The requests through ${[...missing].join(", ")} are not counted.`);
    if (apps.length > 0) return run.cli.print(appTable(apps, run.screen));
    run.cli.note(
      "There are no apps. `portal init` and `portal deploy` create one, and `portal cluster status` shows the store.",
    );
  });
}

function appTable(apps: readonly AppStatus[], screen: Screen): string {
  const hasBackups = apps.some((app) => app.backedUpAt ?? app.restoreTestedAt);
  const hasTraffic = apps.some(({ traffic }) => traffic?.requests);
  const ago = (at: number | undefined) => (at ? `${age(at, screen.now)} ago` : "never");
  const rows = apps.map(
    ({ name, status, processes, release, deployment, domains, note, ...app }) => [
      name,
      colorStatus(status, screen.colors) + (processes[0]?.isInMaintenance ? ", maintenance" : ""),
      String(processes.length),
      note ? "mixed" : (release?.id ?? ""),
      deployment ? `${deployment.state} ${age(deployment.progressAt, screen.now)} ago` : "",
      ...(hasBackups ? [ago(app.restoreTestedAt)] : []),
      ...(hasTraffic ? trafficCells(app.traffic) : []),
      domains.map(({ url }) => url).join(" "),
    ],
  );
  const titles = ["APP", "STATUS", "PROCESSES", "RELEASE", "DEPLOY"];
  return plainTable(
    [
      ...titles,
      ...(hasBackups ? ["RESTORE TESTED"] : []),
      ...(hasTraffic ? ["REQUESTS", "ERRORS", "P99"] : []),
      "DOMAINS",
    ],
    rows,
    screen,
  );
}

export function appText(app: AppStatus, screen: Screen): string {
  const { colors, now } = screen;
  const { name, release, deployment, data, processes, secrets, note } = app;
  const { keep, buildCommand, releaseCommand } = processes[0]?.spec ?? {};
  const facts = factLines(colors, [
    ["release", release && releaseText(release, now)],
    ["deploy", deployment && `${deployment.state} ${age(deployment.progressAt, now)} ago`],
    ...app.domains.map((domain): [string, string] => ["domain", domainText(domain, now)]),
    ...(app.traffic ? trafficFacts(name, app.traffic) : []),
    ["visitors", processes[0]?.isInMaintenance ? "get the maintenance page" : undefined],
    ["data", data ? dataText(data) : keep?.join(", ")],
    ["backup", app.backedUpAt ? `${age(app.backedUpAt, now)} ago` : undefined],
    ["restore", restoreText(app, now)],
    ["secrets", secrets.join(", ") || undefined],
    ["build", buildCommand && `output in \`portal logs --app ${name} --build\``],
    ["on release", releaseCommand && `output in \`portal logs --app ${name} --release\``],
  ]);
  const rows = processes.map((process) => [
    process.name,
    colorStatus(process.status, colors),
    activityText(process, now),
    escapeLine(commandOf(process)),
  ]);
  const instances = processes.flatMap((process) => process.instances);
  const problems = processes.flatMap(({ name: worker, problems }) =>
    problems.map((text) =>
      worker === name || text.includes(worker) ? text : `${worker}: ${text}`,
    ),
  );
  return [
    [`${colors.bold(name)}: ${colorStatus(app.status, colors)}`, ...facts, ""].join("\n"),
    `\n${plainTable(["PROCESS", "STATUS", "ACTIVITY", "COMMAND"], rows, screen)}`,
    instances.length > 0 ? `\n${instanceTable(instances, screen)}` : "",
    ...[...problems, ...(note ? [note] : [])].map((text) => `${colors.yellow("!")} ${text}\n`),
    ...new Set(processes.map(({ lastWords }) => lastOutputText(lastWords))),
  ].join("");
}

function trafficCells(traffic: TrafficSummary | undefined): string[] {
  if (!traffic?.requests) return ["", "", ""];
  return [
    rateText(traffic),
    failedShare(traffic),
    traffic.p99Ms === null ? "" : `${traffic.p99Ms} ms`,
  ];
}

function trafficFacts(app: string, traffic: TrafficSummary): [string, string | undefined][] {
  const { requests, failures, p50Ms, p99Ms, missing } = traffic;
  const period = `in the last ${recentMinutes} minutes`;
  const caveat = missing.length > 0 ? `; those through ${missing.join(", ")} are not counted` : "";
  if (requests === 0) return [["requests", `none ${period}${caveat}`]];
  const errors = `${failures} (${failedShare(traffic)}), causes in \`portal logs --app ${app}\``;
  return [
    ["requests", `${requests} ${period} (${rateText(traffic)})${caveat}`],
    ["errors", failures > 0 ? errors : "none"],
    ["latency", p50Ms === null ? undefined : `median ${p50Ms} ms, p99 ${p99Ms} ms`],
  ];
}

function rateText({ requestsPerSecond: rate }: TrafficSummary): string {
  return rate >= 1 ? `${rate}/s` : `${Number((60 * rate).toPrecision(2))}/min`;
}

function failedShare({ requests, failures }: TrafficSummary): string {
  return `${Number(((100 * failures) / requests).toPrecision(3))}%`;
}

function restoreText(
  { data, backedUpAt, restoreTestedAt }: AppView,
  now: number,
): string | undefined {
  const subject = data ? "last trial" : "last trial of the code and settings";
  if (restoreTestedAt) return `${subject} succeeded ${age(restoreTestedAt, now)} ago`;
  return backedUpAt ? "no trial yet" : undefined;
}

function releaseText({ id, commit, at, by }: NonNullable<AppView["release"]>, now: number): string {
  const source =
    commit && `commit ${commit.id.slice(0, 12)}${commit.isModified ? " (modified)" : ""}`;
  return [id, source, at && `deployed ${age(at, now)} ago by ${by}`].filter(Boolean).join(", ");
}

function domainText({ url, state, expiresAt }: DomainView, now: number): string {
  const date = expiresAt && new Date(expiresAt).toISOString().slice(0, 10);
  const until = expiresAt ? ` until ${date} (${age(now, expiresAt)} left)` : "";
  const texts = {
    secure: `certificate valid${until}`,
    expiring: `certificate not renewed, valid${until}`,
    pending: "no certificate yet",
    plain: "no TLS",
    closed: "not served",
  };
  return `${url}, ${texts[state]}`;
}

function activityText({ ready, wanted, runs, nextRunAt }: WorkerView, now: number): string {
  if (!runs) return `${ready} of ${wanted} ready`;
  const last = runs.find(({ endedAt }) => endedAt !== undefined);
  const before = last?.endedAt
    ? `last run ${last.state} ${age(last.endedAt, now)} ago`
    : "no run yet";
  return nextRunAt ? `${before}, next in ${age(now, nextRunAt)}` : before;
}
