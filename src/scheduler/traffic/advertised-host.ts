// Chooses the host at which other machines reach an agent's instances.

import { hostOf, splitScheme } from "../../base/text/address.ts";
import { isExternalAddress, isLocalHost } from "../../io/net/ip-address.ts";
import { loopback } from "../model/ports.ts";

/**
 * Returns the local address from which the agent reaches the store, or the loopback address if the
 * store is only on this machine. `endpoints` is a comma-separated list.
 */
export async function advertisedHost(
  endpoints: string,
  outboundAddress: (host: string) => Promise<string | undefined>,
): Promise<string> {
  for (const endpoint of endpoints.split(",")) {
    const { scheme, rest } = splitScheme(endpoint);
    const host = hostOf(rest.replace(/\/$/, ""));
    if (scheme.startsWith("unix") || host === "" || isLocalHost(host)) continue;
    const address = await outboundAddress(host);
    if (address !== undefined && isExternalAddress(address)) return address;
  }
  return loopback;
}
