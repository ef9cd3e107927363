// Runs three in-process members and stops the leader's WAL from growing. Checks the errors that
// clients and health probes receive, that the other members continue, and that the member recovers
// without needing a write.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { silentLogger } from "../../src/base/log/logger.ts";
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

test("a member reports its full disk, does not block the others, and clears the alarm when space is freed", async () => {
  const disk = fillableDisk();
  const members = await startMembers();
  const statuses = await Promise.all(members.map(({ client }) => client.maintenance.status()));
  const at = Math.max(
    0,
    statuses.findIndex(({ leader, header }) => leader === header.memberId),
  );
  const { client, url, dataDir, address } = members[at]!;
  const other = members[(at + 1) % 3]!.client;
  const fetchJson = async (path: string, init?: RequestInit) =>
    (await fetch(url + path, init)).json();

  disk.fullFolder = dataDir;
  await expect.poll(() => other.put("large", "x".repeat(400_000))).toBeDefined();
  await expect
    .poll(() => fetchJson("/health?serializable=true"))
    .toEqual({ health: "false", reason: `ALARM NOSPACE: ${cause}` });
  expect(await fetchJson("/health?serializable=true&exclude=NOSPACE")).toMatchObject({
    health: "true",
  });
  await expect.poll(() => other.put("goes", "on")).toBeDefined();
  const memberId = statuses[at]!.header.memberId;
  expect((await client.maintenance.alarms()).alarms).toEqual([{ memberId, alarm: "nospace" }]);
  await expect
    .poll(() => client.put("k", "v").catch((error: unknown) => error))
    .toMatchObject({ reason: "noSpace", message: `${message} (${cause})`, cause: { message } });
  await expect
    .poll(() => fetchJson("/v3/kv/put", { method: "POST", body: '{"key":"aw=="}' }))
    .toEqual({ code: 8, message, cause });
  await using native = await NativeClient.connect({ address });
  for (const write of [() => native.set("k", "v"), () => native.grantLease({ ttlMs: 9_000 })]) {
    await expect
      .poll(() => write().catch((error: Error) => error.message))
      .toBe(`${message} (${cause})`);
  }

  disk.fullFolder = undefined;
  await expect.poll(() => fetchJson("/health")).toMatchObject({ health: "true" });
  await expect.poll(() => client.maintenance.alarms()).toMatchObject({ alarms: [] });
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
