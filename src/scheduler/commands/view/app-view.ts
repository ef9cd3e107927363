// Builds the view of an app as a whole from the views of its workers. Every worker belongs to the
// app that its name begins with, so workers that were deployed one by one also have such a view.

import {
  type ClusterState,
  clusterStateOf,
  clusterStatePrefixes,
} from "../../planner/state/cluster-state.ts";
import { releaseId } from "../../shared/model/artifact.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { prefixes } from "../../shared/model/keys.ts";
import { appOf, isOneOffName } from "../../shared/model/names.ts";
import { type RevisionRecord, revisionRecordSchema } from "../../shared/model/records.ts";
import { domainsOf } from "../../shared/model/site.ts";
import { recordsUnder } from "../../shared/store/record.ts";
import type { Store } from "../../shared/store/store.ts";
import type { WorkerStatus, WorkerView } from "../api/api.ts";
import type { AppView, DomainView } from "../api/app-api.ts";
import { backupProblems } from "./agent-view.ts";
import { readSpaceProblems } from "./space-problems.ts";
import { workerViews } from "./worker-view.ts";

const byUrgency: readonly WorkerStatus[] = [
  "failed",
  "degraded",
  "updating",
  "starting",
  "running",
];

/** Throws a ControlError if the app has no worker. */
export async function readApp(store: Store, name: string, now: number): Promise<AppView> {
  const { entries } = await store.read([...clusterStatePrefixes, `${prefixes.revisions}${name}/`]);
  const cluster = clusterStateOf(entries);
  const [main, ...others] = workerViews(cluster, now, workersOfApp(cluster, name));
  if (!main) throw noSuchApp(name);
  main.problems.unshift(...(await readSpaceProblems(store, cluster, [main, ...others])));
  main.problems.push(...backupProblems(cluster, now), ...singleMachineProblems(main));
  if (cluster.backups.get(main.data?.agent ?? "")?.value.withOutsideLinks?.includes(name))
    main.problems.push(
      `The kept data of ${name} has links to files that are not backed up. \`sudo portal data backup\` on ${main.data?.agent} names them.`,
    );
  const revisions = recordsUnder(entries, prefixes.revisions, revisionRecordSchema);
  return { ...appView([main, ...others], revisions), ...backupTimes(cluster, main) };
}

/**
 * Only a backup that has the app counts. The first one with its data always has a trial, except in
 * release 0.4.0. The store has all that an app without kept data needs, so any server's trial of it counts.
 */
function backupTimes(cluster: ClusterState, { name, spec, data }: WorkerView) {
  const createRevision = cluster.workers.get(name)?.written?.entry.createRevision ?? 0;
  const sinceCreation = (agent: string) => {
    const backup = cluster.backups.get(agent);
    return backup && backup.entry.modRevision > createRevision ? backup.value : undefined;
  };
  if (data) {
    const { succeededAt, trial } = sinceCreation(data.agent) ?? {};
    if (trial && !trial.workers.includes(spec.dataOf ?? name)) return {};
    return { backedUpAt: succeededAt, restoreTestedAt: trial?.at };
  }
  const times = [...cluster.backups.keys()].flatMap((agent) => {
    const trial = sinceCreation(agent)?.trial;
    return trial?.hasStore ? trial.at : [];
  });
  return { restoreTestedAt: times.length > 0 ? Math.max(...times) : undefined };
}

export function appViews(cluster: ClusterState, now: number): AppView[] {
  const apps = new Map<string, [WorkerView, ...WorkerView[]]>();
  for (const view of workerViews(cluster, now).filter(({ name }) => !isOneOffName(name))) {
    const app = appOf(view.name);
    if (!apps.get(app)?.push(view)) apps.set(app, [view]);
  }
  return [...apps.values()].map((processes) => ({
    ...appView(processes),
    ...backupTimes(cluster, processes[0]),
  }));
}

/** Lists the names of the app's workers, without its temporary jobs. */
export function workersOfApp(cluster: ClusterState, app: string): string[] {
  return [...cluster.workers.keys()].filter((it) => appOf(it) === app && !isOneOffName(it)).sort();
}

export function noSuchApp(name: string): ControlError {
  const hint = "`portal deploy` creates it, and `portal status --all` lists all apps";
  return new ControlError("not-found", `There is no app "${name}"`, { hint });
}

/** The main worker comes first in `processes`, and `revisions` is its history. */
function appView(
  processes: [WorkerView, ...WorkerView[]],
  revisions: readonly RevisionRecord[] = [],
): AppView {
  const [{ name, spec, status, deployment, data }] = processes;
  const isFirstWithCode = ({ spec: { artifact }, restores }: RevisionRecord, at: number) =>
    artifact?.sha256 === spec.artifact?.sha256 &&
    revisions[at - 1]?.spec.artifact?.sha256 !== artifact?.sha256 &&
    (at === 0 || !restores);
  const { commit, at, by } = revisions.findLast(isFirstWithCode) ?? {};
  const urgent = byUrgency.find((it) => processes.some((process) => process.status === it));
  return {
    name: appOf(name),
    // The main worker can be ready while its deployment still waits for a build or another process.
    status:
      urgent === "running" && deployment?.state === "rolling" ? "updating" : (urgent ?? status),
    deployment,
    data,
    release: spec.artifact && { id: releaseId(spec.artifact), commit, at, by },
    processes,
    domains: processes.flatMap(domainViews),
    secrets: [...new Set(processes.flatMap((it) => Object.keys(it.spec.secrets)))].sort(),
    note: describeMixedCode(processes),
  };
}

/** The best report counts, as in `addressProblems`, and then the one with the authority's reason. */
function domainViews({ spec, addresses = [] }: WorkerView): DomainView[] {
  return domainsOf(spec.site).map(({ address, scheme }) => {
    const reports = addresses.filter((it) => it.address === address);
    const open = reports.filter(({ state }) => state === "listening");
    open.sort((a, b) => b.message.length - a.message.length);
    const best = open.find((it) => !it.message) ?? open.find((it) => it.expiresAt) ?? open[0];
    if (!best) return { url: address, state: "closed", message: reports[0]?.message ?? "" };
    const { url = address, message, expiresAt } = best;
    if (message) return { url, state: expiresAt ? "expiring" : "pending", expiresAt, message };
    return { url, state: scheme === "https" ? "secure" : "plain", expiresAt, message };
  });
}

/** A site with kept data cannot run on several machines, so it gets no such advice. */
function singleMachineProblems({ spec, data, instances, addresses = [] }: WorkerView): string[] {
  const [agent, ...others] = new Set(instances.map((it) => it.agent));
  const hasOtherDoors = addresses.some((it) => it.state === "listening" && it.agent !== agent);
  if (!spec.site || data || !agent || others.length > 0 || !hasOtherDoors) return [];
  const remedy = spec.count > 1 ? "Run `portal agents rebalance`" : "Give it `count: 2`";
  return [`It runs only on ${agent}, so it is down for a while if that machine fails. ${remedy}.`];
}

function describeMixedCode(processes: readonly WorkerView[]): string | undefined {
  const codes = processes.flatMap(({ name, spec: { artifact, partOf } }) =>
    artifact && partOf === undefined ? [{ name, id: releaseId(artifact) }] : [],
  );
  if (codes.every(({ id }) => id === codes[0]?.id)) return undefined;
  const list = codes.map(({ name, id }) => `${name} has ${id}`).join(", ");
  return `These workers are deployed separately and run different code: ${list}. List them as processes in portal.yaml to update them together.`;
}
