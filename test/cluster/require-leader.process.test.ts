// A follower notices within milliseconds that the leader's process has died. Clients that require a
// leader must not be rejected before an election has had time to finish.

import { expect, onTestFinished, test } from "vitest";
import { startCluster } from "../support/cluster.mjs";
import { electionFlags, measureStretch } from "../support/stretch.ts";

test("calls that require a leader are accepted just after it dies, and rejected if no successor is elected", async () => {
  const cluster = await startCluster({
    kinds: ["portal", "portal"],
    hasProxies: false,
    // The first calls must arrive within the grace period, which is measured in election timeouts.
    args: electionFlags(3 * measureStretch()),
  });
  onTestFinished(() => cluster.stop());
  const [leader, follower] = [await cluster.leader(), await cluster.follower()];
  const key = Buffer.from("key");
  const options = { requiresLeader: true };
  const read = () => follower.client.call("range", { key, serializable: true }, options);
  const health = () => fetch(`http://${follower.endpoint}/health`).then((reply) => reply.text());
  await leader.kill();
  await expect.poll(async () => (await follower.tryStatus())?.leader, { interval: 5 }).toBe(0n);

  const watch = follower.client.open("watch", options);
  watch.send({ requestUnion: { $case: "createRequest", value: { key } } });
  const pendingHealth = health();
  // If an earlier assertion fails, stopping the cluster rejects this request.
  pendingHealth.catch(() => {});
  await Promise.all([read(), expect(watch.next()).resolves.toMatchObject({ created: true })]);

  await expect(watch.next()).rejects.toThrow("etcdserver: no leader");
  await expect(read()).rejects.toThrow("etcdserver: no leader");
  expect(await health()).toContain("RAFT NO LEADER");

  await leader.start({ wait: false });
  expect(await pendingHealth).not.toContain("RAFT NO LEADER");
});
