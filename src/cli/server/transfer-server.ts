// One HTTP server for the scheduler's REST calls and, beside them, the dashboard. Keeps nothing: any number may run.

import type { SecureContextOptions, Server as TlsServer } from "node:tls";
import fastify, { type FastifyInstance } from "fastify";
import type { Logger } from "../../base/log/logger.ts";
import type { Client } from "../../client/client.ts";
import { dashboardPlugin } from "../../dashboard/index.ts";
import { addressToBind } from "../../io/dns/host-names.ts";
import { followClusterWorker } from "../../io/net/cluster-worker.ts";
import { keepDescriptorReserve } from "../../io/net/descriptor-reserve.ts";
import { tcpKeepAliveMs } from "../../io/net/dial.ts";
import { limitHeaders, maxHeaderBytes } from "../../io/net/http-header-limits.ts";
import { RejectionLog } from "../../io/net/rejection-log.ts";
import { trustIntermediates } from "../../io/net/tls-trust.ts";
import { systemClock } from "../../io/time/clock.ts";
import { ClientStore } from "../../scheduler/store/client-store.ts";
import { transferRoutes } from "../../scheduler/transfer/routes.ts";
import { fetchPage } from "../../store/proxy/fetch-metrics.ts";
import { limitBodies } from "./request-bodies.ts";

export interface TransferServerOptions {
  readonly host: string;
  /** 0: any that is free. */
  readonly port: number;
  readonly tls?: Pick<SecureContextOptions, "cert" | "key" | "ca"> | undefined;
  /** Names under which it is opened, beside addresses and the machine's own. */
  readonly hosts: readonly string[];
  readonly hasDashboard: boolean;
  /** How the command line tool is called, in the commands that the page offers. Default "portal". */
  readonly tool?: string | undefined;
}

export interface RunningTransfer {
  readonly url: string;
  close(): Promise<void>;
}

const limits = {
  bodyLimit: 4 * 1024 * 1024,
  /** For a request to arrive as a whole. */
  requestTimeout: 30_000,
  /** Longer than proxies and Go's clients keep theirs. */
  keepAliveTimeout: 620_000,
  /** For a part of it to start. None: on a busy machine 10 s may not do, and nothing is wrong then. */
  pluginTimeout: 0,
} as const;
const maxConnections = 10_000;
const maxBodiesBytes = 128 * 1024 * 1024;

/** Rejects with the system's error when the address can not be had. The client stays the caller's to close. */
export async function openTransferServer(
  options: TransferServerOptions,
  { client, log }: { readonly client: Client; readonly log: Logger },
): Promise<RunningTransfer> {
  const { host, port, tls, hosts, hasDashboard, tool } = options;
  const http = { maxHeaderSize: maxHeaderBytes };
  const common = {
    ...limits,
    http,
    // Whoever watches or follows a log would hold up the end.
    forceCloseConnections: true,
    // Left to limitHeaders.
    clientErrorHandler() {},
  };
  const https = tls && { ...http, ...tls, requestCert: tls.ca !== undefined };
  const server: FastifyInstance = fastify({ ...common, ...(https && { https }) } as typeof common);
  if (tls) trustIntermediates(server.server as unknown as TlsServer, tls);
  server.server.on("connection", (socket) => socket.setKeepAlive(true, tcpKeepAliveMs));
  server.server.maxConnections = maxConnections;
  limitHeaders(server.server, (status, message) => ({
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ code: status === 503 ? "unavailable" : "invalid", message }),
  }));
  limitBodies(server, { bodyLimit: limits.bodyLimit, bytesMax: maxBodiesBytes });
  server.setNotFoundHandler((request, reply) =>
    reply.code(404).send({
      code: "not-found",
      message: `There is nothing at ${request.method} ${request.url.slice(0, 200)}`,
      hint: "/openapi.json lists what there is",
    }),
  );
  // As nobody: what a request may do hangs on the token that it brings.
  const nobody = client.as("");
  await server.register(transferRoutes, { store: new ClientStore(nobody), client, hosts, log });
  const fetchText = (url: string, timeoutMs: number) => fetchMetrics(url, client, timeoutMs);
  if (hasDashboard) await server.register(dashboardPlugin, { client, hosts, fetchText, log, tool });
  else server.get("/", async () => ({ message: "Portal Transfer", calls: "/openapi.json" }));
  const rejections = new RejectionLog(log, "rejected connection", systemClock);
  keepDescriptorReserve(server.server, "clients", (rejected) => rejections.report(rejected));
  // Fastify listens on every address of "localhost", provided that it is given the name.
  const address = host === "localhost" ? host : await addressToBind(host);
  const url = await server.listen({ host: address, port, exclusive: port === 0 });
  if (port === 0) followClusterWorker(server.server);
  server.server.on("error", (error) => log.warn("could not accept a connection", { error }));
  return {
    url,
    async close() {
      await server.close();
      await nobody.close();
    },
  };
}

/** A member's page, with the certificates that the client has for its members. */
async function fetchMetrics(url: string, { tls }: Client, timeoutMs: number): Promise<string> {
  const { status, body } = await fetchPage(url, tls ?? {}, timeoutMs);
  if (status !== 200) throw new Error(`${url} answered ${status}`);
  return body.toString();
}
