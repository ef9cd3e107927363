import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { patience } from "../../base/testing/patience.ts";
import { Client } from "../../client/index.ts";
import { Portal } from "../../portal.ts";
import type { ClusterView, LeasesView, LocksView } from "../api.ts";
import { startTestDashboard, type TestDashboard } from "../testing/dashboard.ts";
import { ClusterMonitor } from "./cluster-monitor.ts";

let dashboard: TestDashboard;
beforeAll(async () => {
  dashboard = await startTestDashboard();
});
afterAll(() => dashboard[Symbol.asyncDispose]());

const get = async <Body>(url: string) => (await dashboard.request("GET", url)).body as Body;

test("lists every member with samples from its metrics", async () => {
  const { client, prefix } = dashboard;
  // A member has no status until it responds to one of the monitor's polls in time.
  await vi.waitFor(async () => {
    const { members } = await get<ClusterView>("/api/cluster");
    expect(members.filter(({ isLeader }) => isLeader)).toHaveLength(1);
    for (const member of members) expect(member.status?.version).toMatch(/^\d+\.\d+\.\d+/);
    for (const { release } of members) expect(release).toMatch(/^(Portal|etcd) \d+\.\d+\.\d+/);
  }, patience);
  const beat = setInterval(() => client.put(`${prefix}beat`, "1").catch(() => {}), 20);
  await expect
    .poll(
      async () => {
        const { ticks } = await get<ClusterView>("/api/cluster?after=0");
        const samples = ticks.flatMap(({ members }) => Object.values(members));
        return samples.some(({ writes, writeMs99, memoryBytes }) => {
          return (writes ?? 0) > 0 && (writeMs99 ?? 0) > 0 && (memoryBytes ?? 0) > 1e6;
        });
      },
      { ...patience, interval: 200 },
    )
    .toBe(true);
  clearInterval(beat);
});

test("names the member that is out of space", async () => {
  const portal = await Portal.start({
    memory: true,
    name: "small",
    flags: { "quota-backend-bytes": "65536", "compact-when-full": "false" },
  });
  const client = portal.client;
  const monitor = new ClusterMonitor({ client, fetchText: async () => "" });
  for (let index = 0; index < 200; index++) {
    const isWritten = await client.put(`fill/${index}`, "x".repeat(10_000)).catch(() => undefined);
    if (!isWritten) break;
  }
  await expect
    .poll(async () => (await monitor.view("", 0)).alarms)
    .toEqual([
      { member: "small", memberId: expect.stringMatching(/^[0-9a-f]+$/), alarm: "nospace" },
    ]);
  await monitor.close();
  await portal.close();
});

test("finds locks and elections through their leases", async () => {
  const { client, prefix } = dashboard;
  const lock = await client.lock(`${prefix}nightly`);
  const controller = new AbortController();
  const waiting = client.lock(`${prefix}nightly`, { signal: controller.signal });
  const leader = await client.election(`${prefix}boss`).campaign("machine-1");
  await expect
    .poll(async () => {
      const { locks } = await get<LocksView>("/api/locks");
      return locks
        .filter(({ name }) => name.startsWith(prefix))
        .map(({ name, kind, holder, waiting }) => [
          name.slice(prefix.length),
          kind,
          holder.value,
          waiting.length,
        ]);
    })
    .toEqual([
      ["boss", "election", "machine-1", 0],
      ["nightly", "lock", "", 1],
    ]);
  const id = lock.lease.id.toString(16);
  const { leases } = await get<LeasesView>("/api/leases");
  expect(leases.find((lease) => lease.id === id)?.keys).toEqual([`${prefix}nightly/${id}`]);

  const ended = await dashboard.request("DELETE", "/api/leases", { id });
  expect(ended.status).toBe(200);
  await (await waiting).unlock();
  controller.abort();
  await leader.resign();
});

test("fetches each member's metrics history and tolerates members that have none", async () => {
  await using portal = await Portal.start({ memory: true });
  let page = JSON.stringify({
    samples: [
      { at: 60_000, cpu: 1 },
      { at: 120_000, cpu: 2 },
    ],
  });
  const served: unknown[] = [];
  const fetchText = async (url: string) => {
    if (url.endsWith("/history")) served.push(await (await fetch(url)).json());
    return page;
  };
  await using client = new Client({ endpoints: portal.endpoints });
  const monitor = new ClusterMonitor({ client, fetchText });
  const ticks = await monitor.history("", 60_000);
  expect(ticks.map(({ members }) => Object.values(members))).toEqual([[{ cpu: 2, lag: null }]]);
  expect(served).toEqual([{ samples: expect.any(Array) }]);
  page = "404 page not found";
  expect(await monitor.history("", 0)).toEqual([]);
  await monitor.close();
});
