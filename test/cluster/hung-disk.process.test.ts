// Freezes the file system of a real member. sim/stalled-disks.test.ts checks the timing of the
// handover, and other patterns of slow disks, on a simulated clock.

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { Client } from "../../src/client/index.ts";
import { type MemberStatus, startCluster } from "../support/cluster.mjs";
import { dieWithParent, LoopDisk, prepareLoopDisks } from "../support/loop-disk.mjs";
import { portalScript, startPortal } from "../support/servers.mjs";

const disk = (prepareLoopDisks() ? undefined : await LoopDisk.mount()) as LoopDisk;
const command = [...dieWithParent, portalScript, "server"];
const polling = { interval: 200 };
afterAll(() => disk?.remove());

async function get(endpoint: string, path: string): Promise<string> {
  const response = await fetch(`http://${endpoint}${path}`);
  return `${response.status} ${await response.text()}`;
}

function clusterHealth(endpoint: string) {
  const words = [portalScript, `--endpoints=${endpoint}`, "cluster", "health"];
  return spawnSync(process.execPath, words, { encoding: "utf8" });
}

test.skipIf(!disk)("an idle single member names its hung disk everywhere", async () => {
  const server = await startPortal({ command, dataDir: join(disk.folder, "single") });
  onTestFinished(() => disk.thaw().then(() => server.stop()));
  const { endpoint } = server;
  await disk.freeze();

  await expect.poll(() => get(endpoint, "/readyz"), polling).toMatch(/^503 .*the disk is hung/s);
  expect(await get(endpoint, "/health")).toMatch(/^503 .*the disk is hung/);
  expect(await get(endpoint, "/livez")).toMatch(/^200/);
  expect(await get(endpoint, "/health?serializable=true")).toMatch(/^200/);
  const stall = /^portal_disk_stall_seconds (.*)/m.exec(await get(endpoint, "/metrics"));
  expect(Number(stall?.[1])).toBeGreaterThanOrEqual(2);
  expect(clusterHealth(endpoint)).toMatchObject({
    status: 1,
    stdout: expect.stringMatching(/FAILED +disks +the disk of \S+ is hung/),
  });
  expect(server.output).toMatch(/the disk is hung.*single\/member/);

  await disk.thaw();
  await expect.poll(() => get(endpoint, "/health"), polling).toMatch(/^200/);
  expect(clusterHealth(endpoint)).toMatchObject({
    status: 0,
    stdout: expect.stringMatching(/disks +the disk of \S+ is slow/),
  });
});

test.skipIf(!disk)("a leader with a hung disk hands over, and still renews leases", async () => {
  const cluster = await startCluster({ kinds: ["portal", "portal"], portalCommand: command });
  onTestFinished(() => disk.thaw().then(() => cluster.stop()));
  const args = [`--data-dir=${join(disk.folder, "leader")}`];
  const sick = await cluster.grow("portal", { args });
  const well = await cluster.leader();
  await well.client.call("moveLeader", { targetID: sick.id });
  await using client = new Client({ endpoints: sick.endpoint, timeoutMs: 60_000 });
  const lease = await client.lease({ ttlMs: 60_000 });
  await disk.freeze();

  await lease.renew();
  const isLedByAnother = async () =>
    ![0n, sick.id].includes((await well.client.call<MemberStatus>("status")).leader);
  await well.client.call("put", { key: Buffer.from("key") });
  await expect.poll(isLedByAnother, polling).toBe(true);
  await lease.renew();
  expect(sick.output).toContain("handing over leadership because of the disk");

  await disk.thaw();
  await expect.poll(() => client.get("key").catch(() => undefined)).toBeDefined();
  expect(await isLedByAnother()).toBe(true);
});
