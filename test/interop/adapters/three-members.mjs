// Provides the cluster on which the adapters are tested across a failover.
import { startCluster } from "../../support/cluster.mjs";

export function startThreeMembers() {
  return startCluster({ kinds: ["portal", "portal", "portal"], hasProxies: false });
}

/** Connects the test's client to the leader or to a follower, and resolves to the leader. */
export async function connectTo(store, role) {
  const cluster = store.server;
  const first = (await cluster[role]()).endpoint;
  store.client = store.newClient([first, ...cluster.endpoints.filter((one) => one !== first)]);
  return cluster.leader();
}

export async function restartMembers({ server }) {
  for (const member of server.members) if (!member.isRunning) await member.start();
}
