// Which resolver a target needs. A list of targets is taken as it is: names in it are looked up with each
// connection. A single target is resolved by its scheme; without one it is a host name, or an address.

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

/** Starts a resolver. */
export type StartResolver = (listener: ResolverListener, world: ResolverWorld) => Resolver;

export interface ChooseResolverOptions {
  /** Of one's own; they go before the schemes that are built in. */
  readonly resolvers?: Resolvers | undefined;
  readonly dns?: DnsResolverOptions | undefined;
  /** Names that a proxy looks up: this machine may not know them. */
  readonly isProxied?: (endpoint: Endpoint) => boolean;
  readonly hostNames?: HostNames | undefined;
  readonly textRecords?: TextRecords | undefined;
}

/** gRPC's, whether there is TLS or not. */
const defaultPort = 443;

/** Throws a StatusError INVALID_ARGUMENT when the target can not be read. */
export function chooseResolver(
  target: string | readonly string[],
  options: ChooseResolverOptions = {},
): StartResolver {
  if (typeof target !== "string") {
    if (!Array.isArray(target) || target.some((one) => typeof one !== "string")) {
      throw invalidTarget(String(target), 'give a string such as "host:port", or an array of them');
    }
    parseTargets(target);
    return fixed(target);
  }
  const uri = parseTargetUri(target);
  const scheme = uri?.scheme ?? "";
  const custom = Object.hasOwn(options.resolvers ?? {}, scheme) && options.resolvers?.[scheme];
  if (uri !== undefined && custom) {
    return (listener, world) => custom(uri, listener, world);
  }
  const endpoints = parseTargetsOr(target, options.resolvers);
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
  return (listener, world) =>
    new DnsResolver(first, dns, { ...world, hostNames, textRecords }, listener);
}

function parseTargetsOr(target: string, resolvers: Resolvers | undefined) {
  try {
    return parseTargets(target, defaultPort);
  } catch (error) {
    const scheme = /^(etcd|portal):\/\//i.exec(target)?.[1];
    if (scheme === undefined || resolvers?.[scheme] !== undefined) throw error;
    throw invalidTarget(target, "give the channel `resolvers: channelResolvers(client)` for it");
  }
}

/** Addresses that do not change. */
function fixed(addresses: readonly string[]): StartResolver {
  return (listener) => {
    listener.onResolved({ endpoints: addresses.map((address) => ({ address })) });
    return { resolveNow() {}, close() {} };
  };
}
