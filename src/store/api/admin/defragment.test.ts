// Runs the sequence of maintenance scripts, a physical compaction and then a defragmentation, on a
// member that is slower than the one that received the compaction.

import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import type { CallContext } from "../../../rpc/grpc/server-types.ts";
import { CompactionRequest } from "../../../wire/generated/rpc.ts";
import { CommandField } from "../../member/apply/command-field.ts";
import { putCommand } from "../../member/testing/member-world.ts";
import { type ClusterMember, RepairCluster } from "../../member/testing/repair-cluster.ts";
import { MaintenanceService } from "./maintenance-service.ts";

/** Resolves to the size of the database at the moment of the reply. */
async function defragment({ replica }: ClusterMember): Promise<number> {
  await new MaintenanceService(replica, silentLogger).defragment({}, {} as CallContext);
  return replica.status().dbSizeBytes;
}

test.each(["applied", "finished"])(
  "shrinks a follower that has not yet %s a physical compaction",
  async (lag) => {
    const cluster = new RepairCluster();
    const [{ replica: leader }, follower] = await cluster.start();
    const put = () => leader.proposeAsync(...putCommand("key", "x".repeat(1000)));
    await cluster.run(Promise.all(Array.from({ length: 100 }, put)));
    await cluster.pass(600);
    const before = await cluster.run(defragment(follower));
    const release = follower.replica.store.hold(1);
    follower.isCut = lag === "applied";
    const request = { revision: leader.store.currentRevision, physical: true };
    const message = CompactionRequest.encode(request).finish();
    await cluster.run(leader.proposeAsync(CommandField.compaction, message));
    await cluster.run(leader.whenCompacted());
    const after = defragment(follower);
    await cluster.pass(100);
    follower.isCut = false;
    release();
    expect(await cluster.run(after)).toBeLessThan(before / 2);
    for (const member of cluster.members) await member.stop();
  },
);

test("does not wait for a quorum that the member has lost", async () => {
  const cluster = new RepairCluster();
  const [, follower] = await cluster.start();
  follower.isCut = true;
  await cluster.until(() => follower.replica.leaderlessSinceMs !== undefined);
  const startMs = cluster.clock.now();
  await cluster.run(defragment(follower));
  expect(cluster.clock.now() - startMs).toBeLessThan(1000);
  for (const member of cluster.members) await member.stop();
});
