// Provides the steps and checks for clusters that mix Portal with real etcd members.
//
// Set PORTAL_TEST_SERVER=etcd to use etcd in Portal's place, which validates the tests themselves.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { startCluster } from "../../support/cluster.mjs";
import { disasters, injectDisasters } from "../../support/disasters.mjs";
import { equalHashes, moveLeader } from "../../support/etcd/cluster-steps.mjs";
import { RecordedLoad, readChanges } from "../../support/recorded-load.mjs";
import { Seeded } from "../../support/seeded.mjs";
import { retry } from "../../support/until.mjs";
import { binary } from "../binaries.mjs";

export const portal = process.env.PORTAL_TEST_SERVER ?? "portal";
const bytes = (text) => Buffer.from(text);
const everything = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
/**
 * Entries between snapshots. It is far below `entriesToLag`, so a lagging member needs a snapshot.
 */
const snapshotEntries = 100;
const entriesToLag = 600;
const args = [`--snapshot-count=${snapshotEntries}`, "--snapshot-catchup-entries=50"];
let written = 0;

export function startMixedCluster(kinds) {
  return startCluster({ kinds, etcdBinary: binary("etcd"), args });
}

export function put(member, key, value) {
  return retry(
    () => member.client.call("put", { key: bytes(key), value: bytes(value) }, { timeoutMs: 2_000 }),
    30_000,
  );
}

async function get(member, key) {
  const { kvs } = await member.client.call("range", { key: bytes(key) });
  return kvs[0] && Buffer.from(kvs[0].value).toString();
}

export async function sameMemberLists(cluster) {
  const lists = await Promise.all(
    cluster.members.map(async ({ client }) => {
      const { header, members } = await client.call("memberList", { linearizable: true });
      const sorted = members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => [
        String(ID),
        name,
        peerURLs,
        clientURLs,
        isLearner,
      ]);
      return [String(header.clusterId), sorted.sort()];
    }),
  );
  for (const list of lists) assert.deepEqual(list, lists[0], "members");
}

export async function writeAndRead(cluster) {
  for (const writer of cluster.members) {
    written += 1;
    const key = `written-${written}`;
    await put(writer, key, writer.name);
    for (const reader of cluster.members) {
      assert.deepEqual(await get(reader, key), writer.name, `${key} through ${reader.name}`);
    }
  }
}

export async function watchAcross(cluster) {
  for (const watcher of cluster.members) {
    const watch = watcher.client.open("watch");
    const key = bytes("watched");
    watch.send({ requestUnion: { $case: "createRequest", value: { key } } });
    await watch.next();
    for (const writer of cluster.members) {
      await put(writer, "watched", writer.name);
      const { events } = await watch.next();
      assert.deepEqual(
        Buffer.from(events[0].kv.value).toString(),
        writer.name,
        `seen at ${watcher.name}`,
      );
    }
    watch.cancel();
  }
}

/**
 * Grants a lease at `member` and renews it through each member in turn. Then lets it expire, and
 * checks that its key is deleted everywhere.
 */
export async function checkLeaseLifetime(cluster, member) {
  const { ID } = await member.client.call("leaseGrant", { TTL: 4 });
  const key = bytes(`leased-${ID}`);
  await member.client.call("put", { key, value: bytes("1"), lease: ID });
  for (const keeper of cluster.members) {
    await sleep(1_600);
    const stream = keeper.client.open("leaseKeepAlive");
    stream.send({ ID });
    const { TTL } = await stream.next();
    stream.end();
    assert.deepEqual(String(TTL), "4", `the TTL returned by ${keeper.name}`);
  }
  const asked = await member.client.call("leaseTimeToLive", { ID, keys: true });
  assert.deepEqual(asked.keys.length, 1, "keys of the lease");
  await retry(async () => {
    for (const reader of cluster.members) {
      assert.deepEqual(await get(reader, `leased-${ID}`), undefined, `the key at ${reader.name}`);
    }
  }, 20_000);
}

