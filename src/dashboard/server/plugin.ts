// The dashboard as a fastify plugin: the page at / and what it asks for under /api/. Everything is done as the person
// who is signed in; nothing is kept here but the page and some minutes of the members' figures. Says of each reply what
// a browser may do with it, and refuses what another site's page asks for.

import type { FastifyInstance, FastifyRequest } from "fastify";
import { type Logger, silentLogger } from "../../base/log/logger.ts";
import type { Client } from "../../client/index.ts";
import { HostGuard } from "../../scheduler/transfer/host-guard.ts";
import { RequestTokens, rejectCrossSiteChange } from "../../scheduler/transfer/session.ts";
import { ClusterMonitor } from "./cluster-monitor.ts";
import { clusterRoutes } from "./cluster-routes.ts";
import { fetchText } from "./fetch-text.ts";
import { keyRoutes } from "./key-routes.ts";
import { pageRoutes } from "./page-routes.ts";
import { RequestError, toRequestError } from "./request-error.ts";
import type { RouteContext } from "./route-context.ts";
import { sessionRoutes } from "./session-routes.ts";

export interface DashboardOptions {
  /** Of the store. Its own user is used for nothing but to sign others in. Stays the caller's to close. */
  readonly client: Client;
  /** Whether the routes of Transfer are on this server: the page then shows workers and agents. Default true. */
  readonly hasScheduler?: boolean;
  /** Names under which people open the dashboard, beside addresses and the machine's own name. */
  readonly hosts?: readonly string[];
  /** Fetches a member's /metrics. Give one that knows your certificates when members speak TLS. */
  readonly fetchText?: (url: string, timeoutMs: number) => Promise<string>;
  /** How the command line tool is called, in the commands that the page offers. Default "portal". */
  readonly tool?: string | undefined;
  /** For what nobody expected. */
  readonly log?: Logger;
}

const HEADERS = {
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
 * ```ts
 * await server.register(dashboardPlugin, { client });
 * ```
 */
export async function dashboardPlugin(
  server: FastifyInstance,
  options: DashboardOptions,
): Promise<void> {
  const { client, log = silentLogger } = options;
  const tokens = new RequestTokens(client);
  const hostGuard = new HostGuard(options);
  const monitor = new ClusterMonitor({ client, fetchText: options.fetchText ?? fetchText });
  const tokenOf = (request: FastifyRequest) => tokens.of(request.headers, request.ip);
  const context: RouteContext = {
    client,
    tokens,
    hasScheduler: options.hasScheduler ?? true,
    tool: options.tool,
    monitor,
    tokenOf,
    clientOf: async (request) => client.as(await tokenOf(request)),
  };
  server.addHook("onClose", () => monitor.close());
  server.addHook("onRequest", async (request, reply) => {
    reply.headers(HEADERS);
    await refuse(request, hostGuard);
  });
  server.setErrorHandler((error, request, reply) => {
    const { status, reply: body } = toRequestError(error);
    if (status === 401) tokens.forget(request.headers);
    const { method, url } = request;
    if (status === 500) log.named("dashboard").error("a request failed", { method, url, error });
    const { code, message, hint } = body;
    return reply.code(status).send({ code, message, hint });
  });
  await server.register(pageRoutes);
  await server.register(sessionRoutes, context);
  await server.register(clusterRoutes, context);
  await server.register(keyRoutes, context);
}

async function refuse(request: FastifyRequest, hostGuard: HostGuard): Promise<void> {
  // The route that was found: an address can be written in many ways.
  const { url = "" } = request.routeOptions;
  // The page itself holds nothing, and signing in needs a password: both are open under any name.
  const isOpen = !url.startsWith("/api/") || url === "/api/session";
  const refusal =
    rejectCrossSiteChange(request) ?? (isOpen ? undefined : await hostGuard.refuse(request));
  if (refusal) throw new RequestError(refusal.status, refusal);
}
