// Parses the http, https, unix and unixs URLs that a member listens on and advertises, with etcd's
// rules and error messages.

import { formatAddress, isWildcardHost, parseAddress } from "../../base/text/address.ts";

/** One address to listen on. */
export interface ListenUrl {
  /** The URL as it was written, without surrounding whitespace. */
  readonly url: string;
  readonly secure: boolean;
  readonly target:
    | { readonly kind: "tcp"; readonly host: string; readonly port: number }
    | { readonly kind: "unix"; readonly path: string };
}

/** Parses one URL. Returns an error message if it is invalid. */
export function parseListenUrl(text: string): ListenUrl | string {
  const url = text.trim();
  const match = /^([A-Za-z][A-Za-z0-9+.-]*):(?:\/\/)?(.*)$/.exec(url);
  const scheme = match?.[1]?.toLowerCase();
  const rest = match?.[2] ?? "";
  if (scheme === "unix" || scheme === "unixs") {
    if (rest === "") return `the socket's path is missing: ${url}`;
    return { url, secure: scheme === "unixs", target: { kind: "unix", path: rest } };
  }
  if (scheme !== "http" && scheme !== "https") {
    return `URL scheme must be http, https, unix, or unixs: ${url}`;
  }
  const slash = rest.indexOf("/");
  const authority = slash === -1 ? rest : rest.slice(0, slash);
  const address = parseAddress(authority);
  if (typeof address === "string") {
    return `URL address does not have the form "host:port": ${url}`;
  }
  if (slash !== -1) return `URL must not contain a path: ${url}`;
  return {
    url,
    secure: scheme === "https",
    target: { kind: "tcp", ...address },
  };
}

/**
 * Parses a comma-separated list of URLs, then deduplicates and sorts it as etcd does. Returns an
 * error message if a URL is invalid.
 */
export function parseListenUrls(text: string): readonly ListenUrl[] | string {
  const parsed = new Map<string, ListenUrl>();
  for (const part of text.split(",")) {
    const one = parseListenUrl(part);
    if (typeof one === "string") return one;
    parsed.set(one.url, one);
  }
  return [...parsed.values()].sort((a, b) => (a.url < b.url ? -1 : 1));
}

/**
 * Parses a list of native protocol addresses, which may also be "host:port", tcp://host:port or
 * tls://host:port. Returns an error message if one is invalid.
 */
export function parseNativeUrls(text: string): readonly ListenUrl[] | string {
  const parsed: ListenUrl[] = [];
  for (const part of text.split(",")) {
    const url = part
      .trim()
      .replace(/^http:/, "tcp:")
      .replace(/^https:/, "tls:");
    const asHttp = /^\w+:\/\/|^unixs?:/.test(url) ? url : `tcp://${url}`;
    const one = parseListenUrl(asHttp.replace(/^tcp:/, "http:").replace(/^tls:/, "https:"));
    if (typeof one === "string")
      return `${part.trim()} is not a valid address: it must be host:port or tls://host:port`;
    parsed.push({ ...one, url: asHttp });
  }
  return parsed;
}

/**
 * Returns the default addresses of the native protocol: port 2378 on each host that serves clients
 * on port 2379.
 */
export function defaultNativeUrls(clientUrls: readonly ListenUrl[]): readonly ListenUrl[] {
  return clientUrls.flatMap(({ secure, target }) => {
    if (target.kind !== "tcp" || target.port !== defaultClientPort) return [];
    const url = `${secure ? "tls" : "tcp"}://${formatAddress(target.host, defaultNativePort)}`;
    return [{ url, secure, target: { ...target, port: defaultNativePort } }];
  });
}

const defaultClientPort = 2379;
const defaultNativePort = 2378;

/** Returns whether the URL's host means all of the machine's addresses. */
export function isWildcard(listen: ListenUrl): boolean {
  return listen.target.kind === "tcp" && isWildcardHost(listen.target.host);
}

export function isIpAddress(host: string): boolean {
  if (/^\d+(\.\d+){3}$/.test(host)) return host.split(".").every((part) => Number(part) <= 255);
  return host.includes(":") && URL.canParse(`http://[${host}]/`);
}
