// Fetches the usage history of a worker or a machine from the agents, and sums it for each time
// step.

import { readClusterState } from "../../planner/state/cluster-state.ts";
import {
  stepOf,
  type UsagePoints,
  type UsageRequest,
  type UsageSpan,
  usagePointsSchema,
  usageSpans,
} from "../../shared/model/agent-requests.ts";
import type { Store } from "../../shared/store/store.ts";
import type { UsageView } from "../api/monitoring-api.ts";
import { noSuchAgent } from "../cluster/drain-agent.ts";
import { queryAgentJson } from "../cluster/query-agent.ts";
import { agentView } from "../view/agent-view.ts";
import { readLogSources } from "./log-sources.ts";

/** Timeout for an agent's response. Agents of earlier releases never respond. */
const timeoutMs = 5_000;
const maxAnswerBytes = 256 * 1024;

/**
 * Returns the total usage of a worker's instances, from every agent that still has a log of one.
 */
export async function readWorkerUsage(
  store: Store,
  worker: string,
  span: UsageSpan,
  now: number,
): Promise<UsageView> {
  const sources = await readLogSources(store, worker);
  const isLost = new Map(sources.map(({ agent, isTailOnly }) => [agent, isTailOnly]));
  const answers = await Promise.all(
    Array.from(
      isLost,
      async ([agent, is]) =>
        [agent, is ? undefined : await queryUsage(store, agent, { worker, span })] as const,
    ),
  );
  return usageView(new Map(answers), span, now);
}

export async function readAgentUsage(
  store: Store,
  agent: string,
  span: UsageSpan,
  now: number,
): Promise<UsageView> {
  const view = agentView(await readClusterState(store), agent);
  if (!view) throw noSuchAgent(agent);
  const points = view.state === "lost" ? undefined : await queryUsage(store, agent, { span });
  return usageView(new Map([[agent, points]]), span, now);
}

/**
 * Sums the agents' points for each time step. `answers` is keyed by agent, and undefined marks an
 * agent that did not respond.
 */
export function usageView(
  answers: ReadonlyMap<string, UsagePoints | undefined>,
  span: UsageSpan,
  now: number,
): UsageView {
  const { stepMs, steps } = usageSpans[span];
  const last = stepOf(now, span);
  const sums = new Map<number, readonly [number, number]>();
  for (const [at, cores, bytes] of [...answers.values()].flatMap((points) => points ?? [])) {
    const sum = sums.get(at) ?? [0, 0];
    sums.set(at, [Number((sum[0] + cores).toFixed(3)), sum[1] + bytes]);
  }
  // Omit the current step until all agents have a reading for it, because a partial sum would look
  // like a drop.
  if ([...answers.values()].some((points) => points?.at(-1)?.[0] === last - stepMs))
    sums.delete(last);
  const at = Array.from({ length: steps }, (_, step) => last - (steps - 1 - step) * stepMs);
  return {
    stepMs,
    at,
    cpuUsed: at.map((begin) => sums.get(begin)?.[0] ?? null),
    memoryBytes: at.map((begin) => sums.get(begin)?.[1] ?? null),
    missing: [...answers.keys()].filter((agent) => !answers.get(agent)).sort(),
  };
}

async function queryUsage(
  store: Store,
  agent: string,
  request: Pick<UsageRequest, "worker" | "span">,
): Promise<UsagePoints | undefined> {
  const query = { agent, kind: "usageRequest", request, timeoutMs } as const;
  const answer = await queryAgentJson<UsageRequest>(store, query, maxAnswerBytes);
  return usagePointsSchema.safeParse(answer).data;
}
