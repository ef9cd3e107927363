// Classifies IP addresses that are given as text.

import { BlockList, isIP } from "node:net";
import { nodeOs } from "../node-modules.ts";

const localAddresses = new BlockList();
localAddresses.addSubnet("127.0.0.0", 8, "ipv4");
localAddresses.addAddress("0.0.0.0", "ipv4");
localAddresses.addAddress("::1", "ipv6");
localAddresses.addAddress("::", "ipv6");

/** Returns true if `text` is an IP address that is neither a loopback nor a wildcard address. */
export function isExternalAddress(text: string): boolean {
  const family = isIP(text);
  return family !== 0 && !localAddresses.check(text, family === 4 ? "ipv4" : "ipv6");
}

/** Returns true if `text` is an external address of one of this machine's interfaces. */
export function isInterfaceAddress(text: string): boolean {
  const own = () => Object.values(nodeOs().networkInterfaces()).flat();
  return isExternalAddress(text) && own().some((it) => it?.address === text);
}

/** Returns true if `host` is a localhost name, a loopback address or a wildcard address. */
export function isLocalHost(host: string): boolean {
  return isIP(host) === 0 ? /(^|\.)localhost\.?$/i.test(host) : !isExternalAddress(host);
}

/**
 * Returns true if `address` is in `network`, which is a CIDR block such as "10.0.0.0/8" or a single
 * address. Returns false if either is malformed.
 */
export function isInNetwork(address: string, network: string): boolean {
  return isIP(network.split("/")[0] ?? "") === isIP(address) && networkMatcher([network])(address);
}

/** Returns a test of whether an address is in one of `networks`. Malformed ones match nothing. */
export function networkMatcher(networks: readonly string[]): (address: string) => boolean {
  const list = new BlockList();
  const typeOf = (address: string) => (isIP(address) === 4 ? "ipv4" : "ipv6");
  for (const network of networks) {
    const [, first = "", bits] = /^([^/]+)(?:\/(\d+))?$/.exec(network) ?? [];
    const maxBits = isIP(first) === 4 ? 32 : 128;
    if (isIpAddress(first) && Number(bits ?? 0) <= maxBits)
      list.addSubnet(first, Number(bits ?? maxBits), typeOf(first));
  }
  return (address) => isIpAddress(address) && list.check(address, typeOf(address));
}

export function isIpAddress(text: string): boolean {
  return isIP(text) !== 0;
}
