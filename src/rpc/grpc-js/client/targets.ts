// Parses a channel's target, which is either an address that the transport understands or a name
// for a resolver that the application has registered. An invalid target does not throw. Instead,
// each call fails with the reason.

import { invokeCallback } from "../../../base/async/invoke-callback.ts";
import { formatAddress, hostOf } from "../../../base/text/address.ts";
import type { ResolverFactory, Resolvers } from "../../grpc/resolver/resolver.ts";
import { parseTargets, parseTargetUri } from "../../grpc/target.ts";
import type { ChannelOptions } from "../options.ts";
import { messageOf, type StatusObject } from "../statuses.ts";
import { type ServiceConfig, standardConfig } from "./service-config.ts";

export interface Target {
  /** The target, including its scheme. */
  readonly name: string;
  /**
   * The target to pass to the transport, together with `resolvers` if it needs a custom resolver.
   */
  readonly address: string;
  readonly resolvers?: Resolvers;
  /** The server's host name, used for certificate checks and call credentials. */
  readonly host: string;
}

export interface GrpcUri {
  scheme?: string;
  authority?: string;
  path: string;
}

export type SubchannelAddress = { host: string; port: number } | { path: string };
export type Endpoint = { addresses: SubchannelAddress[] };
export type StatusOr<Value> = { ok: true; value: Value } | { ok: false; error: StatusObject };

export type ResolverListener = (
  endpoints: StatusOr<Endpoint[]>,
  attributes: Record<string, unknown>,
  serviceConfig: StatusOr<ServiceConfig> | null,
  note: string,
) => boolean;

export interface Resolver {
  updateResolution(): void;
  destroy(): void;
}

export interface ResolverConstructor {
  new (target: GrpcUri, listener: ResolverListener, options: ChannelOptions): Resolver;
  getDefaultAuthority(target: GrpcUri): string;
}

/** Registered resolvers by scheme. The registry is process-wide, as in grpc-js. */
const registered = new Map<string, ResolverConstructor>();

export function registerResolver(scheme: string, resolver: ResolverConstructor): void {
  registered.set(scheme.toLowerCase(), resolver);
}

export function parseChannelTarget(text: string, options: ChannelOptions): Target {
  const { scheme = "", authority = "", path = "" } = parseTargetUri(text) ?? {};
  const CustomResolver = registered.get(scheme);
  if (CustomResolver !== undefined) {
    const uri = { scheme, ...(text.startsWith("//", scheme.length + 1) && { authority }), path };
    const host = hostOf(CustomResolver.getDefaultAuthority(uri));
    return {
      name: text,
      address: text,
      host,
      resolvers: { [scheme]: adaptResolver(CustomResolver, uri, options) },
    };
  }
  const name = /^(dns|ipv4|ipv6|unix|unix-abstract)$/.test(scheme) ? text : `dns:${text}`;
  try {
    // The transport would turn TLS on or off based on this scheme, overriding the credentials.
    if (/^https?:\/\//i.test(text)) throw new Error(`remove the ${scheme}:// prefix`);
    return { name, address: text, host: parseTargets(text, 443)[0]?.host || "localhost" };
  } catch (error) {
    const unusable = failingResolver(
      `Name resolution failed for target ${name}: ${messageOf(error)}`,
    );
    return { name, address: `unusable:${text}`, host: "", resolvers: { unusable } };
  }
}

export function subchannelAddressToString(address: SubchannelAddress): string {
  return "port" in address ? formatAddress(address.host, address.port) : address.path;
}

function adaptResolver(
  CustomResolver: ResolverConstructor,
  uri: GrpcUri,
  options: ChannelOptions,
): ResolverFactory {
  const authority = CustomResolver.getDefaultAuthority(uri);
  const endpointOf = (one: SubchannelAddress) => ({
    address: ("port" in one ? "" : "unix:") + subchannelAddressToString(one),
    authority,
  });
  return (_, listener) => {
    let isClosed = false;
    const onResult: ResolverListener = (found, _attributes, config) => {
      if (isClosed) return false;
      if (!found.ok) listener.onFailed(found.error.details);
      else {
        listener.onResolved({
          endpoints: found.value.flatMap(({ addresses }) => addresses.map(endpointOf)),
          ...(config?.ok && { serviceConfig: standardConfig(config.value, options) }),
        });
      }
      return found.ok && found.value.length > 0;
    };
    const resolver = new CustomResolver(uri, onResult, options);
    resolver.updateResolution();
    return {
      resolveNow: () => invokeCallback(() => resolver.updateResolution()),
      close() {
        isClosed = true;
        invokeCallback(() => resolver.destroy());
      },
    };
  };
}

function failingResolver(reason: string): ResolverFactory {
  return (_, listener) => {
    listener.onFailed(reason);
    return { resolveNow() {}, close() {} };
  };
}
