// Names of hosts and their addresses, as the machine's resolver knows them. Every component resolves names here:
// name-resolver.ts explains why none may leave that to Node.

import { isIP } from "node:net";
import { systemClock } from "../time/clock.ts";
import { createNameServers } from "./dns-query.ts";
import { NameResolver } from "./name-resolver.ts";
import { readResolverFiles } from "./resolver-config.ts";
import { SystemLookup, systemCalls } from "./system-lookup.ts";

export interface HostNames {
  /** In the resolver's order. Rejects when the name is not known. */
  addressesOf(name: string): Promise<readonly string[]>;
  /** Rejects when the address has no name. */
  namesOf(address: string): Promise<readonly string[]>;
}

const nameServers = createNameServers(systemClock);

/** Deno has no libuv thread pool to protect, and would ask the user's permission for each file that NameResolver reads. */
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
 * The address on which to listen for `host`. Pass the result to Node's `listen`, which would look a name up on the thread
 * pool. An IP address and the empty string (all interfaces) are returned unchanged.
 */
export async function addressToBind(host: string): Promise<string> {
  if (host === "" || isIP(host) !== 0) return host;
  const addresses = await systemHostNames.addressesOf(host);
  // A link-local address cannot be bound without its interface.
  return addresses.find((address) => !/^fe[89ab].:/i.test(address)) ?? (addresses[0] as string);
}
