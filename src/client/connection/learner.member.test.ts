import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { Portal } from "../../portal.ts";
import { Client } from "../index.ts";
import { FaultyLink } from "../testing/faulty-link.ts";

test("a client moves from a learner to a slow voter, and can return if the voter fails", async () => {
  const folder = await mkdtemp(join(tmpdir(), "portal-learner-"));
  onTestFinished(() => rm(folder, { recursive: true }));
  const [first = "", second = ""] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const start = (name: string, url: string, flags: Record<string, string>) => {
    const own = { name, "listen-peer-urls": url, "initial-advertise-peer-urls": url };
    return Portal.start({ dataDir: join(folder, name), flags: { ...own, ...flags } });
  };
  await using voter = await start("a", first, {});
  await voter.client.cluster.memberAdd([second], { learner: true });
  await using learner = await start("b", second, {
    "initial-cluster": `a=${first},b=${second}`,
    "initial-cluster-state": "existing",
  });
  await using link = await FaultyLink.to(voter.endpoints[0]);
  await using learnerLink = await FaultyLink.to(learner.endpoints[0]);
  const endpoints = [learnerLink.address, link.address];
  await using client = new Client({ endpoints, timeoutMs: 60_000 });
  link.freeze();
  expect((await client.maintenance.status()).isLearner).toBe(true);

  // A channel tries its next endpoint after 250 ms. The search must wait for the slow voter instead.
  const connections = link.connections;
  const put = client.put("key", "value");
  await expect.poll(() => link.connections).toBeGreaterThan(connections);
  await sleep(500);
  link.thaw();
  await put;
  expect(learnerLink.connections).toBe(1);
  expect((await voter.client.get("key"))?.version).toBe(1);

  link.isRefusing = true;
  link.cut();
  await expect.poll(() => client.maintenance.status()).toMatchObject({ isLearner: true });
});
