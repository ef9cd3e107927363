// Decides what a site's settings mean for one request. Caddy's configuration is the same for all
// sites, because changing it would close WebSockets. The forwarder therefore selects Caddy's
// features per request, with response headers that front-door/rule-routes.ts acts on.

import { hostOf } from "../../../base/text/address.ts";
import { isIpAddress, networkMatcher } from "../../../io/net/ip-address.ts";
import type { EndpointRecord } from "../../shared/model/endpoint-records.ts";
import { domainsOf, hasRules, type Site } from "../../shared/model/site.ts";

export type SiteRules = NonNullable<ReturnType<typeof siteRules>>;

export type Visitor = Readonly<{ address: string; scheme: string }>;
export type Answer = Readonly<{ status: number; headers: Record<string, string>; body?: string }>;

const defaultPage = `<!doctype html><meta name="viewport" content="width=device-width">
<title>Down for maintenance</title><h1>Down for maintenance</h1><p>Please try again in a few minutes.`;
const pageHeaders = { "Content-Type": "text/html; charset=utf-8", "Cache-Control": "no-store" };
const maxHops = 16;

/**
 * Returns the rules for a worker's endpoint records, or undefined if it needs none. They follow the
 * newest generation that is ready, so a deploy or rollback switches all files at once.
 */
export function siteRules(records: readonly EndpointRecord[], machine: string) {
  // Within a generation, an instance on this machine saves a hop.
  const rank = (it: EndpointRecord) =>
    (it.state === "ready" ? 2 ** 40 : 0) + it.generation * 2 + Number(it.machine === machine);
  const serving = records.toSorted((a, b) => rank(b) - rank(a))[0];
  const page = records.find((it) => it.maintenance !== undefined)?.maintenance;
  const { site = {}, files } = serving ?? {};
  if (!hasRules(site) && page === undefined) return undefined;
  const [main] = domainsOf(site);
  const redirects = new Map(domainsOf({ redirects: site.redirects }).map((it) => [it.host, it]));
  const prefixes = Object.keys(site.static ?? {}).map((path) => path.replace(/\/?$/, "/"));
  const fileHeaders = {
    "Portal-Files": files ?? "",
    ...(site.compress && { "Portal-Compress": "1" }),
  };
  /**
   * Returns the response to a request that no instance should get. `authority` is the value of the
   * Host header, and `target` is the path with its query.
   */
  const answer = (authority: string, target: string, scheme: string): Answer | undefined => {
    const [, host = "", port = ""] = /^([^:]*?)\.?(:\d+)?$/.exec(authority.toLowerCase()) ?? [];
    const from = redirects.get(host);
    if (from && main) {
      const to = from.scheme === main.scheme ? `${scheme}://${main.host}${port}` : main.address;
      // Browsers would otherwise keep the redirect forever, and loop if the names are swapped.
      return { status: 308, headers: { Location: to + target, "Cache-Control": "max-age=3600" } };
    }
    const body = page === "" ? defaultPage : page;
    if (body) return { status: 503, headers: { ...pageHeaders, "Retry-After": "60" }, body };
    // Caddy replaces this response. A Caddy that is not configured yet must not report a success.
    const isFile = files && prefixes.some((prefix) => target.startsWith(prefix));
    return isFile ? { status: 503, headers: fileHeaders } : undefined;
  };
  const remoteCopy = files && serving?.machine !== machine ? serving : undefined;
  const visitor = visitorBehind(site.trustedProxies);
  return { compresses: !!site.compress, visitor, answer, remoteCopy };
}

/**
 * Returns a function that finds the visitor from a connection's peer and from the values that this
 * peer has sent as X-Forwarded-For and X-Forwarded-Proto. Each proxy appends its own peer, so the
 * list is read from its end, and only while a trusted proxy vouches for the next entry.
 */
function visitorBehind(proxies: Site["trustedProxies"] = []) {
  const isTrusted = networkMatcher(proxies);
  return (peer: Visitor, claimedFor: string, claimedProto: string): Visitor => {
    if (proxies.length === 0 || !isTrusted(peer.address)) return peer;
    // Some load balancers add the client's port.
    const claimed = claimedFor.split(",").slice(-maxHops);
    const hops = [...claimed.map((it) => hostOf(it.trim())), peer.address];
    const address = hops.findLast((it, at) => !isTrusted(it) || !isIpAddress(hops[at - 1] ?? ""));
    const scheme = /(?:^|,)\s*(https?)$/.exec(claimedProto)?.[1];
    return { address: address ?? peer.address, scheme: scheme ?? peer.scheme };
  };
}
