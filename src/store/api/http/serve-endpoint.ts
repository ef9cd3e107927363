// Serves a request from a table of endpoints, for both members and the proxy. Metrics are
// compressed with gzip if the client accepts it.

import { promisify } from "node:util";
import type { HttpHandler, HttpReply, HttpRequest } from "../../../rpc/http2/http-handler.ts";
import { type Endpoint, type EndpointRequest, notFound } from "./endpoint.ts";
import { parseTarget } from "./request-target.ts";

/** Returns a handler that serves these endpoints without any host or origin checks. */
export function handlerOf(endpoints: ReadonlyMap<string, Endpoint>): HttpHandler {
  return (request, reply) => {
    const { path, query, location } = parseTarget(request.path);
    if (location !== undefined) return reply.send(307, { location }, "");
    return serveEndpoint(endpoints, path, query, request, reply, {});
  };
}

/** Serves the endpoint at `path`, or 404. The `common` headers are added to the reply. */
export async function serveEndpoint(
  endpoints: ReadonlyMap<string, Endpoint>,
  path: string,
  query: string,
  { method, headers, secure }: HttpRequest,
  reply: HttpReply,
  common: Readonly<Record<string, string>>,
): Promise<void> {
  const endpoint = endpoints.get(path);
  const request: EndpointRequest = {
    method,
    path,
    query: new URLSearchParams(query),
    headers,
    secure,
  };
  const answer = endpoint === undefined ? notFound : await endpoint(request);
  const all = { ...common, ...answer.headers };
  if (!path.endsWith("/metrics") || !acceptsGzip(headers["accept-encoding"])) {
    return reply.send(answer.status, all, answer.body);
  }
  const { gzip } = await import("node:zlib");
  const compressed = await promisify(gzip)(answer.body);
  reply.send(
    answer.status,
    { ...all, "content-encoding": "gzip", vary: "accept-encoding" },
    compressed,
  );
}

function acceptsGzip(accepted = ""): boolean {
  const offer = /(?:^|,)\s*gzip\s*(?:;\s*q=([\d.]+)\s*)?(?:,|$)/i.exec(accepted.slice(0, 256));
  return offer !== null && Number(offer[1] ?? 1) > 0;
}
