// The part of grpc-js's `experimental` namespace that custom resolvers need.

import type { GrpcUri, StatusOr } from "./client/targets.ts";
import { Metadata } from "./metadata.ts";
import type { PartialStatusObject } from "./statuses.ts";

export {
  type Endpoint,
  type GrpcUri,
  type Resolver,
  type ResolverListener,
  registerResolver,
  type StatusOr,
  type SubchannelAddress,
  subchannelAddressToString,
} from "./client/targets.ts";
export { log } from "./logging.ts";

export function statusOrFromValue<Value>(value: Value): StatusOr<Value> {
  return { ok: true, value };
}

export function statusOrFromError<Value>(status: PartialStatusObject): StatusOr<Value> {
  return { ok: false, error: { ...status, metadata: status.metadata ?? new Metadata() } };
}

export function uriToString({ scheme, authority, path }: GrpcUri): string {
  return (
    (scheme === undefined ? "" : `${scheme}:`) +
    (authority === undefined ? "" : `//${authority}/`) +
    path
  );
}
