// Keeps the client of a server's agent or Transfer pointed at the current members, so that a change
// of the members restarts nothing. sync-server.ts saves the same list for the next start.

import type { Logger } from "../../../base/log/logger.ts";
import { formatAddress } from "../../../base/text/address.ts";
import type { Client } from "../../../client/client.ts";
import type { Member } from "../../../client/cluster.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { repeat } from "../../../io/time/repeat.ts";
import { ClientStore } from "../../../scheduler/shared/store/client-store.ts";
import { readServers, type ServerRecord } from "../../../scheduler/shared/store/server-records.ts";
import { localEndpoint, storePort } from "../layout.ts";
import { hasAddress } from "./roster.ts";

export interface FollowDependencies {
  readonly client: Client;
  readonly clock: Clock;
  readonly log: Logger;
  /** Returns the IP addresses of this machine. */
  ownAddresses(): readonly string[];
}

const intervalMs = 5_000;

/**
 * Runs until it is cancelled. The client keeps its endpoints while the store has no quorum, and on a
 * machine that is not one of the cluster's servers.
 */
export function followMembers({ client, clock, log, ownAddresses }: FollowDependencies): Timer {
  const update = async () => {
    const servers = await readServers(new ClientStore(client));
    const self = servers.find((it) => !it.isRemoved && ownAddresses().includes(it.address));
    if (!self) return;
    const endpoints = memberEndpoints((await client.cluster.memberList()).members, servers, self);
    if (endpoints.length === 0 || endpoints.join() === client.endpoints.join()) return;
    client.setEndpoints(endpoints);
    log.info(`the members have changed: using ${endpoints.join(", ")}`);
  };
  return repeat(clock, intervalMs, () =>
    update().catch((error) => log.debug("cannot read the members", { error })),
  );
}

/** Returns the endpoints for the server `self`. Its own member is first, or last if it is a learner. */
export function memberEndpoints(
  members: readonly Member[],
  servers: readonly ServerRecord[],
  self: ServerRecord,
): string[] {
  const own = members.find((member) => hasAddress(member, self.address));
  const others = members
    .filter((member) => member !== own)
    .flatMap((member) => servers.find(({ address }) => hasAddress(member, address)) ?? [])
    .map(({ address }) => formatAddress(address, storePort));
  // Workers inherit the list. Without a scheme, they reach a local voter without TLS.
  if (own && !own.isLearner) return [localEndpoint, ...others];
  return [...others, ...(own ? [localEndpoint] : [])].map((address) => `https://${address}`);
}
