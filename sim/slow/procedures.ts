// The procedures that must finish in a slow cluster, while the programs on the other members continue.

import { dirname } from "node:path/posix";
import { EtcdErrors, isEtcdError } from "../../src/wire/errors.ts";
import type { Machine } from "../machine.ts";
import { applyDamage, drawDamage, filesOn } from "../repair/file-damage.ts";
import { manifestPath, memberFolder } from "../repair/read-holdings.ts";
import type { SlowCluster } from "./slow-cluster.ts";

type Procedure = (cluster: SlowCluster, follower: Machine) => Promise<void>;

export const procedures = {
  join,
  snapshot,
  damagedTable,
  lostManifest,
  lostDirectory,
  failover,
} as const satisfies Record<string, Procedure>;

/** Adds the spare machine as a learner, and promotes it. Both calls go to the follower. */
async function join(cluster: SlowCluster, follower: Machine): Promise<void> {
  const { machines, spare } = cluster;
  const { ID } = await cluster.call("adding a learner", follower, ({ reconfigurer }) =>
    reconfigurer.addMember([spare.url], true),
  );
  await cluster.untilAllApplied();
  const members = machines.map(({ name, url }) => ({ name, peerUrls: [url] }));
  spare.bootstrap = { clusterState: "existing", members };
  await cluster.start([spare]);
  await cluster.call("the promotion", follower, async ({ reconfigurer }) => {
    for (;;) {
      try {
        return await reconfigurer.promoteMember(ID);
      } catch (error) {
        if (!isEtcdError(error, EtcdErrors.learnerNotReady)) throw error;
      }
      await new Promise<void>((resolve) => cluster.queue.schedule(1000, resolve));
    }
  });
}

async function snapshot(cluster: SlowCluster, follower: Machine): Promise<void> {
  cluster.stopPrograms([follower]);
  follower.crash(false);
  const index = cluster.appliedIndex + 3 * cluster.options.snapshotCatchupEntries;
  await cluster.until("writing past the retained log", () => cluster.appliedIndex > index);
  await cluster.start([follower]);
}

async function damagedTable(cluster: SlowCluster, follower: Machine): Promise<void> {
  const { disk, repairStatus } = follower;
  cluster.stopPrograms([follower]);
  // A compaction may remove the table before the scrub reaches it.
  while (repairStatus.found.database === 0) {
    const damage = drawDamage(cluster.random, "rows", filesOn(disk, "visible"), undefined);
    if (damage) applyDamage(disk, damage);
    await cluster.call("the scrub", follower, (replica) => replica.scrub().catch(() => {}));
    await cluster.pass(cluster.electionTimeoutMs);
  }
  await cluster.start([follower]);
}

async function lostManifest(cluster: SlowCluster, follower: Machine): Promise<void> {
  cluster.stopPrograms([follower]);
  follower.crash(false);
  follower.disk.erase(manifestPath);
  await cluster.start([follower]);
}

/** A member that has lost its log causes an election, so the programs pause as for a failover. */
async function lostDirectory(cluster: SlowCluster, follower: Machine): Promise<void> {
  cluster.stopPrograms(cluster.founders);
  follower.crash(false);
  follower.disk.erase(dirname(memberFolder));
  follower.rejoins = true;
  await cluster.start(cluster.founders);
}

/** An election in a slow cluster can outlast the request timeout, so no program runs meanwhile. */
async function failover(cluster: SlowCluster, follower: Machine): Promise<void> {
  const { founders, leader = follower } = cluster;
  cluster.stopPrograms(founders);
  leader.crash(false);
  // Without the former leader, three members would depend on a follower that is too slow to vote.
  if (cluster.slowness.affects !== "follower" || founders.length > 3)
    await cluster.until("the election", () => cluster.leader !== undefined);
  await cluster.start(founders);
}
