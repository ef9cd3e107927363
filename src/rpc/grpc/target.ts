// What a channel connects to: the forms of an address that gRPC and etcd clients accept, and the URIs
// whose scheme says who knows the addresses.

import { Status, StatusError } from "../../base/status.ts";
import { formatAddress, hostOf, parseAddress } from "../../base/text/address.ts";

export interface Endpoint {
  /** Host and port, or the path of a unix socket. */
  readonly host: string;
  readonly port: number;
  /** One that begins with a zero byte is in Linux's abstract namespace. */
  readonly path: string | undefined;
  /** What goes into :authority unless the channel names another. */
  readonly authority: string;
  /** The host that its certificate must bear; "" for a unix socket that nobody gave a name. */
  readonly serverName: string;
  /** From "https://" or "http://"; undefined when the target does not say. */
  readonly secure: boolean | undefined;
}

/** A target whose scheme is one of the channel's own resolvers: `scheme://authority/path` or `scheme:path`. */
export interface TargetUri {
  /** As it was written. */
  readonly text: string;
  readonly scheme: string;
  /** "" when there is none. */
  readonly authority: string;
  /** Without the slash that leads it. */
  readonly path: string;
}

/**
 * Reads `host:port`, `[v6]:port`, `http://…`, `https://…`, `dns:///…`, `ipv4:a,b`, `ipv6:a,b`, `unix:path`,
 * `unix:///path` and `unix-abstract:name`. Throws a StatusError INVALID_ARGUMENT on anything else, also where the port is
 * missing, unless there is a `defaultPort`.
 */
export function parseTargets(
  targets: string | readonly string[],
  defaultPort?: number,
): Endpoint[] {
  const list = typeof targets === "string" ? [targets] : targets;
  const endpoints = list.flatMap((target) => parseTarget(target, defaultPort));
  if (endpoints.length === 0) throw invalidTarget("", "there is none");
  return endpoints;
}

/** Undefined when the text has no scheme. */
export function parseTargetUri(text: string): TargetUri | undefined {
  const match = /^([a-z][a-z0-9+.-]*):(?:\/\/([^/]*)\/?)?(.*)$/is.exec(text);
  if (match === null) return undefined;
  const [, scheme = "", authority = "", path = ""] = match;
  return { text, scheme: scheme.toLowerCase(), authority, path: path.replace(/^\//, "") };
}

/** The same address under another name: with TLS its certificate must bear that one. */
export function namedEndpoint(endpoint: Endpoint, authority: string): Endpoint {
  return { ...endpoint, authority, serverName: hostOf(authority) };
}

/** `host:port`, `[v6]:port` or `unix:path`, for people. */
export function endpointText({ host, port, path }: Endpoint): string {
  if (path !== undefined) return `unix:${path.replace("\0", "@")}`;
  return formatAddress(host, port);
}

/** The endpoint as a target of its own. */
export function targetText(endpoint: Endpoint): string {
  const { path, secure } = endpoint;
  if (path !== undefined)
    return path[0] === "\0" ? `unix-abstract:${path.slice(1)}` : `unix:${path}`;
  const scheme = secure === undefined ? "" : secure ? "https://" : "http://";
  return scheme + endpointText(endpoint);
}

export function invalidTarget(target: string, why: string): StatusError {
  return new StatusError(
    Status.INVALID_ARGUMENT,
    `Cannot use target ${JSON.stringify(target)}: ${why}`,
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
        throw invalidTarget(target, "another DNS server can not be chosen; write dns:///host:port");
      }
      return [parseHostPort(rest.replace(/^\//, ""), target, undefined, defaultPort)];
    case "ipv4":
    case "ipv6":
      return rest.split(",").map((one) => parseHostPort(one, target, undefined, defaultPort));
    default:
      // "localhost:http" and the like have no scheme but no port either.
      throw invalidTarget(target, "the scheme is not known");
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
