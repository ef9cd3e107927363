// Steps that the tests of clusters with both etcd and Portal members share.
import assert from "node:assert/strict";
import { retry } from "../until.mjs";

/** Makes `target` the leader. Repeats the transfer if an election interferes. */
export function moveLeader(cluster, target) {
  return retry(async () => {
    const leader = await cluster.leader();
    if (leader === target) return;
    await leader.client.call("moveLeader", { targetID: target.id }, { timeoutMs: 10_000 });
    assert.equal((await cluster.leader()).name, target.name);
  });
}

/** Checks that all members have the same hash at the latest revision. */
export async function equalHashes(cluster) {
  const hashes = await cluster.hashes();
  for (const hash of hashes) assert.deepEqual(hash, hashes[0]);
}
