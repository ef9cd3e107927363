// Runs three in-process members and stops WALs from growing. Checks what clients, operators and health
// probes receive on each protocol, and that a member recovers without needing a write.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { silentLogger } from "../../src/base/log/logger.ts";
import { patience } from "../../src/base/testing/patience.ts";
import { Client } from "../../src/client/client.ts";
import { systemDisk } from "../../src/io/disk/disk.ts";
import { systemError } from "../../src/io/testing/memory-disk.ts";
import { NativeClient } from "../../src/rpc/native/native-client.ts";
import type { FlagName } from "../../src/store/config/flags/flag-table.ts";
import { buildServerConfig } from "../../src/store/config/server-config.ts";
import { startServer } from "../../src/store/server/start-server.ts";
import { freePorts } from "../support/free-ports.mjs";

const message = "etcdserver: mvcc: database space exceeded";
const cause = "the disk is full: no space left for the log";
const closed = { cause: { code: "UND_ERR_SOCKET" } };
const problem = "the member is out of service because its disk is full";

type Member = Awaited<ReturnType<typeof startMembers>>[number];

const fetchJson = async ({ url }: Member, path: string, init?: RequestInit) =>
  (await fetch(url + path, init)).json();
const putJson = (member: Member) =>
  fetchJson(member, "/v3/kv/put", { method: "POST", body: '{"key":"aw=="}' });
const readiness = async ({ url }: Member) => (await fetch(`${url}/readyz`)).text();

/** Starts a cluster. `fill` stops the WAL of `sick`, which is the leader until then. */
async function start() {
  const disk = fillableDisk();
  const members = await startMembers();
  const statuses = await Promise.all(members.map(({ client }) => client.maintenance.status()));
  const at = Math.max(
    0,
    statuses.findIndex(({ leader, header }) => leader === header.memberId),
  );
  const [sick, well] = [members[at]!, members[(at + 1) % 3]!];
  const fill = async (writer = well.client) => {
    disk.fullFolder = sick.dataDir;
    await vi.waitFor(async () => {
      await writer.put("large", "x".repeat(400_000));
      expect(await readiness(sick)).toContain(`[-]linearizable_read failed: ${problem}`);
    }, patience);
  };
  return { disk, sick, well, fill, memberId: statuses[at]!.header.memberId };
}

test("a member with the only full disk says so, serves its operators, and returns when space is freed", async () => {
  const { disk, sick, fill, memberId } = await start();
  const { client } = sick;
  await client.put("old", "value");
  await fill();
  expect(await readiness(sick)).toContain(`[-]in_service failed: ${problem}`);
  expect(await fetchJson(sick, "/health?serializable=true")).toEqual({
    health: "false",
    reason: `ALARM NOSPACE: ${cause}`,
  });
  expect(await fetchJson(sick, "/health?serializable=true&exclude=NOSPACE")).toMatchObject({
    health: "true",
  });
  expect((await fetch(`${sick.url}/livez`)).status).toBe(200);
  expect(await (await fetch(`${sick.url}/metrics`)).text()).toContain("portal_out_of_service 1");
  await expect(putJson(sick)).rejects.toMatchObject(closed);
  await using impatient = new Client({
    endpoints: sick.url,
    timeoutMs: 120_000,
    retry: { attempts: 1 },
  });
  await expect(impatient.put("k", "v")).rejects.toThrow(`${problem}; use another member`);
  await using operator = new Client({ endpoints: sick.url, timeoutMs: 120_000 });
  expect((await operator.maintenance.status()).errors).toContain(problem);
  expect((await operator.maintenance.alarms()).alarms).toEqual([{ memberId, alarm: "nospace" }]);
  expect((await operator.get("old", { serializable: true }))?.text).toBe("value");

  // A client that knows no other member repeats its write until this one is back.
  const waiting = client.put("late", "value");
  disk.fullFolder = undefined;
  await waiting;
  await expect.poll(() => readiness(sick)).toBe("ok\n");
  expect(await fetchJson(sick, "/health")).toMatchObject({ health: "true" });
  expect(await client.maintenance.alarms()).toMatchObject({ alarms: [] });
});

test("the writes and watches of Portal's clients move to another member", async () => {
  const { sick, well, fill } = await start();
  const options = { endpoints: [sick.url, well.url], timeoutMs: 120_000 };
  await using writer = new Client(options);
  await using reader = new Client(options);
  await using native = await NativeClient.connect({ address: [sick.address, well.address] });
  await writer.get("key");
  const [watcher, nativeWatch] = [reader.watch("key"), await native.watch("key")];
  await watcher.ready;
  await fill();
  await writer.put("key", "new");
  expect((await watcher[Symbol.asyncIterator]().next()).value?.kv.text).toBe("new");
  expect((await nativeWatch.next()).value?.kv?.version).toBe(1);
  await native.set("key", "newer");
  expect((await writer.get("key"))?.version).toBe(2);
});

