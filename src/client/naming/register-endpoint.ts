// Registers a server under a service name for as long as its process is alive.

import type { KeptKeys } from "../lease/kept-keys.ts";
import { encodeEndpoint, endpointPrefix, type ServiceEndpoint } from "./endpoint-record.ts";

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
