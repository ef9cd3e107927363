// Registers and encodes service endpoints exactly as etcd's Go package naming/endpoints does, so
// that Go and Node programs can discover each other.
//
// A record is stored under `<service>/<any suffix>`. It is a JSON object with the fields Op (0
// means "add"), Addr and Metadata.

import { toJson } from "../../base/encoding/strict-json.ts";
import { hostOf, isWildcardHost, parseRemoteAddress } from "../../base/text/address.ts";
import { parseJson } from "../bytes.ts";
import { invalidArgument } from "../errors.ts";
import type { KeptKeys } from "../lease/kept-keys.ts";

/** One server of a service, as `registerEndpoint` publishes it. */
export interface ServiceEndpoint {
  /** The `host:port` address at which clients reach the endpoint. */
  readonly address: string;
  /**
   * Any JSON value. Weighted balancers use its `weight` property as the endpoint's share of the
   * calls.
   */
  readonly metadata?: unknown;
}

/**
 * Reports whether an address has the form `host:port`, the only one that is written or accepted.
 * Other channel targets in a malicious record could direct clients to local sockets or bypass TLS.
 */
function isHostPort(address: unknown): address is string {
  return typeof address === "string" && typeof parseRemoteAddress(address) !== "string";
}

/**
 * Returns the key prefix of a service's endpoints. Throws a `PortalError` with INVALID_ARGUMENT if
 * the name is empty.
 */
export function endpointPrefix(service: string): string {
  const name = service.replace(/^\/+|\/+$/g, "");
  if (name !== "") return `${name}/`;
  throw invalidArgument("Cannot find a service: its name is empty");
}

/**
 * Encodes an endpoint record. Throws a `PortalError` with INVALID_ARGUMENT if clients could not
 * connect to the address.
 */
export function encodeEndpoint({ address, metadata = null }: ServiceEndpoint): string {
  if (!isHostPort(address) || isWildcardHost(hostOf(address))) {
    const text = `Cannot register ${JSON.stringify(address)}: pass the host:port at which clients reach the server`;
    throw invalidArgument(text);
  }
  return toJson({ Op: 0, Addr: address, Metadata: metadata });
}

/** Decodes an endpoint record. Returns undefined if the value is not a valid record. */
export function decodeEndpoint(value: Uint8Array): ServiceEndpoint | undefined {
  let record: unknown;
  try {
    record = parseJson(value);
  } catch {
    return undefined;
  }
  if (typeof record !== "object" || record === null) return undefined;
  const { Op = 0, Addr, Metadata } = record as Record<string, unknown>;
  if (Op !== 0 || !isHostPort(Addr)) return undefined;
  return { address: Addr, metadata: Metadata ?? undefined };
}

/** Returns the endpoint's weight, which defaults to 1. */
export function weightOf({ metadata }: ServiceEndpoint): number {
  const weight = (metadata as { readonly weight?: unknown } | null | undefined)?.weight;
  return typeof weight === "number" && weight > 0 ? weight : 1;
}

/**
 * Registers an endpoint and resolves, once clients can discover it, to a function that deregisters
 * it. `KeptKeys.put` describes the behaviour while the store is unreachable.
 *
 * The key ends with the address, so a restarted server overwrites its previous record.
 *
 * ```ts
 * const keys = new KeptKeys(client);
 * const leave = await registerEndpoint(keys, "shop/orders", { address: "10.0.0.5:9000" });
 * ...
 * await leave(); // Then wait for the calls in flight and close the server.
 * ```
 */
export async function registerEndpoint(
  keys: KeptKeys,
  service: string,
  endpoint: ServiceEndpoint,
): Promise<() => Promise<void>> {
  const key = endpointPrefix(service) + endpoint.address;
  await keys.put(key, encodeEndpoint(endpoint));
  return () => keys.delete(key);
}
