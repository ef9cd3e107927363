// Classifies IP addresses that are given as text.

import { BlockList, isIP } from "node:net";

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

/** Returns true if `host` is a localhost name, a loopback address or a wildcard address. */
export function isLocalHost(host: string): boolean {
  return isIP(host) === 0 ? /(^|\.)localhost\.?$/i.test(host) : !isExternalAddress(host);
}

/**
 * Returns true if `address` is in `network`, which is a CIDR block such as "10.0.0.0/8" or a single
 * address. Returns false if either is malformed.
 */
export function isInNetwork(address: string, network: string): boolean {
  const family = isIP(address);
  const maxBits = family === 4 ? 32 : 128;
  const [, first = "", bits = maxBits] = /^([^/]+)(?:\/(\d+))?$/.exec(network) ?? [];
  if (family === 0 || isIP(first) !== family || Number(bits) > maxBits) return false;
  const type = family === 4 ? "ipv4" : "ipv6";
  const list = new BlockList();
  list.addSubnet(first, Number(bits), type);
  return list.check(address, type);
}
