// Parses a channel's target, which is either an address that the transport understands or a name
// for a resolver that the application has registered. An invalid target does not throw. Instead,
// each call fails with the reason.

import { invokeCallback } from "../../../base/async/invoke-callback.ts";
import { formatAddress, hostOf } from "../../../base/text/address.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { chooseResolver } from "../../grpc/resolver/choose-resolver.ts";
import type {
  ResolverFactory,
  Resolvers,
  Resolver as TransportResolver,
} from "../../grpc/resolver/resolver.ts";
import { parseTargets } from "../../grpc/target.ts";
import { Status } from "../constants.ts";
import { Metadata } from "../metadata.ts";
import type { ChannelOptions } from "../options.ts";
import { messageOf, type StatusObject } from "../statuses.ts";
import {
  type GrpcUri,
  parseUri,
  splitHostPort,
  toTransportTarget,
  uriToString,
} from "../target-uri.ts";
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
  /** The :authority of all calls, if it differs from the address that each is sent to. */
  readonly authority?: string | undefined;
  /** The parsed form of `name`, which custom credentials and resolvers receive. */
  readonly uri: GrpcUri;
  /** The error that a custom resolver last reported, unless it has recovered. */
  resolverError?: StatusObject | undefined;
}

/** A TCP address or the path of a Unix socket. */
export type SubchannelAddress =
  | {
      /** A host name or an IP address, without brackets. */
      host: string;
      /** The server's TCP port. */
      port: number;
    }
  | {
      /** The path of a Unix socket. */
      path: string;
    };
/** One server that a resolver has found. */
export type Endpoint = {
  /** The server's addresses. The channel treats each as a separate endpoint. */
  addresses: SubchannelAddress[];
};
/** Either a value or the status that explains its absence. */
export type StatusOr<Value> =
  | {
      /** Marks a success. */
      ok: true;
      /** The result of the successful operation. */
      value: Value;
    }
  | {
      /** Marks a failure. */
      ok: false;
      /** The code and the message of the failure. */
      error: StatusObject;
    };

/**
 * Receives a resolver's result, and returns true if it accepted at least one endpoint. A channel
 * ignores `attributes` and `note`.
 */
export type ResolverListener = (
  endpoints: StatusOr<Endpoint[]>,
  attributes: Record<string, unknown>,
  serviceConfig: StatusOr<ServiceConfig> | null,
  note: string,
) => boolean;

/** Finds the endpoints of a channel's target, and reports the full list whenever it changes. */
export interface Resolver {
  /** Requests a lookup. The channel calls it at the start and after connection failures. */
  updateResolution(): void;
  /** Stops the resolver. The channel ignores its later results. */
  destroy(): void;
}

/** The class of a custom resolver, as `registerResolver` takes it. */
export interface ResolverConstructor {
  new (target: GrpcUri, listener: ResolverListener, options: ChannelOptions): Resolver;
  /** Returns the `:authority` header for calls to this target. */
  getDefaultAuthority(target: GrpcUri): string;
}

/** Registered resolvers by scheme. The registry is process-wide, as in grpc-js. */
const registered = new Map<string, ResolverConstructor>();

/** Makes all later channels of the process use this resolver for targets with the scheme. */
export function registerResolver(scheme: string, resolver: ResolverConstructor): void {
  registered.set(scheme.toLowerCase(), resolver);
}

/** Creates the resolver for a target, which is how a custom resolver builds on another one. */
export function createResolver(
  target: GrpcUri,
  listener: ResolverListener,
  options: ChannelOptions,
): Resolver {
  const CustomResolver = registered.get(target.scheme?.toLowerCase() ?? "");
  if (CustomResolver !== undefined) return new CustomResolver(target, listener, options);
  if (!builtInSchemes.test(target.scheme ?? ""))
    throw new Error(`No resolver could be created for target ${uriToString(target)}`);
  return builtInResolver(uriToString(target), listener);
}

const builtInSchemes = /^(dns|ipv4|ipv6|unix|unix-abstract)$/;