export async function compact(cluster) {
  const [member] = cluster.members;
  for (let count = 0; count < 30; count += 1)
    await put(member, `compacted-${count % 3}`, `${count}`);
  const { header } = await member.client.call("range", { key: bytes("x") });
  await member.client.call("compact", { revision: Number(header.revision) - 5, physical: true });
  // Retry, because members compact asynchronously and hash different revision ranges until they
  // finish.
  await retry(() => equalHashes(cluster));
}

/**
 * Kills `member`, writes more entries than the log retains, and restarts it while `leader` is the
 * leader.
 */
export async function lagAndReturn(cluster, member, leader) {
  await moveLeader(cluster, leader);
  await member.kill();
  const writer = cluster.running.find((other) => other !== leader) ?? leader;
  for (let count = 0; count < entriesToLag; count += 20) {
    await Promise.all(
      Array.from({ length: 20 }, (_, index) => put(writer, `lag-${index}`, `${count}`)),
    );
  }
  assert.deepEqual((await cluster.leader()).name, leader.name, "the leader");
  await member.start();
  await writeAndRead(cluster);
  await equalHashes(cluster);
  const { kvs } = await member.client.call("range", { ...everything, serializable: true });
  const other = await leader.client.call("range", everything);
  assert.deepEqual(kvs.length, other.kvs.length, `keys at ${member.name}`);
}

export async function disastersTogether(cluster) {
  const random = new Seeded(23);
  const load = new RecordedLoad({ members: () => cluster.members, random, clients: 8, pauseMs: 8 });
  const names = random.shuffled(Object.keys(disasters).filter((name) => name !== "replaceMember"));
  try {
    await injectDisasters(cluster, names, random, { durationMs: 1_000 });
  } finally {
    await load.stop();
  }
  await checkNoLostWrites(cluster, load.calls);
  await equalHashes(cluster);
}

/**
 * Checks that every acknowledged put is in each member's history, at the revision that its response
 * reported.
 */
async function checkNoLostWrites(cluster, calls) {
  for (const member of cluster.members) {
    const { changes } = await readChangesSinceCompaction(member);
    const oldest = Math.min(...changes.keys());
    for (const { action, outcome } of calls) {
      const [step] = action.kind === "write" ? action.success : [];
      if (step?.kind !== "put" || outcome.kind !== "ok" || !outcome.succeeded) continue;
      if (outcome.revision < oldest) continue;
      const [event] = changes.get(outcome.revision) ?? [];
      assert.deepEqual(
        event?.kv?.value,
        step.value,
        `revision ${outcome.revision} at ${member.name}`,
      );
    }
  }
}

async function readChangesSinceCompaction(member) {
  const { compactRevision } = await member.client.call("hashKV", {});
  return readChanges(member, Math.max(2, compactRevision + 1));
}

/** Replaces each of `members` with a new member of this kind, under write load and through a learner. */
export async function replaceMembers(cluster, kind, members = [...cluster.members]) {
  let isOver = false;
  let acknowledged = 0;
  const writing = (async () => {
    while (!isOver) {
      const value = bytes(String(acknowledged + 1));
      // Pick the member on every attempt, because members are removed during the loop.
      await retry(() =>
        cluster.running[0].client.call(
          "put",
          { key: bytes("under-way"), value },
          { timeoutMs: 2_000 },
        ),
      );
      acknowledged += 1;
      await sleep(20);
    }
  })();
  for (const old of members) {
    const fresh = await cluster.grow(kind, { isLearner: true });
    const leader = await cluster.leader();
    await retry(() => leader.client.call("memberPromote", { ID: fresh.id }, { timeoutMs: 10_000 }));
    await fresh.waitUntilHealthy();
    if ((await cluster.leader()) === old) await moveLeader(cluster, fresh);
    await cluster.shrink(old);
    await cluster.leader();
  }
  isOver = true;
  await writing;
  assert.deepEqual(
    cluster.members.map((member) => member.kind).join(),
    `${kind},${kind},${kind}`,
    "kinds",
  );
  for (const reader of cluster.members) {
    assert.deepEqual(
      await get(reader, "under-way"),
      String(acknowledged),
      `the last write at ${reader.name}`,
    );
  }
  await equalHashes(cluster);
}
