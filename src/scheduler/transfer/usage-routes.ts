// The routes /manage/workers/:name/usage and /manage/agents/:name/usage, which return CPU and
// memory history.

import { readAgentUsage, readWorkerUsage } from "../control/read-usage.ts";
import { usageQuerySchema, usageViewSchema } from "./api.ts";
import { namedParams, type RouteContext, replies } from "./route-context.ts";

const kinds = [
  {
    tag: "workers",
    operationId: "getWorkerUsage",
    whose: "all instances of a worker",
    read: readWorkerUsage,
  },
  { tag: "agents", operationId: "getAgentUsage", whose: "a machine", read: readAgentUsage },
];

export function usageRoutes({ route, now }: RouteContext): void {
  for (const { tag, operationId, whose, read } of kinds) {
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
}
