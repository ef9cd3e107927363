// The dashboard as a Fastify plugin, which serves the page at / and its API under /api/. Every
// request runs with the signed-in user's permissions. The only state is the page's files, a few
// minutes of member metrics, and the names of users and of the workers' secrets. The plugin also sets
// security headers on each response and rejects cross-site changes.

import type { FastifyInstance, FastifyRequest } from "fastify";
import { type Logger, silentLogger } from "../../base/log/logger.ts";
import type { Client } from "../../client/index.ts";
import { SecretKeys } from "../../operations/key-files/secret-keys.ts";
import { LoadCollector } from "../../operations/load/load-collector.ts";
import { HostGuard } from "../../scheduler/transfer/http/host-guard.ts";
import { RequestTokens, rejectCrossSiteChange } from "../../scheduler/transfer/http/session.ts";
import { accessRoutes } from "./access-routes.ts";
import { bulkKeyRoutes } from "./bulk-key-routes.ts";
import { ClusterMonitor } from "./cluster-monitor.ts";
import { clusterRoutes } from "./cluster-routes.ts";
import { Downloads } from "./downloads.ts";
import { keyFileRoutes } from "./key-file-routes.ts";
import { keyRoutes } from "./key-routes.ts";
import { maintenanceRoutes } from "./maintenance-routes.ts";
import { pageRoutes } from "./page-routes.ts";
import { RequestError, toRequestError } from "./request-error.ts";
import type { RouteContext } from "./route-context.ts";
import { sessionRoutes } from "./session-routes.ts";

export interface DashboardOptions {
  /**
   * A client for the store. Its own credentials are used only to sign users in. The caller must
   * close it.
   */
  readonly client: Client;
  /** The sessions, if the server shares them with the REST API. */
  readonly tokens?: RequestTokens;
  /**
   * Host names under which the dashboard may be opened, in addition to IP addresses and the
   * machine's own name.
   */
  readonly hosts?: readonly string[];
  /** Fetches a member's /metrics, with the certificates that the members require. */
  readonly fetchText: (url: string, timeoutMs: number) => Promise<string>;
  /** Name of the CLI in the commands that the page suggests. The default is "portal". */
  readonly tool?: string | undefined;
  /** The logger for unexpected errors. */
  readonly log?: Logger;
}

const securityHeaders = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  "x-content-type-options": "nosniff",
  "x-frame-options": "DENY",
  "referrer-policy": "no-referrer",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
} as const;

/**
 * Registers the dashboard's page and API on a Fastify server:
 *
 *     await server.register(dashboardPlugin, { client, fetchText });
 */
export async function dashboardPlugin(
  server: FastifyInstance,
  options: DashboardOptions,
): Promise<void> {
  const { client, tokens = new RequestTokens(client), log = silentLogger } = options;
  const hostGuard = new HostGuard(options);
  const monitor = new ClusterMonitor({ client, fetchText: options.fetchText });
  const tokenOf = (request: FastifyRequest) => tokens.of(request, "dashboard");
  const context: RouteContext = {
    tokens,
    downloads: new Downloads(),
    tool: options.tool,
    monitor,
    load: new LoadCollector(client),
    secrets: new SecretKeys(),
    tokenOf,
    async clientOf(request) {
      const { token, party } = await tokens.identify(request, "dashboard");
      return client.as(token).onBehalfOf(party);
    },
  };
  server.addHook("onClose", () => monitor.close());
  server.addHook("onClose", () => context.load.close());
  server.addHook("onRequest", async (request, reply) => {
    reply.headers(securityHeaders);
    await checkOriginAndHost(request, hostGuard);
  });
  server.setErrorHandler(async (error, request, reply) => {
    const { status, reply: body } = toRequestError(error);
    if (status === 401) tokens.forget(request.headers);
    const { method, url } = request;
    if (status === 500) log.named("dashboard").error("a request failed", { method, url, error });
    const { code, message, hint } = body;
    const damage = code === "unavailable" && (await monitor.explainOutage());
    if (damage)
      return reply.code(status).send({ code, message: "The store is unavailable.", hint: damage });
    return reply.code(status).send({ code, message, hint });
  });
  await server.register(pageRoutes);
  await server.register(sessionRoutes, context);
  await server.register(accessRoutes, context);
  await server.register(maintenanceRoutes, context);
  await server.register(keyFileRoutes, context);
  await server.register(clusterRoutes, context);
  await server.register(keyRoutes, context);
  await server.register(bulkKeyRoutes, context);
}

async function checkOriginAndHost(request: FastifyRequest, hostGuard: HostGuard): Promise<void> {
  // Check the matched route instead of the raw URL, because a path can be encoded in many ways.
  const { url = "" } = request.routeOptions;
  // Any Host header is accepted for static files, which contain no data, and for sign-in, which
  // needs a password.
  const isOpen = !url.startsWith("/api/") || url === "/api/session";
  const refusal =
    rejectCrossSiteChange(request) ?? (isOpen ? undefined : await hostGuard.refuse(request));
  if (refusal) throw new RequestError(refusal.status, refusal);
}
