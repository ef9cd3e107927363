// Serves a request from a table of endpoints, for both members and the proxy. Metrics are
// compressed with gzip if the client accepts it.

import { posix } from "node:path";
import { promisify } from "node:util";
import type { HttpHandler, HttpReply, HttpRequest } from "../../../rpc/http2/http-handler.ts";
import { type Endpoint, type EndpointReply, type EndpointRequest, notFound } from "./endpoint.ts";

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
  onAnswer?: (answer: EndpointReply) => void,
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
  onAnswer?.(answer);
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

export interface HttpTarget {
  /** The percent-decoded path, or the raw path if an escape is malformed. */
  readonly path: string;
  readonly query: string;
  /** The redirect target if the path is not canonical. */
  readonly location: string | undefined;
  readonly isMalformed: boolean;
}

/**
 * Parses an HTTP request target as Go's servers do. A path that is not canonical is redirected to
 * its canonical form. For example, a client whose base URL ends in a slash requests "//health".
 */
export function parseTarget(target: string): HttpTarget {
  // Proxies may send an absolute URL.
  const local = target.startsWith("/") ? target : target.replace(/^https?:\/\/[^/?]*/i, "");
  const question = local.indexOf("?");
  const escaped = question < 0 ? local : local.slice(0, question);
  const search = local.slice(escaped.length);
  const clean =
    escaped.startsWith("/") && /\/[/.]/.test(escaped) ? posix.normalize(escaped) : escaped;
  // Escape backslashes and tabs, because browsers would treat a redirect to "/\name" as another
  // host.
  const location =
    clean === escaped ? undefined : clean.replace(/[\\\t]/g, encodeURIComponent) + search;
  const query = search.slice(1);
  try {
    return { path: decodeURIComponent(escaped), query, location, isMalformed: false };
  } catch {
    return { path: escaped, query, location, isMalformed: true };
  }
}