test("an operator can log in at a member that is out of service", async () => {
  const { sick, well, fill } = await start();
  const post = (member: Member, path: string, body: object, authorization = "") =>
    fetchJson(member, `/v3/${path}`, {
      method: "POST",
      body: JSON.stringify(body),
      headers: { ...(authorization && { authorization }) },
    }) as Promise<{ token: string }>;
  const user = { name: "root", password: "secret" };
  await post(sick, "auth/user/add", user);
  await post(sick, "auth/user/grant", { user: "root", role: "root" });
  await post(sick, "auth/enable", {});
  await using root = new Client({ endpoints: well.url, auth: user, timeoutMs: 120_000 });
  await fill(root);
  const { token } = await vi.waitFor(() => post(sick, "auth/authenticate", user), patience);
  expect(await post(sick, "maintenance/status", {}, token)).toMatchObject({
    errors: expect.arrayContaining([problem]),
  });
  expect(await post(well, "kv/put", { key: "aw==" }, token)).toHaveProperty("header");
  await expect(
    post(sick, "auth/authenticate", { ...user, password: "wrong" }),
  ).rejects.toMatchObject(closed);
  // The member cannot learn the token of a later login elsewhere, and must not make its caller wait.
  const later = await post(well, "auth/authenticate", user);
  await expect(post(sick, "kv/put", { key: "aw==" }, later.token)).rejects.toMatchObject(closed);
});

test("a caller that waits for a lock is sent away, and keeps its place", async () => {
  const { sick, well, fill } = await start();
  const post = (member: Member, path: string, body: object) =>
    fetchJson(member, `/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
  const lock = (member: Member, lease: number) =>
    post(member, "lock/lock", { name: btoa("a"), lease });
  for (const ID of [1, 2]) await post(well, "lease/grant", { ID, TTL: 600 });
  await lock(well, 1);
  const waiting = lock(sick, 2).catch((error: unknown) => error);
  await expect.poll(() => sick.client.get("a/2")).toBeDefined();
  const place = (await well.client.get("a/2"))?.createRevision;
  await fill();
  expect(await waiting).toMatchObject(closed);
  await well.client.delete("a/1");
  expect(await lock(well, 2)).toMatchObject({ key: btoa("a/2") });
  expect((await well.client.get("a/2"))?.createRevision).toBe(place);
});

test("every protocol reports NOSPACE with its cause once a quorum lacks space", async () => {
  const { disk, sick, well, fill } = await start();
  await fill();
  disk.fullFolder = dirname(sick.dataDir);
  await vi.waitFor(async () => {
    well.client.put("large", "x".repeat(400_000)).catch(() => {});
    expect(await putJson(sick)).toEqual({ code: 8, message, cause });
  }, patience);
  await expect
    .poll(() => sick.client.put("k", "v").catch((error: unknown) => error))
    .toMatchObject({ reason: "noSpace", message: `${message} (${cause})`, cause: { message } });
  await using native = await NativeClient.connect({ address: sick.address });
  for (const write of [() => native.set("k", "v"), () => native.grantLease({ ttlMs: 9_000 })]) {
    await expect
      .poll(() => write().catch((error: Error) => error.message))
      .toBe(`${message} (${cause})`);
  }
  disk.fullFolder = undefined;
});

/**
 * Mocks the system disk so that a write fails with ENOSPC if it would grow a file in `fullFolder`.
 */
function fillableDisk() {
  const disk: { fullFolder: string | undefined } = { fullFolder: undefined };
  const { open } = systemDisk;
  const spy = vi.spyOn(systemDisk, "open").mockImplementation(async (path, mode) => {
    const file = await open(path, mode);
    const write = file.write.bind(file);
    file.write = async (source, start, end, position) => {
      const isFull = disk.fullFolder !== undefined && path.startsWith(disk.fullFolder);
      if (isFull && position + end - start > (await file.size())) throw systemError("ENOSPC", path);
      await write(source, start, end, position);
    };
    return file;
  });
  onTestFinished(() => spy.mockRestore());
  return disk;
}

async function startMembers() {
  const folder = await mkdtemp(join(tmpdir(), "portal-full-log-"));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  const peerUrls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
  const start = async (peerUrl: string, index: number) => {
    const dataDir = join(folder, `m${index}`);
    const flags = new Map<FlagName, string>([
      ["name", `m${index}`],
      ["data-dir", dataDir],
      ["listen-client-urls", "http://127.0.0.1:0"],
      ["listen-native-urls", "127.0.0.1:0"],
      ["listen-peer-urls", peerUrl],
      ["initial-advertise-peer-urls", peerUrl],
      ["initial-cluster", peerUrls.map((one, at) => `m${at}=${one}`).join(",")],
    ]);
    const server = await startServer(buildServerConfig("portal", flags).config, silentLogger);
    const url = server.clientUrls[0]!;
    const client = new Client({ endpoints: url, timeoutMs: 120_000 });
    onTestFinished(() => client.close().then(() => server.close()));
    return { client, url, dataDir, address: server.nativeUrls[0]! };
  };
  return Promise.all(peerUrls.map(start));
}
