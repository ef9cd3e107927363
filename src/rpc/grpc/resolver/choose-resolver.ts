// Chooses the resolver for a target. An array of addresses is used as it is, and its host names are
// looked up on each connection attempt. A single target is resolved according to its scheme.
// Without a scheme, it is a host name or an IP address.

import { isHostName } from "../../../base/text/address.ts";
import { type HostNames, systemHostNames } from "../../../io/dns/host-names.ts";
import { createTextRecords, type TextRecords } from "../../../io/dns/txt-records.ts";
import {
  type Endpoint,
  invalidTarget,
  parseTargets,
  parseTargetUri,
  targetText,
} from "../target.ts";
import { DnsResolver, type DnsResolverOptions } from "./dns-resolver.ts";
import type { Resolver, ResolverListener, Resolvers, ResolverWorld } from "./resolver.ts";

/** Starts a resolver that reports to `listener`. */
export type StartResolver = (listener: ResolverListener, dependencies: ResolverWorld) => Resolver;

export interface ChooseResolverOptions {
  /** Custom resolvers, which take precedence over the built-in schemes. */
  readonly resolvers?: Resolvers | undefined;
  readonly dns?: DnsResolverOptions | undefined;
  /**
   * Returns true if the endpoint is reached through a proxy. The proxy then resolves the name,
   * which local DNS may not know.
   */
  readonly isProxied?: (endpoint: Endpoint) => boolean;
  readonly hostNames?: HostNames | undefined;
  readonly textRecords?: TextRecords | undefined;
}

/** gRPC's default port, with or without TLS. */
const defaultPort = 443;

/**
 * Returns a function that starts the target's resolver. Throws a StatusError INVALID_ARGUMENT if
 * the target is invalid.
 */
export function chooseResolver(
  target: string | readonly string[],
  options: ChooseResolverOptions = {},
): StartResolver {
  if (typeof target !== "string") {
    if (!Array.isArray(target) || target.some((one) => typeof one !== "string")) {
      throw invalidTarget(String(target), 'pass a string such as "host:port", or an array of them');
    }
    parseTargets(target);
    return fixed(target);
  }
  const uri = parseTargetUri(target);
  const scheme = uri?.scheme ?? "";
  const custom = Object.hasOwn(options.resolvers ?? {}, scheme) && options.resolvers?.[scheme];
  if (uri !== undefined && custom) {
    return (listener, dependencies) => custom(uri, listener, dependencies);
  }
  const endpoints = parseBuiltInTarget(target, options.resolvers);
  const [first] = endpoints;
  if (
    first === undefined ||
    endpoints.length > 1 ||
    !isHostName(first.host) ||
    options.isProxied?.(first)
  ) {
    return fixed(endpoints.map(targetText));
  }
  const { dns = {}, hostNames = systemHostNames, textRecords = createTextRecords() } = options;
  return (listener, dependencies) =>
    new DnsResolver(first, dns, { ...dependencies, hostNames, textRecords }, listener);
}

function parseBuiltInTarget(target: string, resolvers: Resolvers | undefined) {
  try {
    return parseTargets(target, defaultPort);
  } catch (error) {
    const scheme = /^(etcd|portal):\/\//i.exec(target)?.[1];
    if (scheme === undefined || resolvers?.[scheme] !== undefined) throw error;
    throw invalidTarget(
      target,
      "this scheme needs the channel option `resolvers: channelResolvers(client)`",
    );
  }
}

/** Returns a resolver for a fixed list of addresses. */
function fixed(addresses: readonly string[]): StartResolver {
  return (listener) => {
    listener.onResolved({ endpoints: addresses.map((address) => ({ address })) });
    return { resolveNow() {}, close() {} };
  };
}
