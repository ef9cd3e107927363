// Tests `portal cluster top` and its collector on three members. The last test stops two of them.

import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { patienceMs } from "../../src/base/testing/patience.ts";
import { runCommandLine } from "../../src/cli/cli.ts";
import { testIo } from "../../src/cli/testing/test-io.ts";
import { Client } from "../../src/client/index.ts";
import { FaultyLink } from "../../src/client/testing/faulty-link.ts";
import { LoadCollector } from "../../src/operations/load/load-collector.ts";
import type { LoadReport } from "../../src/operations/load/load-report.ts";
import { type Cluster, type Member, startCluster } from "../support/cluster.mjs";
import { steadyLeaderFlags } from "../support/stretch.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({
    kinds: ["portal", "portal", "portal"],
    hasProxies: false,
    args: steadyLeaderFlags,
  });
});
afterAll(() => cluster.stop());

async function top(endpoints: readonly string[], ...flags: string[]): Promise<LoadReport> {
  const { io, out, err } = testIo();
  const argv = ["cluster", "top", "-w=json", "--window=1m", `--endpoints=${endpoints}`, ...flags];
  expect(await runCommandLine(argv, io), err()).toBe(0);
  return JSON.parse(out());
}

test("finds all members through a tunnel to one, and counts each once", async () => {
  for (const endpoint of cluster.endpoints) {
    const client = new Client({ endpoints: endpoint, timeoutMs: patienceMs });
    onTestFinished(() => client.close());
    const { revision } = await client.put("/app/jobs/1", "x");
    await client.watch("/app/jobs/1", { startRevision: revision })[Symbol.asyncIterator]().next();
  }
  await using tunnel = await FaultyLink.to(cluster.endpoints[0]);
  const report = await top([tunnel.address], "--sort=watches", `--command-timeout=${patienceMs}ms`);
  expect(report).toMatchObject({ members: cluster.names, missing: [] });
  expect(report.prefixes[0]).toMatchObject({ prefix: "/app/jobs/", watches: 3 });
  expect(report.callers[0]).toMatchObject({ busiestPrefix: "/app/jobs/", watches: 3 });
});

test("names a dead and a hanging member, and reports the third without a quorum", async () => {
  const [dead, hanging, alive] = cluster.members as [Member, Member, Member];
  await using client = new Client(dead.endpoint);
  await using collector = new LoadCollector(client);
  const options = {
    order: "load",
    maxRows: 1,
    windowMs: 0,
    timeoutMs: patienceMs,
    graceMs: 100,
  } as const;
  await collector.collect(options);
  await dead.kill();
  hanging.pause();
  onTestFinished(() => hanging.kill());
  const expected = {
    members: [alive.name],
    missing: [{ name: dead.name }, { name: hanging.name }],
  };
  expect(await top(cluster.endpoints)).toMatchObject(expected);
  // A live view outlasts its only endpoint.
  expect(await collector.collect(options)).toMatchObject(expected);
});
