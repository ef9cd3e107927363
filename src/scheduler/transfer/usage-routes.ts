// The routes /manage/workers/:name/usage and /manage/agents/:name/usage, which return CPU and
// memory history.

import { readAgentUsage, readWorkerUsage } from "../control/read-usage.ts";
import { usageQuerySchema, usageViewSchema } from "./api.ts";
import { namedParams, type RouteContext, replies, type TransferServer } from "./route-context.ts";

const kinds = [
  {
    tag: "workers",
    operationId: "getWorkerUsage",
    whose: "all instances of a worker",
    read: readWorkerUsage,
  },
  { tag: "agents", operationId: "getAgentUsage", whose: "a machine", read: readAgentUsage },
];

export function usageRoutes(server: TransferServer, { callers, now }: RouteContext): void {
  for (const { tag, operationId, whose, read } of kinds) {
    const schema = {
      tags: [tag],
      operationId,
      summary: `Get the CPU and memory usage of ${whose} for the last hour or day`,
      params: namedParams,
      querystring: usageQuerySchema,
      response: replies(usageViewSchema),
    };
    server.get(`/manage/${tag}/:name/usage`, { schema }, async (request) => {
      const { store } = await callers.of(request);
      return read(store, request.params.name, request.query.span, now());
    });
  }
}
