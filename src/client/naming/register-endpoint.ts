// Makes a server known under its service's name for as long as it lives.

import type { KeptKeys } from "../kept-keys.ts";
import { encodeEndpoint, endpointPrefix, type ServiceEndpoint } from "./endpoint-record.ts";

/**
 * Resolves when clients can find the endpoint; see `KeptKeys.put` for what happens when the store is away. The address is also
 * the key's end, so a server that starts again replaces what it left.
 *
 * ```ts
 * const keys = new KeptKeys(client);
 * const leave = await registerEndpoint(keys, "shop/orders", { address: "10.0.0.5:9000" });
 * ...
 * await leave(); // no new calls; then wait for those under way, and close the server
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
