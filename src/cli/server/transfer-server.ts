// The HTTP server for the scheduler's REST API and the dashboard. It is stateless, so any number of
// instances may run.

import type { SecureContextOptions, Server as TlsServer } from "node:tls";
import fastify, { type FastifyInstance } from "fastify";
import type { Logger } from "../../base/log/logger.ts";
import type { HostPort } from "../../base/text/address.ts";
import type { Client } from "../../client/client.ts";
import { dashboardPlugin } from "../../dashboard/server/plugin.ts";
import { addressToBind } from "../../io/dns/host-names.ts";
import { followClusterWorker } from "../../io/net/cluster-worker.ts";
import { keepDescriptorReserve } from "../../io/net/descriptor-reserve.ts";
import { tcpKeepAliveMs } from "../../io/net/dial.ts";
import { limitHeaders, maxHeaderBytes } from "../../io/net/http-header-limits.ts";
import { RejectionLog } from "../../io/net/rejection-log.ts";
import { trustIntermediates } from "../../io/net/tls-trust.ts";
import { systemClock } from "../../io/time/clock.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { limitBodies } from "../../scheduler/transfer/http/request-bodies.ts";
import { RequestTokens } from "../../scheduler/transfer/http/session.ts";
import { transferRoutes } from "../../scheduler/transfer/rest/routes.ts";
import { httpGetText } from "../../store/proxy/fetch-metrics.ts";
import { shareConnections } from "./share-connections.ts";

export interface TransferServerOptions {
  readonly host: string;
  /** Port to listen on. 0 selects a free port. */
  readonly port: number;
  readonly tls?: Pick<SecureContextOptions, "cert" | "key" | "ca"> | undefined;
  /** Host names that requests may use, in addition to IP addresses and this machine's own name. */
  readonly hosts: readonly string[];
  readonly hasDashboard: boolean;
  /** Name of the CLI in the commands that the dashboard suggests. The default is "portal". */
  readonly tool?: string | undefined;
}

export interface RunningTransfer {
  readonly url: string;
  close(): Promise<void>;
}

const limits = {
  bodyLimit: 4 * 1024 * 1024,
  /** Time allowed for a whole request to arrive. */
  requestTimeout: 30_000,
  /**
   * Longer than the idle timeouts of proxies and Go clients, so that they close a connection first.
   */
  keepAliveTimeout: 620_000,
  /**
   * Disables Fastify's plugin startup timeout. A busy machine can exceed the default of 10 s
   * without any fault.
   */
  pluginTimeout: 0,
} as const;
const maxConnections = 10_000;
const maxBodiesBytes = 128 * 1024 * 1024;

/**
 * Starts the server. Rejects with the system error if it cannot listen. The caller remains
 * responsible for closing `client`.
 */
export async function openTransferServer(
  options: TransferServerOptions,
  { client, log }: { readonly client: Client; readonly log: Logger },
): Promise<RunningTransfer> {
  const { tls, hosts, hasDashboard, tool } = options;
  const server = createServer(tls);
  shareConnections(server.server, maxConnections - 1);
  limitBodies(server, { bodyLimit: limits.bodyLimit, maxBytes: maxBodiesBytes });
  server.setNotFoundHandler((request, reply) =>
    reply.code(404).send({
      code: "not-found",
      message: `No route for ${request.method} ${request.url.slice(0, 200)}`,
      hint: "/openapi.json lists the available routes",
    }),
  );
  // The routes use a client without credentials, so a request has only the permissions of its own
  // token.
  const anonymous = client.as("");
  // The dashboard's page also calls the REST API, so both must know its sessions.
  const tokens = new RequestTokens(client);
  const store = new ClientStore(anonymous);
  await server.register(transferRoutes, { store, client, tokens, hosts, log });
  const fetchText = (url: string, timeoutMs: number) =>
    httpGetText(url, client.tls ?? {}, timeoutMs);
  if (hasDashboard)
    await server.register(dashboardPlugin, { client, tokens, hosts, fetchText, log, tool });
  else server.get("/", async () => ({ message: "Portal Transfer", calls: "/openapi.json" }));
  const url = await listen(server, options, log);
  return {
    url,
    async close() {
      await server.close();
      await anonymous.close();
    },
  };
}

/** Creates a server with Transfer's limits and no routes. */
export function createServer(tls: TransferServerOptions["tls"]): FastifyInstance {
  const http = { maxHeaderSize: maxHeaderBytes };
  const common = {
    ...limits,
    http,
    // Open watches and log streams would otherwise block the shutdown.
    forceCloseConnections: true,
    // limitHeaders handles client errors.
    clientErrorHandler() {},
  };
  const https = tls && { ...http, ...tls, requestCert: tls.ca !== undefined };
  const server: FastifyInstance = fastify({ ...common, ...(https && { https }) } as typeof common);
  if (tls) trustIntermediates(server.server as unknown as TlsServer, tls);
  server.server.on("connection", (socket) => socket.setKeepAlive(true, tcpKeepAliveMs));
  // Node caches the address at its first use, and cannot look it up once the client has left.
  server.server.prependListener("request", ({ socket }) => socket.remoteAddress);
  server.server.maxConnections = maxConnections;
  limitHeaders(server.server, (status, message) => ({
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ code: status === 503 ? "unavailable" : "invalid", message }),
  }));
  return server;
}

/** Resolves to the server's URL. */
export async function listen(server: FastifyInstance, { host, port }: HostPort, log: Logger) {
  const rejections = new RejectionLog(log, "rejected connection", systemClock);
  keepDescriptorReserve(server.server, "clients", (rejected) => rejections.report(rejected));
  // Fastify listens on every address of "localhost", provided that it is given the name.
  const address = host === "localhost" ? host : await addressToBind(host);
  const url = await server.listen({ host: address, port, exclusive: port === 0 });
  if (port === 0) followClusterWorker(server.server);
  server.server.on("error", (error) => log.warn("could not accept a connection", { error }));
  return url;
}
