// The routes /metrics and /manage/webhook.

import { webhookRequestSchema, webhookViewSchema } from "../../commands/api/operations-api.ts";
import {
  readWebhook,
  removeWebhook,
  setWebhook,
  testWebhook,
} from "../../commands/monitoring/webhook.ts";
import { readMetrics } from "./metrics.ts";
import { errorReplies, type RouteContext, replies, textReply } from "./route-context.ts";

const tags = ["events"];
const url = "/manage/webhook";

export function alertRoutes({ route, now }: RouteContext): void {
  route("GET", "/metrics", {
    tags,
    operationId: "getMetrics",
    summary: "Get Prometheus metrics of workers, jobs and agents",
    response: textReply("text/plain", "The metrics in Prometheus's text format."),
    handle: async ({ store }, _, reply) => {
      const text = await readMetrics(store, now());
      return reply.type("text/plain; version=0.0.4; charset=utf-8").send(text);
    },
  });

  route("GET", url, {
    tags,
    operationId: "getWebhook",
    summary: "Get the webhook and the state of its deliveries",
    response: replies(webhookViewSchema),
    handle: async ({ store }) => readWebhook(store),
  });

  route("PUT", url, {
    tags,
    operationId: "setWebhook",
    summary: "Set the URL that receives alerts",
    body: webhookRequestSchema,
    response: replies(webhookViewSchema),
    handle: async (caller, request) => {
      await setWebhook(caller, request.body.url, request.body.resolved);
      return readWebhook(caller.store);
    },
  });

  route("DELETE", url, {
    tags,
    operationId: "removeWebhook",
    summary: "Remove the webhook and discard its queued alerts",
    response: { ...errorReplies, 204: { type: "null", description: "It was removed." } },
    handle: async (caller, _, reply) => {
      await removeWebhook(caller);
      return reply.code(204).send();
    },
  });

  route("POST", `${url}/test`, {
    tags,
    operationId: "testWebhook",
    summary: "Queue a test alert",
    response: replies(webhookViewSchema, 202),
    handle: async (caller, _, reply) => {
      await testWebhook(caller);
      return reply.code(202).send(await readWebhook(caller.store));
    },
  });
}
