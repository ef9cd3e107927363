// Tests that entries which were evicted from memory still reach a lagging follower.
import { expect, test, vi } from "vitest";
import { RepairCluster } from "../testing/repair-cluster.ts";

async function withLaggingFollower(maxWals: number) {
  const cluster = new RepairCluster();
  const [leader, , lagging] = await cluster.start({ cachedLogBytes: 200, maxWals });
  lagging.isCut = true;
  for (let round = 0; round < 4; round++) await cluster.write(40);
  lagging.isCut = false;
  return { cluster, leader, downloads: vi.spyOn(cluster, "onOffer") };
}

test("the leader keeps the entries that a follower lacks in memory", async () => {
  const { cluster, downloads } = await withLaggingFollower(1);
  await cluster.healed();
  expect(downloads).not.toHaveBeenCalled();
});

test("a new leader reads the entries that it evicted from its WAL", async () => {
  const { cluster, leader, downloads } = await withLaggingFollower(100);
  leader.cutPower();
  await cluster.healed();
  expect(downloads).not.toHaveBeenCalled();
});

test("a new leader sends a snapshot if its WAL has released them too", async () => {
  const { cluster, leader, downloads } = await withLaggingFollower(1);
  leader.cutPower();
  await cluster.healed();
  expect(downloads).toHaveBeenCalled();
});
