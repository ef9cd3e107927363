// Derives the initial members from DNS SRV records (--discovery-srv), as etcd does, so that Portal
// and etcd members compute the same ids from the same records.
//
// The records carry no member names. A member recognizes its own record by address and port, and
// numbers the others. Those numbers are replaced when each member publishes its name.

import { errorText } from "../../../base/error-text.ts";
import type { Logger } from "../../../base/log/logger.ts";
import {
  canonicalAddress,
  formatAddress,
  parseAddress,
  splitScheme,
} from "../../../base/text/address.ts";
import type { SrvRecord } from "../../../io/dns/srv-lookup.ts";
import type { NamedMember } from "./bootstrap.ts";
import { BootstrapError } from "./bootstrap-error.ts";

export interface SrvDiscoveryDependencies {
  /** Returns the records of the peer service. Rejects if there are none. */
  readonly lookUpRecords: () => Promise<readonly SrvRecord[]>;
  readonly addressesOf: (name: string) => Promise<readonly string[]>;
  readonly log: Logger;
}

const hints = {
  noRecords:
    "Check --discovery-srv and --discovery-srv-name. A headless Kubernetes service needs publishNotReadyAddresses.",
  notListed:
    "One record must have the port and scheme of --initial-advertise-peer-urls, and a target that resolves to the same address.",
};

/**
 * Returns the members that the records list, including `own`. Rejects with a BootstrapError if the
 * records cannot be read or do not list this member.
 */
export async function membersFromSrv(
  own: NamedMember,
  { lookUpRecords, addressesOf, log }: SrvDiscoveryDependencies,
): Promise<readonly NamedMember[]> {
  const resolve = async (host: string, port: number) => {
    const addresses = (await addressesOf(host)).map(canonicalAddress);
    // Go's ResolveTCPAddr prefers IPv4.
    return formatAddress(addresses.find((one) => !one.includes(":")) ?? addresses[0] ?? "", port);
  };
  const records = await lookUpRecords().catch(failWith(hints.noRecords));
  const [ownSchemes, addresses] = await Promise.all([
    schemesByAddress(own.peerUrls, resolve).catch(failWith(hints.notListed)),
    // The dot keeps the search domains from being tried, but glibc then ignores the hosts file.
    Promise.allSettled(
      records.map(({ host, port }) => resolve(`${host}.`, port).catch(() => resolve(host, port))),
    ),
  ]);
  const urlsByName = new Map<string, string[]>();
  // Each service is numbered from 0, so a member that is listed under both gets both URLs.
  const counts = { http: 0, https: 0 };
  for (const [index, { host, port, secure }] of records.entries()) {
    const scheme = secure ? "https" : "http";
    const url = `${scheme}://${formatAddress(host, port)}`;
    const address = addresses[index] as PromiseSettledResult<string>;
    if (address.status === "rejected") {
      log.warn("failed to resolve during SRV discovery", { url, error: address.reason });
      continue;
    }
    const ownScheme = ownSchemes.get(address.value);
    if (ownScheme !== undefined && ownScheme !== scheme) {
      log.warn("ignoring an SRV record that has this member's address but another scheme", { url });
      continue;
    }
    if (String(counts[scheme]) === own.name) counts[scheme]++;
    const name = ownScheme === undefined ? String(counts[scheme]++) : own.name;
    urlsByName.set(name, [...(urlsByName.get(name) ?? []), url]);
    log.info("got bootstrap from DNS for etcd-server", { node: `${name}=${url}` });
  }
  if (!urlsByName.has(own.name)) {
    const message = `cannot find local etcd member ${JSON.stringify(own.name)} in SRV records`;
    failWith(hints.notListed)(new Error(message));
  }
  return [...urlsByName].map(([name, urls]) => ({ name, peerUrls: urls.sort() }));
}

/** Maps the resolved "address:port" of each URL to its scheme. Unix sockets are left out. */
async function schemesByAddress(
  urls: readonly string[],
  resolve: (host: string, port: number) => Promise<string>,
): Promise<Map<string, string>> {
  const schemes = new Map<string, string>();
  for (const { scheme, rest } of urls.map(splitScheme)) {
    const address = parseAddress(rest);
    if (scheme.startsWith("http") && typeof address !== "string")
      schemes.set(await resolve(address.host, address.port), scheme);
  }
  return schemes;
}

function failWith(hint: string): (error: unknown) => never {
  return (error) => {
    throw new BootstrapError(`error setting up initial cluster: ${errorText(error)}`, hint);
  };
}
