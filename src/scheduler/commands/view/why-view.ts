// Explains why a worker is not in its desired state, from the planner's reasons, the agents'
// reports and recent events.

import { explain, type Now } from "../../planner/plan/plan.ts";
import {
  type ClusterState,
  clusterStateOf,
  clusterStatePrefixes,
} from "../../planner/state/cluster-state.ts";
import { plannerElection, prefixes } from "../../shared/model/keys.ts";
import type { Store } from "../../shared/store/store.ts";
import type { EventView, WhyView, WorkerView } from "../api/api.ts";
import { eventView } from "./history-view.ts";
import { readSpaceProblems } from "./space-problems.ts";
import { hasProblem, workerView } from "./worker-view.ts";

const maxEventsShown = 20;
/** A restart within this time is mentioned, because a crash loop looks healthy between crashes. */
const recentMs = 60_000;
const noPlanner =
  "No planner is running, so nothing is placed, replaced or scheduled: start an agent or Transfer without --no-plan.";

/** Returns the explanation, or undefined if the worker does not exist. */
export async function readWhy(
  store: Store,
  name: string,
  now: number,
): Promise<WhyView | undefined> {
  if (store.readWhy) return store.readWhy(name);
  const election = `${plannerElection}/`;
  const { entries } = await store.read([...clusterStatePrefixes, prefixes.events, election]);
  const cluster = clusterStateOf(entries, now);
  const view = workerView(cluster, name, now);
  if (!view) return undefined;
  const events = entries
    .filter(({ key }) => key.startsWith(prefixes.events))
    .map(eventView)
    .filter((event): event is EventView => event?.worker === name);
  const reasons = whyReasons(cluster, view, { ms: now, wallMs: now });
  // Without agents, the reasons already say to start one, which also plans.
  const lacksPlanner =
    cluster.agents.size > 0 && !entries.some(({ key }) => key.startsWith(election));
  if (lacksPlanner) reasons.push(noPlanner);
  reasons.unshift(...(await readSpaceProblems(store, cluster, [view])));
  const { status, lastWords } = view;
  return {
    name,
    status,
    reasons,
    ...(lastWords && { lastWords }),
    events: events.slice(-maxEventsShown).reverse(),
  };
}

/** Explains the worker's state in whole sentences, the most important first. */
export function whyReasons(cluster: ClusterState, view: WorkerView, now: Now): string[] {
  // Without agents, the only remedy is to start one, so skip the details of each instance.
  const explained = cluster.agents.size === 0 ? view.problems : explain(cluster, view.name, now);
  return explained.length > 0 ? explained : reasonsOf(view, now.wallMs);
}

function reasonsOf(view: WorkerView, now: number): string[] {
  const { problems, instances, status, ready, wanted } = view;
  const waiting = instances
    .filter((instance) => !instance.ready && instance.message !== "" && !hasProblem(instance))
    .map(({ id, message }) => `${id}: ${message}`);
  const reasons = [...problems, ...waiting];
  if (reasons.length > 0) return reasons;
  const ended = view.runs?.filter(({ endedAt }) => endedAt !== undefined) ?? [];
  // A run has one result for each instance, and the one that ended last may have succeeded.
  const failed = ended.find(({ state, dueAt }) => state === "failed" && dueAt === ended[0]?.dueAt);
  if (status === "scheduled" && failed) return [`The last run failed: ${failed.message}.`];
  const restarted = instances.find((it) => it.restarts > 0 && now - (it.startedAt ?? 0) < recentMs);
  if (status === "running" && restarted) {
    const { id, restarts } = restarted;
    return [
      `${ready} of ${wanted} instances are ready, but ${id} exited within the last minute (restart ${restarts}).`,
    ];
  }
  if (status === "running")
    return [`The worker is healthy: ${ready} of ${wanted} instances are ready.`];
  return [`The worker is ${status}, and has no problems.`];
}
