import { expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../../../test/support/cluster.mjs";
import { freePorts } from "../../../../test/support/free-ports.mjs";
import { Client } from "../../../client/client.ts";
import { systemNetwork } from "../../../io/net/network.ts";
import { ClientStore } from "../../shared/store/client-store.ts";
import { localMemberFinder } from "./local-member.ts";

test("a member is down only while it is not running, and returns with a higher term", async () => {
  const cluster = await startCluster({ kinds: ["portal"], hasProxies: false });
  onTestFinished(() => cluster.stop());
  const { endpoints, members } = cluster;
  await using client = new Client({ endpoints });
  const store = new ClientStore(client);
  const tunnel = await systemNetwork.listen({}, (connection) => connection.destroy());
  const { addresses = [], term = 0 } =
    (await localMemberFinder(() => tunnel.address, store).find()) ?? {};
  await tunnel.close();
  const finder = localMemberFinder(() => endpoints.join(","), store);
  expect(await finder.isDown(addresses)).toBe(false);
  await members[0]?.kill();
  expect(await finder.isDown(addresses)).toBe(true);
  await members[0]?.start();
  await expect.poll(async () => (await finder.find())?.term).toBeGreaterThan(term);
});

test("a learner on another machine does not hide the local voter", async () => {
  const cluster = await startCluster({ kinds: ["portal"], hasProxies: false });
  onTestFinished(() => cluster.stop());
  await using client = new Client({ endpoints: cluster.endpoints });
  const [closed] = await freePorts(1);
  const learner = `127.0.0.1:${closed}`;
  await client.cluster.memberAdd([`http://${learner}`], { learner: true });
  const finder = localMemberFinder(
    () => [...cluster.endpoints, learner].join(),
    new ClientStore(client),
  );
  const member = await finder.find();
  expect(member).toMatchObject({ hasLearners: true, addresses: { length: 2 } });
  await cluster.members[0]?.kill();
  expect(await finder.isDown(member?.addresses ?? [])).toBe(true);
});
