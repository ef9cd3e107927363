// Resolves host names and addresses as the machine's resolver does. Every component must resolve
// names here instead of leaving that to Node. name-resolver.ts explains why.

import { isIP } from "node:net";
import { systemClock } from "../time/clock.ts";
import { createNameServers } from "./dns-query.ts";
import { NameResolver } from "./name-resolver.ts";
import { readResolverFiles } from "./resolver-config.ts";
import { SystemLookup, systemCalls } from "./system-lookup.ts";

export interface HostNames {
  /**
   * Returns the addresses of a name, in the resolver's order. Rejects if the name cannot be
   * resolved.
   */
  addressesOf(name: string): Promise<readonly string[]>;
  /** Returns the names of an address. Rejects if it has none. */
  namesOf(address: string): Promise<readonly string[]>;
}

const nameServers = createNameServers(systemClock);

/**
 * Deno has no libuv thread pool to protect, and would ask the user's permission for each file that
 * NameResolver reads.
 */
export const systemHostNames: HostNames =
  process.versions.deno === undefined
    ? new NameResolver({
        clock: systemClock,
        readFiles: readResolverFiles,
        nameServers,
        system: new SystemLookup(systemClock, systemCalls),
      })
    : { addressesOf: systemCalls.onThreadPool, namesOf: nameServers.namesOf };

/**
 * Returns the address on which to listen for `host`. Pass the result to Node's `listen`, which
 * would otherwise look the name up on the thread pool. An IP address and the empty string (all
 * interfaces) are returned unchanged.
 */
export async function addressToBind(host: string): Promise<string> {
  if (host === "" || isIP(host) !== 0) return host;
  const addresses = await systemHostNames.addressesOf(host);
  // A link-local address cannot be bound without its interface.
  return addresses.find((address) => !/^fe[89ab].:/i.test(address)) ?? (addresses[0] as string);
}
