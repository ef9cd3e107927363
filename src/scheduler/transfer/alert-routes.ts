// The routes /metrics and /manage/webhook.

import { readMetrics } from "../alerts/metrics.ts";
import { readWebhook, removeWebhook, setWebhook, testWebhook } from "../alerts/webhook.ts";
import { webhookRequestSchema, webhookViewSchema } from "./operations-api.ts";
import {
  errorReplies,
  type RouteContext,
  replies,
  type TransferServer,
  textReply,
} from "./route-context.ts";

const tags = ["events"];
const url = "/manage/webhook";

export function alertRoutes(server: TransferServer, { callers, now }: RouteContext): void {
  server.get(
    "/metrics",
    {
      schema: {
        tags,
        operationId: "getMetrics",
        summary: "Get Prometheus metrics of workers, jobs and agents",
        response: textReply("text/plain", "The metrics in Prometheus's text format."),
      },
    },
    async (request, reply) => {
      const text = await readMetrics((await callers.of(request)).store, now());
      return reply.type("text/plain; version=0.0.4; charset=utf-8").send(text);
    },
  );

  server.get(
    url,
    {
      schema: {
        tags,
        operationId: "getWebhook",
        summary: "Get the webhook and the state of its deliveries",
        response: replies(webhookViewSchema),
      },
    },
    async (request) => readWebhook((await callers.of(request)).store),
  );

  server.put(
    url,
    {
      schema: {
        tags,
        operationId: "setWebhook",
        summary: "Set the URL that receives alerts",
        body: webhookRequestSchema,
        response: replies(webhookViewSchema),
      },
    },
    async (request) => {
      const caller = await callers.of(request);
      await setWebhook(caller, request.body.url);
      return readWebhook(caller.store);
    },
  );

  server.delete(
    url,
    {
      schema: {
        tags,
        operationId: "removeWebhook",
        summary: "Remove the webhook and discard its queued alerts",
        response: { ...errorReplies, 204: { type: "null", description: "It was removed." } },
      },
    },
    async (request, reply) => {
      await removeWebhook(await callers.of(request));
      return reply.code(204).send();
    },
  );

  server.post(
    `${url}/test`,
    {
      schema: {
        tags,
        operationId: "testWebhook",
        summary: "Queue a test alert",
        response: replies(webhookViewSchema, 202),
      },
    },
    async (request, reply) => {
      const caller = await callers.of(request);
      await testWebhook(caller);
      return reply.code(202).send(await readWebhook(caller.store));
    },
  );
}
