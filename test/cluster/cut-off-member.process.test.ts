// A member that is cut off from its peers keeps its client connections open and answers pings.

import { expect, onTestFinished, test } from "vitest";
import { Client } from "../../src/client/index.ts";
import { startCluster } from "../support/cluster.mjs";
import { electionFlags, measureStretch } from "../support/stretch.ts";

test("reads, watches and renewals leave a member that is cut off from its peers", async () => {
  const args = electionFlags(measureStretch());
  const cluster = await startCluster({ kinds: ["portal", "portal", "portal"], args });
  onTestFinished(() => cluster.stop());
  const [leader, follower] = [await cluster.leader(), await cluster.follower()];
  const endpoints = [follower.endpoint, leader.endpoint];
  await using client = new Client({ endpoints, timeoutMs: 60_000 });
  await using writer = new Client({ endpoints: leader.endpoint, timeoutMs: 60_000 });
  const lease = await client.lease({ ttlMs: 120_000 });
  const watcher = client.watch("key");
  await watcher.ready;

  const others = cluster.names.filter((name) => name !== follower.name);
  cluster.network.partition([[follower.name], others], "hold");
  await writer.put("key", "new", { repeatable: true });

  const [found, event] = await Promise.all([
    client.get("key"),
    watcher[Symbol.asyncIterator]().next(),
    lease.renew(),
  ]);
  expect([found?.text, event.value?.kv.text]).toEqual(["new", "new"]);
});
