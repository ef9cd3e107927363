// Names of hosts and their addresses, as the machine's resolver knows them.

import { isIP } from "node:net";
import { nodeDns } from "./node-modules.ts";

export interface HostNames {
  /** In the resolver's order. Rejects when the name is not known. */
  addressesOf(name: string): Promise<readonly string[]>;
  /** Rejects when the address has no name. */
  namesOf(address: string): Promise<readonly string[]>;
}

export const systemHostNames: HostNames = {
  async addressesOf(name) {
    return (await nodeDns().promises.lookup(name, { all: true })).map((one) => one.address);
  },
  namesOf: (address) => nodeDns().promises.reverse(address),
};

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
