// The part of grpc-js's `experimental` namespace that custom resolvers and credentials need.

import {
  type Endpoint,
  type StatusOr,
  type SubchannelAddress,
  subchannelAddressToString,
} from "./client/targets.ts";
import { Metadata } from "./metadata.ts";
import type { PartialStatusObject } from "./statuses.ts";

export { BackoffTimeout } from "./backoff-timeout.ts";
export * from "./balancers/policies.ts";
export * from "./certificates/certificate-provider.ts";
export * from "./certificates/provider-credentials.ts";
export { registerAdminService } from "./channelz.ts";
export type { SecureConnector, SecureConnectResult } from "./client/handshake.ts";
export {
  createResolver,
  type Endpoint,
  type Resolver,
  type ResolverListener,
  registerResolver,
  type StatusOr,
  type SubchannelAddress,
  subchannelAddressToString,
} from "./client/targets.ts";
export { log, trace } from "./logging.ts";
export { type GrpcUri, type HostPort, splitHostPort, uriToString } from "./target-uri.ts";

/** Wraps a successful result for a `ResolverListener`. */
export function statusOrFromValue<Value>(value: Value): StatusOr<Value> {
  return { ok: true, value };
}

/** Wraps a failure for a `ResolverListener`, adding empty metadata if it has none. */
export function statusOrFromError<Value>(status: PartialStatusObject): StatusOr<Value> {
  return { ok: false, error: { ...status, metadata: status.metadata ?? new Metadata() } };
}

/** Formats an endpoint's addresses as a list in brackets. */
export function endpointToString({ addresses }: Endpoint): string {
  return `[${addresses.map(subchannelAddressToString).join(", ")}]`;
}

/** Returns true if one of the endpoint's addresses equals `address`. */
export function endpointHasAddress({ addresses }: Endpoint, address: SubchannelAddress): boolean {
  return addresses.map(subchannelAddressToString).includes(subchannelAddressToString(address));
}
