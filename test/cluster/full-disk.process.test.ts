// Fills the disk of a real member. Writes must fail with a clear error, and no acknowledged write
// may be lost. Once space is freed, the same process must accept writes again, and all data must
// survive a kill and restart.
//
// The test mounts a small tmpfs, which requires root. The WAL and storage unit tests cover the same
// cases on a simulated disk.
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, statfsSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { connect, type EtcdClient } from "../support/etcd-client.mjs";
import { portalScript, startPortal } from "../support/servers.mjs";

const mebibyte = 1024 * 1024;
const diskBytes = 320 * mebibyte;
const leftBytes = 24 * mebibyte;
const valueBytes = 500_000;
const resourceExhausted = 8;

const root = mkdtempSync(join(tmpdir(), "portal-full-"));
const canMount = mountSmallDisk(root);
afterAll(() => {
  if (canMount) spawnSync("umount", ["-l", root]);
  rmSync(root, { recursive: true, force: true });
});

test.skipIf(!canMount)(
  "a member with a full disk rejects writes, loses nothing and recovers",
  async () => {
    const dataDir = join(root, "data");
    const filler = join(root, "filler");
    let server = await startPortal({ dataDir });
    let client = connect(server.endpoint);
    await put(client, 0);
    // The member may still be preallocating its WAL segment.
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    fillDisk(filler);

    const { acknowledged, refusal } = await putUntilRefused(client);
    // If the member crashed, report its output, which explains more than a connection error.
    const exit = await Promise.race([server.exited, new Promise((done) => setTimeout(done, 200))]);
    expect(exit, server.output).toBeUndefined();
    expect(refusal).toMatchObject({
      code: resourceExhausted,
      details: "etcdserver: mvcc: database space exceeded",
    });
    expect(await missing(client, acknowledged)).toEqual([]);

    await expect.poll(() => server.output).toContain("the disk is full");
    expect(putByCommandUntilRefused(server.endpoint)).toContain("Hint: the disk is full");

    unlinkSync(filler);
    await recover(client);
    await expect.poll(() => put(client, 100_000)).toBeDefined();
    client.close();
    await server.kill();

    server = await startPortal({ dataDir });
    client = connect(server.endpoint);
    expect(await missing(client, [...acknowledged, 100_000])).toEqual([]);
    await put(client, 100_001);
    client.close();
    await server.terminate();
  },
);

test.skipIf(!canMount)("concurrent snapshots and a growing log do not fill the disk", async () => {
  const dataDir = join(root, "snapshots");
  const filler = join(root, "filler");
  const server = await startPortal({ dataDir });
  const client = connect(server.endpoint);
  onTestFinished(async () => {
    client.close();
    await server.kill();
    rmSync(filler, { force: true });
  });
  const putSmall = (key: string) =>
    client.call("put", { key: Buffer.from(key), value: Buffer.alloc(16_384, key) });
  // The log stays just below 2 MiB, at which it would preallocate 12 MiB more.
  for (let index = 0; index < 120; index += 1) await putSmall(`before-${index}`);
  fillDisk(filler, 9 * mebibyte);

  let minFreeBytes = freeBytes();
  const sampler = setInterval(() => {
    minFreeBytes = Math.min(minFreeBytes, freeBytes());
  }, 1);
  onTestFinished(() => clearInterval(sampler));
  const snapshots = Promise.allSettled([1, 2, 3, 4].map(() => client.collect("snapshot")));
  for (let index = 0; index < 20; index += 1) await putSmall(`during-${index}`);
  for (const result of await snapshots) {
    if (result.status === "rejected") expect(result.reason.details).toContain("disk is too full");
  }
  const files = () => readdirSync(join(dataDir, "member/snap"));
  await expect.poll(() => files().filter((name) => name.endsWith(".tmp"))).toEqual([]);
  expect(minFreeBytes).toBeGreaterThan(mebibyte / 4);
  await expect.poll(freeBytes).toBeGreaterThan(5 * mebibyte);
});

function freeBytes(): number {
  const { bavail, bsize } = statfsSync(root);
  return bavail * bsize;
}

function mountSmallDisk(folder: string): boolean {
  const size = `size=${diskBytes}`;
  return spawnSync("mount", ["-t", "tmpfs", "-o", size, "tmpfs", folder]).status === 0;
}

/** Fills the disk until only `keptBytes` are free. */
function fillDisk(file: string, keptBytes = leftBytes) {
  const free = freeBytes();
  expect(free).toBeLessThan(diskBytes);
  writeFileSync(file, Buffer.alloc(Math.max(0, free - keptBytes), 1));
}

async function putUntilRefused(client: EtcdClient) {
  const acknowledged = [0];
  for (let index = 1; index < 2_000; index += 1) {
    try {
      await put(client, index);
      acknowledged.push(index);
    } catch (refusal) {
      return { acknowledged, refusal };
    }
  }
  return { acknowledged, refusal: undefined };
}

/**
 * Returns the command's error output. A flush that fails removes its partial file, so a few more
 * writes can fit after the first refusal.
 */
function putByCommandUntilRefused(endpoint: string): string {
  const input = Buffer.alloc(2 * valueBytes, 1);
  const env = { ...process.env, PORTAL_COMMAND_TIMEOUT: "50s" };
  for (let bytes = 0; bytes <= leftBytes; bytes += input.length) {
    const args = ["put", "more", "--endpoints", endpoint];
    const { status, stderr } = spawnSync(portalScript, args, { input, env });
    if (status !== 0) return String(stderr);
  }
  return "";
}

function put(client: EtcdClient, index: number) {
  const value = Buffer.alloc(valueBytes, index % 251);
  return client.call("put", { key: Buffer.from(`key-${index}`), value });
}

/** Disarms the alarms, as the error message instructs the operator to do. */
async function recover(client: EtcdClient) {
  const { alarms } = await client.call<{ alarms: object[] }>("alarm", { action: 0 });
  for (const alarm of alarms) await client.call("alarm", { action: 2, ...alarm });
}

/** Returns the indexes of the keys that are missing or have the wrong value. */
async function missing(client: EtcdClient, indexes: readonly number[]) {
  const absent: number[] = [];
  for (const index of indexes) {
    const { kvs } = await client.call<{ kvs: { value: Uint8Array }[] }>("range", {
      key: Buffer.from(`key-${index}`),
    });
    const value = kvs[0]?.value;
    if (value?.length !== valueBytes || value[0] !== index % 251) absent.push(index);
  }
  return absent;
}
