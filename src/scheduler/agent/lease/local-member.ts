// Finds out whether the cluster's only voter runs on this machine. lease-watchdog.ts explains why
// workers may keep running while such a member is down.

import { hostOf } from "../../../base/text/address.ts";
import { parseEndpoint } from "../../../client/connection/endpoint.ts";
import { isLocalHost } from "../../../io/net/ip-address.ts";
import type { NetworkAddress } from "../../../io/net/network.ts";
import type { Store } from "../../shared/store/store.ts";
import { isDown, tryAddress } from "./member-probe.ts";

export interface LocalMember {
  /** The Raft term, which rises whenever the member restarts. */
  readonly term: number;
  /**
   * Its client and peer addresses. The client address alone would prove nothing, because it may
   * belong to a tunnel or proxy, or a firewall may reject it.
   */
  readonly addresses: readonly NetworkAddress[];
  readonly hasLearners?: boolean;
}

export interface LocalMemberFinder {
  /**
   * Returns undefined if the cluster has other voters or the member runs elsewhere. Rejects with
   * the store's error.
   */
  find(): Promise<LocalMember | undefined>;
  isDown(addresses: readonly NetworkAddress[]): Promise<boolean>;
}

/** `endpoints` returns the agent's comma-separated list. */
export function localMemberFinder(endpoints: () => string, store: Store): LocalMemberFinder {
  let known: { readonly key: string; readonly member: LocalMember | undefined } | undefined;
  return {
    isDown,
    async find() {
      const sole = await store.readSoleMember?.();
      if (sole === undefined) return undefined;
      const { term, peerUrls, clientUrls, hasLearners } = sole;
      const key = `${term} ${hasLearners} ${endpoints()}`;
      if (known?.key === key) return known.member;
      // The endpoints may include a learner, which stays up and runs elsewhere.
      const urls = hasLearners ? clientUrls : endpoints().split(",");
      try {
        const addresses = await localAddresses([...urls, ...peerUrls]);
        known = { key, member: addresses && { term, addresses, hasLearners } };
        return known.member;
      } catch {
        return undefined;
      }
    },
  };
}

/** Resolves the URLs if all lead to this machine. Rejects if one accepts no connection. */
async function localAddresses(urls: readonly string[]): Promise<NetworkAddress[] | undefined> {
  const addresses: NetworkAddress[] = [];
  for (const endpoint of urls.map(parseEndpoint)) {
    const { localAddress, remoteAddress } = await tryAddress(endpoint);
    const host = hostOf(remoteAddress);
    if (endpoint.kind === "unix") addresses.push({ path: endpoint.path });
    else if (!isLocalHost(host) && host !== hostOf(localAddress)) return undefined;
    else addresses.push({ host, port: endpoint.port });
  }
  return addresses;
}
