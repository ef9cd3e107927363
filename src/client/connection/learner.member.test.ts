import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { Portal } from "../../portal.ts";
import { Client } from "../index.ts";
import { FaultyLink } from "../testing/faulty-link.ts";

test("a client that has connected to a learner moves to a voter", async () => {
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
  const endpoints = [...learner.endpoints, link.address];
  await using client = new Client({ endpoints, timeoutMs: 60_000 });
  link.freeze();
  expect((await client.maintenance.status()).isLearner).toBe(true);
  link.thaw();
  await client.put("key", "value");
  expect((await voter.client.get("key"))?.version).toBe(1);
});
