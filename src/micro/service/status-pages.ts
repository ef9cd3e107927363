// Serves GET /health and GET /metrics for load balancers, Kubernetes and Prometheus. They use a
// separate address, so that they are not exposed to the service's callers.

import { type Registry, register } from "prom-client";
import type { Logger } from "../../base/log/logger.ts";
import type { HttpHandler } from "../../rpc/http2/http-handler.ts";
import { listen } from "../../rpc/http2/listener.ts";
import type { Server } from "../server/server.ts";
import { networkAddressOf } from "../transport/calls/address.ts";

/**
 * The listener for /health and /metrics. /health returns 200 while the server is healthy, and 503
 * otherwise.
 */
export interface StatusPagesOptions {
  /**
   * The address to listen on. Use "0.0.0.0:9090" to allow remote access, or port 0 for a free port.
   */
  readonly address: string;
  /** The prom-client registry that /metrics exports. Default: the global registry. */
  readonly register?: Registry;
}

export interface StatusPages {
  /** The bound address, as "host:port". */
  readonly address: string;
  close(): Promise<void>;
}

/** Starts the listener. /health returns 200 while the server is healthy, and 503 otherwise. */
export async function openStatusPages(
  { address, register: registry = register }: StatusPagesOptions,
  server: Pick<Server, "isHealthy">,
  log: Logger,
): Promise<StatusPages> {
  const httpHandler: HttpHandler = async (request, reply) => {
    const path = request.path.split("?", 1)[0];
    if (path === "/health") {
      const { isHealthy } = server;
      const body = `${JSON.stringify({ health: String(isHealthy) })}\n`;
      reply.send(isHealthy ? 200 : 503, { "content-type": "application/json" }, body);
    } else if (path === "/metrics") {
      reply.send(200, { "content-type": registry.contentType }, await registry.metrics());
    } else {
      reply.send(404, { "content-type": "text/plain" }, "Not found: use /health or /metrics\n");
    }
  };
  const listener = await listen({ ...networkAddressOf(address), httpHandler }, { log });
  return { address: listener.address, close: () => listener.close(0) };
}
