import { beforeAll, beforeEach, describe, test } from "vitest";
import { equalHashes, moveLeader } from "../../support/etcd/cluster-steps.mjs";
import {
  checkLeaseLifetime,
  compact,
  lagAndReturn,
  portal,
  put,
  replaceMembers,
  sameMemberLists,
  startMixedCluster,
  watchAcross,
  writeAndRead,
} from "./mixed-steps.mjs";

describe("one Portal and two etcd members", () => {
  let cluster;
  beforeAll(async () => {
    cluster = await startMixedCluster([portal, "etcd", "etcd"]);
    return () => cluster.stop();
  });
  const positions = [
    ["Portal", 0],
    ["etcd", 1],
  ];

  test("all members report the same member list", () => sameMemberLists(cluster));

  test("a write through any member is readable through every member", () => writeAndRead(cluster));

  test("a watch on any member sees writes through the others", () => watchAcross(cluster));

  describe.each(positions)("with %s as leader", (_name, index) => {
    beforeEach(() => moveLeader(cluster, cluster.members[index]));

    test("writes through every member leave equal hashes", async () => {
      await writeAndRead(cluster);
      await equalHashes(cluster);
    });

    test("a lease is kept alive and expires without keepalives", () =>
      Promise.all(cluster.members.map((member) => checkLeaseLifetime(cluster, member))));

    test("compaction leaves equal hashes", async () => {
      await compact(cluster);
      await equalHashes(cluster);
    });
  });

  test.each(positions)("%s rejoins after it is killed", async (_name, index) => {
    const member = cluster.members[index];
    await member.kill();
    try {
      for (const other of cluster.running) await put(other, "while-away", member.name);
    } finally {
      await member.start();
    }
    await writeAndRead(cluster);
    await equalHashes(cluster);
  });

  test("Portal lags and catches up by snapshot from etcd", () =>
    lagAndReturn(cluster, cluster.members[0], cluster.members[1]));

  test("etcd lags and catches up by snapshot from Portal", () =>
    lagAndReturn(cluster, cluster.members[1], cluster.members[0]));

  test("Portal replaces the etcd members under write load", () =>
    replaceMembers(cluster, portal, cluster.members.slice(1)));
});
