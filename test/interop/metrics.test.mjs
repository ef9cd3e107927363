// Compares Portal's /metrics with etcd's after the same workload on a three-member cluster of each.
// Every metric family that Portal exports outside its own namespaces must exist in etcd with the
// same type, labels and buckets.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { startCluster } from "../support/cluster.mjs";
import { retry } from "../support/until.mjs";
import { binary } from "./binaries.mjs";
import { closedEndpoint, serverKinds } from "./fixtures.mjs";

/** Node's runtime metrics and Portal's own metrics have no counterpart in etcd. */
const ownFamily = /^(nodejs|portal)_/;
/** Families that cluster dashboards and alerts use. Portal must export all of them. */
const expected = [
  "etcd_server_has_leader",
  "etcd_server_is_leader",
  "etcd_server_is_learner",
  "etcd_server_leader_changes_seen_total",
  "etcd_server_heartbeat_send_failures_total",
  "etcd_server_slow_read_indexes_total",
  "etcd_server_read_indexes_failed_total",
  "etcd_server_learner_promote_successes",
  "etcd_server_learner_promote_failures",
  "etcd_server_apply_duration_seconds",
  "etcd_server_slow_apply_total",
  "etcd_server_snapshot_apply_in_progress_total",
  "etcd_server_proposals_pending",
  "etcd_server_proposals_failed_total",
  "etcd_network_known_peers",
  "etcd_network_active_peers",
  "etcd_network_disconnected_peers_total",
  "etcd_network_peer_sent_bytes_total",
  "etcd_network_peer_received_bytes_total",
  "etcd_network_peer_sent_failures_total",
  "etcd_network_peer_round_trip_time_seconds",
  "etcd_network_snapshot_send_success",
  "etcd_network_snapshot_receive_success",
  "etcd_network_snapshot_send_inflights_total",
  "etcd_network_snapshot_receive_inflights_total",
  "etcd_network_snapshot_send_total_duration_seconds",
  "etcd_network_snapshot_receive_total_duration_seconds",
  "etcd_snap_db_save_total_duration_seconds",
  "etcd_snap_db_fsync_duration_seconds",
  "etcd_disk_wal_fsync_duration_seconds",
  "etcd_disk_backend_commit_duration_seconds",
  "etcd_disk_backend_snapshot_duration_seconds",
];
/**
 * Describes a counter that etcd exports only after its first failure. The labels come from
 * rafthttp/metrics.go.
 */
const counterBy = (label) => ({ type: "counter", labels: [`{${label}}`], buckets: [] });
const beforeAnyFailure = {
  etcd_network_peer_received_failures_total: counterBy("From"),
  etcd_network_snapshot_receive_failures: counterBy("From"),
  etcd_network_snapshot_send_failures: counterBy("To"),
};
const args = ["--metrics=extensive", "--snapshot-count=100", "--snapshot-catchup-entries=50"];
const key = Buffer.from("key");

/** The metric families of each kind of cluster. */
const pages = {};
test.each(serverKinds)("a three-member %s cluster runs the workload", async (kind) => {
  pages[kind] = await familiesOfCluster(kind);
});

test.each(expected)("exports %s", (name) => {
  assert.ok(
    pages.etcd.has(name),
    "etcd does not export this family, so the expected list is wrong",
  );
  assert.ok(pages.portal.has(name), "Portal does not export this family");
});

test("every family has the same type, labels and buckets as in etcd", () => {
  const factsOf = (family) =>
    family && { type: family.type, labels: [...family.labels], buckets: [...family.buckets] };
  for (const [name, family] of pages.portal) {
    if (ownFamily.test(name)) continue;
    const known = pages.etcd.get(name) ?? beforeAnyFailure[name];
    expect.soft(factsOf(family), name).toEqual(factsOf(known));
  }
});

/**
 * Runs writes, a leader failure, a snapshot transfer and a failed learner promotion. Returns the
 * metric families of all members.
 */
async function familiesOfCluster(kind) {
  const kinds = [kind, kind, kind];
  const options = { kinds, etcdBinary: binary("etcd"), args, hasProxies: false };
  const cluster = await startCluster(options);
  try {
    for (const { client } of cluster.members) await writeAll(client);
    const leader = await cluster.leader();
    await leader.kill();
    const { client } = await cluster.leader();
    for (let i = 0; i < 400; i++) await client.call("put", { key, value: key });
    await leader.start();
    await retry(async () => {
      const families = await familiesOf(cluster);
      const last = "etcd_network_peer_round_trip_time_seconds";
      if (!families.get(last)?.isNonZero) throw new Error(`no ${last} yet`);
      if (!families.get("etcd_network_snapshot_send_success")?.isNonZero)
        throw new Error("no snapshot yet");
    });
    await retry(() => refusePromotion(cluster));
    await sleep(500);
    return await familiesOf(cluster);
  } finally {
    await cluster.stop();
  }
}

async function writeAll(client) {
  const { header } = await client.call("put", { key, value: key });
  await client.call("range", { key });
  const { ID } = await client.call("leaseGrant", { TTL: 60 });
  await client.call("leaseRevoke", { ID });
  await client.call("deleteRange", { key });
  await client.call("compact", { revision: header.revision, physical: true });
}

async function refusePromotion(cluster) {
  const { client } = await cluster.leader();
  const added = await client.call("memberAdd", {
    peerURLs: [`http://${await closedEndpoint()}`],
    isLearner: true,
  });
  const { ID } = added.member;
  await client.call("memberPromote", { ID }).catch(() => {});
  await client.call("memberRemove", { ID });
}

/** Returns a map from family name to { type, labels, buckets }, merged over all members. */
async function familiesOf(cluster) {
  const families = new Map();
  for (const { endpoint } of cluster.members) {
    const reply = await fetch(`http://${endpoint}/metrics`);
    readPage(await reply.text(), families);
  }
  for (const family of families.values()) family.labels = new Set([...family.labels].sort());
  return families;
}

function readPage(text, families) {
  let family;
  for (const line of text.split("\n")) {
    const [, name, type] = /^# TYPE (\S+) (\S+)/.exec(line) ?? [];
    if (name) {
      family = families.get(name) ?? { type, labels: new Set(), buckets: new Set() };
      families.set(name, family);
    }
    if (line === "" || line.startsWith("#")) continue;
    family.isNonZero ||= !line.endsWith(" 0");
    const labels = [...line.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)];
    const names = labels.map(([, label]) => label).filter((label) => label !== "le");
    family.labels.add(`{${names.sort().join(",")}}`);
    const bound = labels.find(([, label]) => label === "le")?.[2];
    if (bound !== undefined) family.buckets.add(Number(bound.replace("+Inf", "Infinity")));
  }
}
