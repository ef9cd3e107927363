// Parses channel targets. These are the address forms that gRPC and etcd clients accept, and URIs
// whose scheme selects a resolver.

import { Status, StatusError } from "../../base/status.ts";
import { formatAddress, hostOf, parseAddress } from "../../base/text/address.ts";

/** The parsed address of one server. */
export interface Endpoint {
  /** The host of a TCP endpoint. It is "" for a Unix socket, which has a `path` instead. */
  readonly host: string;
  /** The TCP port, which a Unix socket does not use. */
  readonly port: number;
  /** The path of a Unix socket. A leading NUL byte denotes Linux's abstract namespace. */
  readonly path: string | undefined;
  /** The :authority header, unless the channel overrides it. */
  readonly authority: string;
  /**
   * The host name that the server's certificate must match. It is "" for a Unix socket without an
   * explicit authority.
   */
  readonly serverName: string;
  /** True for an "https://" target, false for "http://", and undefined for any other. */
  readonly secure: boolean | undefined;
}

/**
 * A parsed target for a custom resolver, in the form `scheme://authority/path` or `scheme:path`.
 */
export interface TargetUri {
  /** The original target string. */
  readonly text: string;
  /** The part before the first colon, in lower case. */
  readonly scheme: string;
  /** The URI's authority, or "" if it has none. */
  readonly authority: string;
  /** The URI's path, without the leading slash. */
  readonly path: string;
}

/**
 * Parses `host:port`, `[v6]:port`, `http://…`, `https://…`, `dns:///…`, `ipv4:a,b`, `ipv6:a,b`,
 * `unix:path`, `unix:///path` and `unix-abstract:name`. Throws a StatusError INVALID_ARGUMENT for
 * any other form, or if the port is missing and there is no `defaultPort`.
 */
export function parseTargets(
  targets: string | readonly string[],
  defaultPort?: number,
): Endpoint[] {
  const list = typeof targets === "string" ? [targets] : targets;
  const endpoints = list.flatMap((target) => parseTarget(target, defaultPort));
  if (endpoints.length === 0) throw invalidTarget("", "no address was specified");
  return endpoints;
}

/** Splits a target URI into its components. Returns undefined if the text has no scheme. */
export function parseTargetUri(text: string): TargetUri | undefined {
  const match = /^([a-z][a-z0-9+.-]*):(?:\/\/([^/]*)\/?)?(.*)$/is.exec(text);
  if (match === null) return undefined;
  const [, scheme = "", authority = "", path = ""] = match;
  return { text, scheme: scheme.toLowerCase(), authority, path: path.replace(/^\//, "") };
}

/**
 * Returns the endpoint with a different authority. With TLS, the server's certificate must match
 * that name.
 */
export function withAuthority(endpoint: Endpoint, authority: string): Endpoint {
  return { ...endpoint, authority, serverName: hostOf(authority) };
}

/** Formats an endpoint for display, as `host:port`, `[v6]:port` or `unix:path`. */
export function endpointText({ host, port, path }: Endpoint): string {
  if (path !== undefined) return `unix:${path.replace("\0", "@")}`;
  return formatAddress(host, port);
}

/** Formats an endpoint as a target that `parseTargets` accepts. */
export function targetText(endpoint: Endpoint): string {
  const { path, secure } = endpoint;
  if (path !== undefined)
    return path[0] === "\0" ? `unix-abstract:${path.slice(1)}` : `unix:${path}`;
  const scheme = secure === undefined ? "" : secure ? "https://" : "http://";
  return scheme + endpointText(endpoint);
}

export function invalidTarget(target: string, reason: string): StatusError {
  return new StatusError(
    Status.INVALID_ARGUMENT,
    `Cannot use target ${JSON.stringify(target)}: ${reason}`,
  );
}

function parseTarget(target: string, defaultPort: number | undefined): Endpoint[] {
  const scheme = /^([a-z0-9+.-]+):(?!\d+$)(\/\/)?/i.exec(target);
  const rest = scheme === null ? target : target.slice(scheme[0].length);
  switch (scheme?.[1]?.toLowerCase()) {
    case undefined:
      return [parseHostPort(target, target, undefined, defaultPort)];
    case "http":
    case "https": {
      const secure = target.toLowerCase().startsWith("https");
      const urlPort = defaultPort && (secure ? 443 : 80);
      return [parseHostPort(rest.replace(/\/.*$/, ""), target, secure, urlPort)];
    }
    case "unix":
    case "unixs":
      if (rest === "") throw invalidTarget(target, "the path is missing");
      return [unixEndpoint(rest)];
    case "unix-abstract":
      if (rest === "") throw invalidTarget(target, "the name is missing");
      return [unixEndpoint(`\0${rest}`)];
    case "dns":
      if (scheme?.[2] !== undefined && !rest.startsWith("/")) {
        throw invalidTarget(
          target,
          "a custom DNS server is not supported, so write dns:///host:port",
        );
      }
      return [parseHostPort(rest.replace(/^\//, ""), target, undefined, defaultPort)];
    case "ipv4":
    case "ipv6":
      return rest
        .replace(/^\//, "")
        .split(",")
        .map((one) => parseHostPort(one, target, undefined, defaultPort));
    default:
      // This also rejects targets such as "localhost:http", whose port is not a number.
      throw invalidTarget(target, "the scheme is unknown");
  }
}

function unixEndpoint(path: string): Endpoint {
  const authority = "localhost";
  return { host: "", port: 0, path, authority, serverName: "", secure: undefined };
}

function parseHostPort(
  text: string,
  target: string,
  secure: boolean | undefined,
  defaultPort: number | undefined,
): Endpoint {
  const address = parseAddress(text, defaultPort);
  if (typeof address === "string") throw invalidTarget(target, address);
  const { host, port } = address;
  if (host === "") throw invalidTarget(target, "it is not host:port");
  return { host, port, path: undefined, authority: text, serverName: host, secure };
}
