// Fetches the traffic histories of sites from all agents. An agent that cannot be asked or does not
// respond is listed as missing, because `portal status` is needed most when something is broken.

import { systemClock } from "../../../io/time/clock.ts";
import { waitAtMost } from "../../../io/time/delay.ts";
import { type ClusterState, readClusterState } from "../../planner/state/cluster-state.ts";
import { noSuchWorker } from "../../shared/changes/find-worker.ts";
import { stepOf, type UsageRequest, type UsageSpan } from "../../shared/model/agent-requests.ts";
import { type TrafficPoint, trafficPointsSchema } from "../../shared/model/traffic-points.ts";
import type { Store } from "../../shared/store/store.ts";
import type { AppView } from "../api/app-api.ts";
import type { TrafficSummary, TrafficView } from "../api/monitoring-api.ts";
import { queryAgentJson } from "../cluster/query-agent.ts";
import { chooseProcesses } from "./find-app-logs.ts";
import { siteAgents, sitesAmong } from "./site-agents.ts";
import { type TrafficHistory, trafficSummary, trafficView } from "./traffic-view.ts";

/** An app with the traffic of the last `recentMinutes`, if it has a site. */
export type AppStatus = AppView & { readonly traffic?: TrafficSummary };

export const recentMinutes = 5;

const timeoutMs = 3_000;
const maxAnswerBytes = 256 * 1024;
/** An agent gets queries for this many sites at a time. */
const batchSize = 8;

/** Returns the traffic of a worker, or with `app` that of all the app's sites. */
export async function readTraffic(
  store: Store,
  name: string,
  { span, app }: { readonly span: UsageSpan; readonly app?: boolean | undefined },
  now: number,
): Promise<TrafficView> {
  const cluster = await readClusterState(store);
  if (!app && !cluster.workers.has(name)) throw noSuchWorker(name);
  const sites = sitesAmong(cluster, app ? chooseProcesses(cluster, name) : [name]);
  return trafficView(historyOf(await queryAll(store, cluster, sites, span), sites), span, now);
}

export async function withTraffic(
  store: Store,
  apps: readonly AppView[],
  now: number,
): Promise<readonly AppStatus[]> {
  const sitesOf = (app: AppView) => app.processes.flatMap((it) => (it.spec.site ? it.name : []));
  const all = apps.flatMap(sitesOf);
  if (all.length === 0) return apps;
  const answers = await queryAll(store, await readClusterState(store), all, "hour");
  const since = stepOf(now - recentMinutes * 60_000, "hour");
  return apps.map((app) => {
    const sites = sitesOf(app);
    if (sites.length === 0) return app;
    return { ...app, traffic: trafficSummary(historyOf(answers, sites), since, now) };
  });
}

interface Answer {
  readonly agent: string;
  readonly bySite: ReadonlyMap<string, TrafficPoint[] | undefined>;
}

function historyOf(answers: readonly Answer[], sites: readonly string[]): TrafficHistory {
  const incomplete = answers.filter(({ bySite }) => sites.some((site) => !bySite.get(site)));
  return {
    points: answers.flatMap(({ bySite }) => sites.flatMap((site) => bySite.get(site) ?? [])),
    missing: incomplete.map(({ agent }) => agent).sort(),
  };
}

function queryAll(
  store: Store,
  cluster: ClusterState,
  sites: readonly string[],
  span: UsageSpan,
): Promise<Answer[]> {
  const answers = siteAgents(cluster).map(async ({ agent, problem }) => {
    const bySite = new Map<string, TrafficPoint[] | undefined>();
    const query = async (worker: string) =>
      bySite.set(worker, await queryPoints(store, agent, { worker, span }));
    // A hung agent costs one timeout, regardless of the number of sites.
    let responds = problem === undefined;
    for (let at = 0; responds && at < sites.length; at += batchSize) {
      await Promise.all(sites.slice(at, at + batchSize).map(query));
      responds = [...bySite.values()].every(Boolean);
    }
    return { agent, bySite };
  });
  return Promise.all(answers);
}

async function queryPoints(
  store: Store,
  agent: string,
  site: Pick<UsageRequest, "worker" | "span">,
): Promise<TrafficPoint[] | undefined> {
  const request = { ...site, traffic: true };
  const query = { agent, kind: "usageRequest", request, timeoutMs } as const;
  // A query is a write, which can fail or hang although the user can read the store.
  const answer = queryAgentJson<UsageRequest>(store, query, maxAnswerBytes).catch(() => undefined);
  return trafficPointsSchema.safeParse(await waitAtMost(systemClock, timeoutMs, answer)).data;
}
