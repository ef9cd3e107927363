// Transfer's REST API, as a fastify plugin. All state is in the store, so Transfers are
// interchangeable and any of them may exit at any time.

import swagger from "@fastify/swagger";
import type { FastifyInstance } from "fastify";
import { type Logger, silentLogger } from "../../../base/log/logger.ts";
import type { Client } from "../../../client/client.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import type { Store } from "../../shared/store/store.ts";
import { Callers } from "../http/callers.ts";
import { errorReply } from "../http/error-reply.ts";
import { HostGuard } from "../http/host-guard.ts";
import { type RequestTokens, rejectCrossSiteChange } from "../http/session.ts";
import { plainSerializer, type ZodTypes, zodValidator } from "../http/zod-schemas.ts";
import { alertRoutes } from "./alert-routes.ts";
import { artifactRoute } from "./artifact-route.ts";
import { deployRoute } from "./deploy-route.ts";
import { logRoute } from "./log-route.ts";
import { documentOptions } from "./openapi.ts";
import { clusterRoutes, instanceRoutes, signalRoute } from "./operation-routes.ts";
import { appRoutes, overviewRoutes, usageRoutes } from "./overview-routes.ts";
import { type RouteContext, routeAdder, type TransferServer } from "./route-context.ts";
import { WatchFeeds } from "./watch-feeds.ts";
import { watchRoute } from "./watch-route.ts";
import { workerRoutes } from "./worker-routes.ts";

export interface TransferOptions {
  /**
   * Store for anonymous requests. It must carry no credentials, so that these requests fail once
   * authentication is on.
   */
  readonly store: Store;
  /**
   * Client for acting as callers that send a token or a password. The owner remains responsible for
   * closing it.
   */
  readonly client?: Client;
  /** The sessions, if the server shares them with a dashboard. */
  readonly tokens?: RequestTokens;
  /**
   * Host names to accept in addition to the machine's own. Requests for other names must be
   * authenticated.
   */
  readonly hosts?: readonly string[];
  readonly clock?: Clock;
  readonly log?: Logger;
}

/** The fastify plugin. Use it as `server.register(transferRoutes, options)`. */
export async function transferRoutes(
  parent: FastifyInstance,
  options: TransferOptions,
): Promise<void> {
  const { clock = systemClock, log = silentLogger } = options;
  const server: TransferServer = parent.withTypeProvider<ZodTypes>();
  const callers = new Callers(options, clock);
  const feeds = new WatchFeeds(clock);
  const hostGuard = new HostGuard(options);
  const route = routeAdder(server, callers);
  const sentBodies = new WeakMap<object, unknown>();
  const context: RouteContext = { route, callers, feeds, sentBodies, now: () => clock.wallNow() };

  server.addHook("preValidation", async (request) => void sentBodies.set(request, request.body));
  server.setValidatorCompiler(zodValidator);
  server.setSerializerCompiler(plainSerializer);
  server.setErrorHandler((error, request, reply) => {
    const { status, body, isBug } = errorReply(error);
    const { method, url } = request;
    if (status === 401) callers.forget(request);
    if (isBug) log.named("scheduler/transfer").error("a request failed", { method, url, error });
    void reply.code(status).send(body);
  });
  server.addHook("onRequest", async (request, reply) => {
    const refusal = rejectCrossSiteChange(request) ?? (await hostGuard.refuse(request));
    if (!refusal) return;
    const { status, ...body } = refusal;
    return reply.code(status).send(body);
  });
  server.addHook("preClose", () => feeds.close());
  server.addHook("onClose", () => callers.close());
  acceptEmptyJson(server);

  await server.register(swagger, documentOptions);
  workerRoutes(context);
  deployRoute(context, clock);
  instanceRoutes(context);
  clusterRoutes(server, context);
  artifactRoute(server, context);
  logRoute(server, context);
  signalRoute(context);
  usageRoutes(context);
  appRoutes(context);
  overviewRoutes(context);
  alertRoutes(context);
  watchRoute(server, context);
  server.get("/openapi.json", { schema: { hide: true } }, async () => server.swagger());
}

/**
 * Treats an empty JSON body as an object without fields, as sent by `curl -X POST -H "Content-Type:
 * application/json"`.
 */
function acceptEmptyJson(server: TransferServer): void {
  const parse = server.getDefaultJsonParser("error", "error");
  server.addContentTypeParser("application/json", { parseAs: "string" }, (request, body, done) => {
    if (body.length === 0) done(null, undefined);
    else parse(request, body as string, done);
  });
}
