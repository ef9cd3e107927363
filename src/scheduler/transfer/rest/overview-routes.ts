// The routes under /manage/apps, /manage/jobs, /manage/agents and /manage/events, the CPU and
// memory history of workers and agents, and the traffic history of sites.

import {
  type AgentView,
  agentListSchema,
  agentViewSchema,
  type EventView,
  jobListSchema,
} from "../../commands/api/api.ts";
import { appListSchema, appViewSchema } from "../../commands/api/app-api.ts";
import {
  type EventsQuery,
  eventListSchema,
  eventsQuerySchema,
  trafficQuerySchema,
  trafficViewSchema,
  usageQuerySchema,
  usageViewSchema,
} from "../../commands/api/monitoring-api.ts";
import { drainRequestSchema } from "../../commands/api/operations-api.ts";
import { drainAgent, endDrain } from "../../commands/cluster/drain-agent.ts";
import { readTraffic } from "../../commands/monitoring/read-traffic.ts";
import { readAgentUsage, readWorkerUsage } from "../../commands/monitoring/read-usage.ts";
import { agentView, agentViewOrLost, agentViews } from "../../commands/view/agent-view.ts";
import { appViews, readApp } from "../../commands/view/app-view.ts";
import { eventView } from "../../commands/view/history-view.ts";
import { waitForGoal } from "../../commands/view/wait-for-goal.ts";
import { jobViews } from "../../commands/view/worker-view.ts";
import { readClusterState } from "../../planner/state/cluster-state.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { prefixes } from "../../shared/model/keys.ts";
import type { Store } from "../../shared/store/store.ts";
import { namedParams, type RouteContext, replies } from "./route-context.ts";

export function appRoutes({ route, now }: RouteContext): void {
  route("GET", "/manage/apps", {
    tags: ["workers"],
    operationId: "listApps",
    summary: "List apps with their processes and domains",
    response: replies(appListSchema),
    handle: async ({ store }) => ({ apps: appViews(await readClusterState(store), now()) }),
  });

  route("GET", "/manage/apps/:name", {
    tags: ["workers"],
    operationId: "getApp",
    summary: "Get an app with its release, processes and domains",
    params: namedParams,
    response: replies(appViewSchema),
    handle: ({ store }, request) => readApp(store, request.params.name, now()),
  });
}

export function overviewRoutes({ route, now }: RouteContext): void {
  route("GET", "/manage/jobs", {
    tags: ["workers"],
    operationId: "listJobs",
    summary: "List jobs and scheduled workers with their runs",
    response: replies(jobListSchema),
    handle: async ({ store }) => ({ jobs: jobViews(await readClusterState(store), now()) }),
  });

  route("GET", "/manage/agents", {
    tags: ["agents"],
    operationId: "listAgents",
    summary: "List agents with their instances",
    response: replies(agentListSchema),
    handle: async ({ store }) => ({ agents: agentViews(await readClusterState(store)) }),
  });

  route("GET", "/manage/agents/:name", {
    tags: ["agents"],
    operationId: "getAgent",
    summary: "Get an agent",
    params: namedParams,
    response: replies(agentViewSchema),
    handle: async ({ store }, request) => showAgent(store, request.params.name),
  });

  route("POST", "/manage/agents/:name/drain", {
    tags: ["agents"],
    operationId: "drainAgent",
    summary: "Drain an agent, or end the drain with `off`",
    params: namedParams,
    body: drainRequestSchema,
    response: replies(agentViewSchema),
    handle: async (caller, request, reply) => {
      const { name } = request.params;
      const { off, reason, waitMs } = request.body;
      const disconnected = new AbortController();
      reply.raw.on("close", () => disconnected.abort());
      if (off) {
        await endDrain(caller, name);
      } else {
        const { goal } = await drainAgent(caller, name, reason);
        const options = { timeoutMs: waitMs, signal: disconnected.signal };
        if (waitMs !== undefined) await waitForGoal(caller.store, goal, options);
      }
      return agentViewOrLost(await readClusterState(caller.store), name);
    },
  });

  route("GET", "/manage/events", {
    tags: ["events"],
    operationId: "listEvents",
    summary: "List the events of the last day, oldest first",
    description:
      "Returns the newest events, or those that follow the event whose `id` is given as `after`.",
    querystring: eventsQuerySchema,
    response: replies(eventListSchema),
    handle: async ({ store }, request) => ({ events: await readEvents(store, request.query) }),
  });
}

export async function readEvents(store: Store, query: EventsQuery): Promise<EventView[]> {
  const { after, limit, worker, agent } = query;
  const { entries } = await store.read([prefixes.events]);
  const events = entries
    .filter(({ key }) => after === undefined || key > `${prefixes.events}${after}`)
    .map(eventView)
    .filter((event): event is EventView => event !== undefined)
    .filter((event) => worker === undefined || event.worker === worker)
    .filter((event) => agent === undefined || event.agent === agent);
  return after === undefined ? events.slice(-limit) : events.slice(0, limit);
}

async function showAgent(store: Store, name: string): Promise<AgentView> {
  const view = agentView(await readClusterState(store), name);
  if (view) return view;
  throw new ControlError("not-found", `There is no agent "${name}"`, {
    hint: "GET /manage/agents lists all agents.",
  });
}

const usageKinds = [
  {
    tag: "workers",
    operationId: "getWorkerUsage",
    whose: "all instances of a worker",
    read: readWorkerUsage,
  },
  { tag: "agents", operationId: "getAgentUsage", whose: "a machine", read: readAgentUsage },
];

export function usageRoutes({ route, now }: RouteContext): void {
  for (const { tag, operationId, whose, read } of usageKinds) {
    route("GET", `/manage/${tag}/:name/usage`, {
      tags: [tag],
      operationId,
      summary: `Get the CPU and memory usage of ${whose} for the last hour or day`,
      params: namedParams,
      querystring: usageQuerySchema,
      response: replies(usageViewSchema),
      handle: ({ store }, { params, query }) => read(store, params.name, query.span, now()),
    });
  }

  route("GET", "/manage/workers/:name/traffic", {
    tags: ["workers"],
    operationId: "getWorkerTraffic",
    summary: "Get the request rate, failures and latency of a site for the last hour or day",
    params: namedParams,
    querystring: trafficQuerySchema,
    response: replies(trafficViewSchema),
    handle: ({ store }, { params, query }) => readTraffic(store, params.name, query, now()),
  });
}
