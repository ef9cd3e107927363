// The syntax of grpc-js's targets and bind addresses, and its translation to the transport's syntax.

import { formatAddress } from "../../base/text/address.ts";

/** A target in the form `[scheme:][//authority/]path`. */
export interface GrpcUri {
  /** The part before the colon, which selects the resolver. */
  scheme?: string;
  /** The part between `//` and the next slash. */
  authority?: string;
  /** The name or address to resolve. */
  path: string;
}

/** The result of `splitHostPort`. */
export interface HostPort {
  /** A host name or an IP address, without brackets. */
  host: string;
  /** The TCP port, if the text had one. */
  port?: number;
}

/** Splits `[scheme:][//authority/]path`. Returns undefined if the text is empty. */
export function parseUri(text: string): GrpcUri | undefined {
  const [, scheme, authority, path] =
    /^(?:([a-z\d+.-]+):)?(?:\/\/([^/]*)\/)?(.+)$/i.exec(text) ?? [];
  if (path === undefined) return undefined;
  return {
    ...(scheme !== undefined && { scheme }),
    ...(authority !== undefined && { authority }),
    path,
  };
}

/** Formats a target as `[scheme:][//authority/]path`. */
export function uriToString({ scheme, authority, path }: GrpcUri): string {
  return (
    (scheme === undefined ? "" : `${scheme}:`) +
    (authority === undefined ? "" : `//${authority}/`) +
    path
  );
}

/** Splits `host`, `host:port`, `[v6]`, `[v6]:port` or a bare IPv6 address. Returns null otherwise. */
export function splitHostPort(text: string): HostPort | null {
  if (/^(?!\[).*:.*:/.test(text)) return { host: text };
  const match = /^(?:\[([^\]]*:[^\]]*)\]|(?!\[)([^:]*))(?::(\d+))?$/.exec(text);
  if (match === null) return null;
  const host = match[1] ?? match[2] ?? "";
  return match[3] === undefined ? { host } : { host, port: Number(match[3]) };
}

/**
 * Rewrites the forms that only grpc-js accepts: an authority before the path, which it ignores, and
 * IPv6 addresses without brackets. Any other text is returned unchanged.
 */
export function toTransportTarget(text: string): string {
  const { scheme, authority, path = "" } = parseUri(text) ?? {};
  if (scheme === "unix") return authority ? `unix:${path}` : text;
  if (scheme === "dns") return authority || isBareIpv6(path) ? `dns:${bracketed(path)}` : text;
  if (scheme === "ipv4" || scheme === "ipv6")
    return `${scheme}:${path.split(",").map(bracketed).join(",")}`;
  return bracketed(text);
}

function isBareIpv6(text: string): boolean {
  return /^[\da-f]*:[\da-f]*:[\da-f:.]*$/i.test(text) && /::|(:.*){7}/.test(text);
}

function bracketed(address: string): string {
  return isBareIpv6(address) ? formatAddress(address, 443) : address;
}
