// How an endpoint of a service stands in the store, byte for byte as etcd's Go package naming/endpoints
// writes it, so that Go programs and ours find each other: under `<service>/<anything>`, in JSON with the
// fields Op (0: it is there), Addr and Metadata.

import { hostOf, isWildcardHost, parseRemoteAddress } from "../../base/text/address.ts";
import { toText } from "../bytes.ts";
import { invalidArgument } from "../errors.ts";

export interface ServiceEndpoint {
  /** `host:port`, as clients reach it. */
  readonly address: string;
  /** Anything that JSON can say. A `weight` in it is the endpoint's share of the calls, for balancers that weigh. */
  readonly metadata?: unknown;
}

/**
 * Only this form is written and believed: other targets of channels could lead clients to their own machine's sockets, or
 * past TLS, if somebody wrote them here.
 */
function isHostPort(address: unknown): address is string {
  return typeof address === "string" && typeof parseRemoteAddress(address) !== "string";
}

/** What all endpoints of a service begin with. Throws a PortalError (INVALID_ARGUMENT) for a service without a name. */
export function endpointPrefix(service: string): string {
  const name = service.replace(/^\/+|\/+$/g, "");
  if (name !== "") return `${name}/`;
  throw invalidArgument("Cannot find a service: its name is empty");
}

/** Throws a PortalError (INVALID_ARGUMENT) for an address that clients could not use. */
export function encodeEndpoint({ address, metadata = null }: ServiceEndpoint): string {
  if (!isHostPort(address) || isWildcardHost(hostOf(address))) {
    const text = `Cannot register ${JSON.stringify(address)}: give host:port, as clients reach it`;
    throw invalidArgument(text);
  }
  return JSON.stringify({ Op: 0, Addr: address, Metadata: metadata });
}

/** Undefined for what is no endpoint. */
export function decodeEndpoint(value: Uint8Array): ServiceEndpoint | undefined {
  let record: unknown;
  try {
    record = JSON.parse(toText(value));
  } catch {
    return undefined;
  }
  if (typeof record !== "object" || record === null) return undefined;
  const { Op = 0, Addr, Metadata } = record as Record<string, unknown>;
  if (Op !== 0 || !isHostPort(Addr)) return undefined;
  return { address: Addr, metadata: Metadata ?? undefined };
}

/** 1 when nothing is said about it. */
export function weightOf({ metadata }: ServiceEndpoint): number {
  const weight = (metadata as { readonly weight?: unknown } | null | undefined)?.weight;
  return typeof weight === "number" && weight > 0 ? weight : 1;
}
