// Parses endpoints of the forms `host`, `host:port`, `http://…`, `https://…` and `unix:/path`.

import { formatAddress, parseRemoteAddress, splitScheme } from "../../base/text/address.ts";
import { invalidArgument, type PortalError } from "../errors.ts";

export const defaultPort = 2379;

export type Endpoint =
  | { readonly kind: "tcp"; readonly host: string; readonly port: number; readonly secure: boolean }
  | { readonly kind: "unix"; readonly path: string; readonly secure: boolean };

/** Parses an endpoint. Throws a `PortalError` with INVALID_ARGUMENT if it is malformed. */
export function parseEndpoint(text: string): Endpoint {
  const { scheme, rest } = splitScheme(text.trim());
  const secure = scheme.endsWith("s");
  if (scheme === "unix" || scheme === "unixs") {
    if (rest === "") throw invalid(text, "the socket path is missing");
    return { kind: "unix", path: rest, secure };
  }
  if (!["", "http", "https"].includes(scheme)) {
    throw invalid(text, `the scheme "${scheme}" is not supported; use http, https or unix`);
  }
  const address = parseRemoteAddress(rest.replace(/\/$/, ""), defaultPort);
  if (typeof address === "string") throw invalid(text, address);
  return { kind: "tcp", ...address, secure };
}

/** Splits a comma-separated list. A socket path keeps a comma unless an address clearly follows it. */
export function splitEndpoints(list: string): string[] {
  const separator = /^\s*unixs?:/i.test(list)
    ? /,(?=\s*(?:(?:unix|http)s?:|[^,/]+:\d+\s*(?:,|$)))/i
    : ",";
  return list
    .split(separator)
    .map((one) => one.trim())
    .filter(Boolean);
}

/** Formats an endpoint for messages, as `host:port` or the socket path. */
export function formatEndpoint(endpoint: Endpoint): string {
  if (endpoint.kind === "unix") return endpoint.path;
  return formatAddress(endpoint.host, endpoint.port);
}

function invalid(text: string, why: string): PortalError {
  return invalidArgument(`Cannot use endpoint "${text}": ${why}`);
}
