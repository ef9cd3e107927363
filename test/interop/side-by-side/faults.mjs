// Lists the faults under which the servers are compared. These are the faults of ../client-view, and
// others in which a member or a link is only slow.
//
// No call is in flight during `inject`, because chance would decide whether a kill catches one. The
// applications start their calls as soon as it has finished.
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../support/until.mjs";
import { faults as lasting } from "../client-view/faults.mjs";

/**
 * @typedef {import("../../support/cluster.mjs").Member} Member
 * @typedef {import("../../support/cluster.mjs").Cluster} Cluster
 * @typedef {{ cluster: Cluster, leader: Member, follower: Member, signal: AbortSignal }} Scene
 *
 * @typedef {object} Fault
 * @property {"leader" | "follower"} role The member that counts as faulty.
 * @property {(scene: Scene) => unknown} [inject] Runs before the calls start.
 * @property {(scene: Scene) => unknown} [during] Runs beside the calls, until `signal` at most.
 * @property {boolean} [needsProxies]
 * @property {boolean} [isFlood]
 */

/** A lease of 10 s expires within this time, even if an election has extended it. */
export const faultMs = 16_000;

/** The clients get this long to see that their idle connections have closed. */
const closeMs = 300;

/** @type {Record<string, Fault>} */
export const faults = {
  ...reuse("None", "follower"),
  "The leader stops cleanly": { role: "leader", inject: stopLeader },
  "The leader is killed": { role: "leader", inject: killLeader },
  "The leader is killed while a follower lags": { role: "leader", inject: killLeaderDuringLag },
  ...reuse("A follower is cut off from its peers", "follower"),
  ...reuse("The leader is cut off from its peers", "leader"),
  "A follower's network pauses twice for 3 s": onLinks(pauseNetwork),
  "A follower's round trips take 1.2 s": onLinks(async ({ cluster, follower }) => {
    // In one step, the gap between two heartbeats would come close to the election timeout.
    delayLinks(cluster, follower, 300);
    await sleep(1_000);
    delayLinks(cluster, follower, 600);
  }),
  "All round trips take 600 ms": onLinks(({ cluster }) => {
    for (const member of cluster.members) delayLinks(cluster, member, 300);
  }),
  "A follower's disk stalls for 4 s": {
    role: "follower",
    inject: ({ follower }) => follower.disk.freeze(),
    during: ({ follower }) => sleep(4_000).then(() => follower.disk.thaw()),
  },
  ...reuse("A follower's disk hangs", "follower"),
  ...reuse("The leader's disk hangs", "leader"),
  ...reuse("A follower's disk is full", "follower"),
  ...reuse("The leader's disk is full", "leader"),
  ...reuse("Another client floods lists", "leader"),
  ...reuse("Another client floods costly writes", "leader"),
};

/** @type {(name: string, role: Fault["role"]) => Record<string, Fault>} */
function reuse(name, role) {
  const { inject, isFlood, needsProxies } = lasting[name];
  return { [name]: { role, isFlood, needsProxies, [isFlood ? "during" : "inject"]: inject } };
}

/** @type {(during: Fault["during"]) => Fault} */
function onLinks(during) {
  return { role: "follower", needsProxies: true, during };
}

/** @param {Scene} scene */
async function stopLeader({ leader }) {
  // The process may wait for its open streams, so the calls start before it exits.
  process.kill(leader.pid, "SIGTERM");
  await until("the leader stops answering", async () => !(await leader.tryStatus()));
  await sleep(closeMs);
}

/** @param {Scene} scene */
async function killLeader({ leader }) {
  await leader.kill();
  await sleep(closeMs);
}

/** @param {Scene} scene */
async function killLeaderDuringLag(scene) {
  scene.follower.pause();
  // The sockets hold less than 12 MB, so the follower misses the last entries.
  const ballast = { key: Buffer.from("ballast"), value: Buffer.alloc(1_000_000) };
  await Promise.all(Array.from({ length: 12 }, () => scene.leader.client.call("put", ballast)));
  await killLeader(scene);
  scene.follower.resume();
}

/** @param {Scene} scene */
async function pauseNetwork(scene) {
  for (let count = 0; count < 2; count += 1) {
    lasting["A follower is cut off from its peers"].inject(scene);
    await sleep(3_000);
    scene.cluster.network.heal();
    await sleep(4_000);
  }
}

/** @type {(cluster: Cluster, member: Member, delayMs: number) => void} */
function delayLinks({ names, network }, { name }, delayMs) {
  for (const other of names) {
    network.setRule(name, other, { delayMs });
    network.setRule(other, name, { delayMs });
  }
}
