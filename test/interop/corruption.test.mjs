// Runs the periodic corruption checks in a mixed cluster during writes and compactions, once with a
// Portal leader and once with an etcd leader. The checks must cover every member and find no
// mismatch.

import { beforeAll, expect, test } from "vitest";
import { startCluster } from "../support/cluster.mjs";
import { moveLeader } from "../support/etcd/cluster-steps.mjs";
import { binary } from "./binaries.mjs";

const args = [
  "--corrupt-check-time=200ms",
  "--compact-hash-check-time=200ms",
  "--feature-gates=CompactHashCheck=true",
  "--log-level=info",
];
const commandsTotal = 450;
const text = (value) => Buffer.from(value);

let cluster;
beforeAll(async () => {
  cluster = await startCluster({
    kinds: ["portal", "portal", "etcd"],
    hasProxies: false,
    etcdBinary: binary("etcd"),
    args,
  });
  return () => cluster.stop();
});

test.each(["portal", "etcd"])("corruption checks pass with %s as leader", async (kind) => {
  const leader = cluster.members.find((member) => member.kind === kind);
  await moveLeader(cluster, leader);
  for (let i = 0; i < commandsTotal; i += 1) {
    const { client } = cluster.members[i % cluster.members.length];
    const key = text(`key-${i % 13}`);
    if (i % 9 === 8) await client.call("deleteRange", { key });
    else await client.call("put", { key, value: text("v".repeat(i)) });
    if (i % 50 === 49) await compact(i);
  }
  await expect.poll(() => lastLines(leader)).toMatch(/finished peer corruption check.*checked":2/);
  await expect.poll(() => lastLines(leader)).toMatch(/successfully checked hash on whole cluster/);
  const { alarms } = await leader.client.call("alarm", {});
  expect(alarms, lastLines(leader)).toEqual([]);
});

async function compact(round) {
  const { client } = cluster.members[round % cluster.members.length];
  const { header } = await client.call("range", { key: text("x") });
  await client.call("compact", { revision: Number(header.revision) - 10, physical: true });
}

function lastLines({ output }) {
  return output.split("\n").slice(-200).join("\n");
}
