// Keeps the servers that a recovery has given up from taking part in the cluster again.
//
// Two lost servers that return together have a quorum of the old membership, and valid certificates.
// Three things stop them once they can reach the survivor:
//
// 1. Their members are removed members, so each exits at its first request to the survivor.
// 2. Their services then use the survivor's store, where their agents are drained and get no work.
// 3. Their next sync finds their records removed, and stops all their units (see sync-server.ts).
//
// Version 0.4.0 does all of that too. If the old cluster has removed the survivor in turn, its members
// no longer contact it, and `isFenced` takes the place of the first two steps.
//
// Nothing can stop a lost server that cannot reach the recovered cluster.

import { hasReason } from "../../../client/index.ts";
import { keys, plannerElection } from "../../../scheduler/shared/model/keys.ts";
import type { DrainRecord } from "../../../scheduler/shared/model/records.ts";
import { ClientStore } from "../../../scheduler/shared/store/client-store.ts";
import { readServers, type ServerRecord } from "../../../scheduler/shared/store/server-records.ts";
import { peerPort, storePort, urlOf } from "../layout.ts";
import { type ConvergeAccess, putServer } from "./converge.ts";
import type { ClusterAccess, Roster } from "./roster.ts";

/** Removes the servers, and frees their instances. `access` must lead to the recovered store. */
export async function fenceServers(
  access: ConvergeAccess,
  lost: readonly ServerRecord[],
): Promise<void> {
  const { client, clock, login } = access;
  const reason = "its server was lost";
  const drain: DrainRecord = { since: clock.wallNow(), by: login.name, reason, isGone: true };
  for (const server of lost) {
    await putServer(access, { ...server, isRemoved: true, lostAt: drain.since });
    await client.put(keys.drain(server.name), JSON.stringify(drain));
  }
  // The planner's candidates and the lost agents would otherwise count as alive for one more TTL.
  const { entries } = await new ClientStore(client).read([`${plannerElection}/`]);
  for (const key of [
    ...entries.map(({ key }) => key),
    ...lost.map(({ name }) => keys.agent(name)),
  ]) {
    const lease = (await client.kv.get(key))?.lease;
    if (!lease) continue;
    await client.leases.revoke(lease).catch((error) => {
      if (!hasReason(error, "leaseNotFound")) throw error;
    });
  }
}

/**
 * Returns true if a server that this cluster has removed continues the cluster elsewhere, and has
 * given up the server with this id. A recovered cluster never asks the servers that it has given up.
 */
export async function isFenced(
  { client, probe }: ClusterAccess,
  { servers, removed }: Roster,
  id: string,
): Promise<boolean> {
  const skipped = [...servers, ...removed.filter(({ lostAt }) => lostAt)].map((it) => it.address);
  const addresses = new Set(removed.map(({ address }) => address));
  const ask = async (address: string) => {
    if (skipped.includes(address) || !(await probe(address, peerPort))) return false;
    await using other = client.at([urlOf(address, storePort)]);
    const records = await readServers(new ClientStore(other)).catch(() => []);
    return records.some((record) => record.id === id && record.lostAt);
  };
  return (await Promise.all([...addresses].map(ask))).includes(true);
}