/** Throws if the target is empty. */
export function parseChannelTarget(text: string, options: ChannelOptions): Target {
  const written = parseUri(text);
  if (written === undefined) throw new Error(`Could not parse target name "${text}"`);
  const scheme = written.scheme?.toLowerCase() ?? "";
  const hasScheme = registered.has(scheme) || builtInSchemes.test(scheme);
  const uri = hasScheme ? written : { scheme: "dns", path: text };
  const name = uriToString(uri);
  // An application may also replace the resolver of the default scheme.
  const CustomResolver = registered.get(hasScheme ? scheme : "dns");
  if (CustomResolver !== undefined) {
    const host = hostOf(CustomResolver.getDefaultAuthority(uri));
    const resolvers: Record<string, ResolverFactory> = {};
    const target = { name, uri, address: name, host, resolvers };
    resolvers[hasScheme ? scheme : "dns"] = adaptResolver(CustomResolver, target, options);
    return target;
  }
  try {
    // The transport would turn TLS on or off based on this scheme, overriding the credentials.
    if (/^https?:\/\//i.test(text)) throw new Error(`remove the ${scheme}:// prefix`);
    const address = toTransportTarget(text);
    const [first, second] = parseTargets(address, 443);
    return {
      name,
      uri,
      address,
      host: first?.host || "localhost",
      authority: second && first?.authority,
    };
  } catch (error) {
    const unusable = failingResolver(targetErrorOf(uri, messageOf(error)));
    return { name, uri, address: `unusable:${text}`, host: "", resolvers: { unusable } };
  }
}

function targetErrorOf(uri: GrpcUri, cause: string): string {
  const { scheme, path } = uri;
  if (scheme === "ipv4" || scheme === "ipv6") {
    const invalid = path.split(",").find((one) => !splitHostPort(one)?.host);
    return `Failed to parse ${scheme} address ${invalid ?? path}`;
  }
  if (splitHostPort(path) === null) return `Failed to parse DNS address ${uriToString(uri)}`;
  return `Name resolution failed for target ${uriToString(uri)}: ${cause}`;
}

/** Presents one of the transport's resolvers as a resolver of grpc-js. */
function builtInResolver(name: string, listener: ResolverListener): Resolver {
  const report = (result: StatusOr<Endpoint[]>) => process.nextTick(listener, result, {}, null, "");
  const onFailed = () => {
    const details = `Name resolution failed for target ${name}`;
    report({ ok: false, error: { code: Status.UNAVAILABLE, details, metadata: new Metadata() } });
  };
  const endpointOf = ({ address }: { address: string }): Endpoint => ({
    addresses: parseTargets(address).map(({ host, port, path }) =>
      path === undefined ? { host, port } : { path },
    ),
  });
  let running: TransportResolver | undefined;
  return {
    updateResolution() {
      if (running !== undefined) return running.resolveNow();
      try {
        running = chooseResolver(toTransportTarget(name))(
          {
            onResolved: ({ endpoints }) => report({ ok: true, value: endpoints.map(endpointOf) }),
            onFailed,
          },
          { clock: systemClock, random: Math.random },
        );
      } catch {
        onFailed();
      }
    },
    destroy() {
      running?.close();
      running = undefined;
    },
  };
}

/** Formats an address as `host:port`, or returns the path of a Unix socket. */
export function subchannelAddressToString(address: SubchannelAddress): string {
  return "port" in address ? formatAddress(address.host, address.port) : address.path;
}

function adaptResolver(
  CustomResolver: ResolverConstructor,
  target: Target,
  options: ChannelOptions,
): ResolverFactory {
  const { uri } = target;
  const authority = CustomResolver.getDefaultAuthority(uri);
  const endpointOf = (one: SubchannelAddress) => ({
    address: ("port" in one ? "" : "unix:") + subchannelAddressToString(one),
    authority,
  });
  return (_, listener) => {
    let isClosed = false;
    const onResult: ResolverListener = (found, _attributes, config) => {
      if (isClosed) return false;
      target.resolverError = found.ok ? undefined : found.error;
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
