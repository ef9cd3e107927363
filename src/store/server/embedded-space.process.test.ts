// Checks that a real embedded member never needs an operator to make room.

import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { Portal } from "../../portal.ts";

const flags = { "quota-backend-bytes": String(2 << 20) };

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "portal-space-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

async function write({ client }: Portal, count: number, keyOf = (_: number) => "page", size = 1e5) {
  for (let at = 0; at < count; at++)
    await client.put(keyOf(at), randomBytes(size), { timeoutMs: 60_000 });
}

test("only live data fills it, and the error names the remedy", async () => {
  await using portal = await Portal.start({ dataDir: newFolder(), flags });
  await write(portal, 60);
  await expect(write(portal, 60, (at) => `live/${at}`)).rejects.toMatchObject({
    reason: "noSpace",
    message: expect.stringMatching(/live data fills the quota.*delete keys.*portal du/),
  });
  await portal.client.delete({ prefix: "live/" });
  await write(portal, 15, (at) => `other/${at}`);
});

test("keeps the history that the caller's own retention asks for", async () => {
  const own = { ...flags, "auto-compaction-retention": "1h" };
  await using portal = await Portal.start({ memory: true, flags: own });
  await expect(write(portal, 60)).rejects.toThrow("space exceeded");
  expect(await portal.client.get("page", { revision: 2 })).toBeDefined();
});

test("the members of a cluster make room, whichever of them is written to", async () => {
  const folder = newFolder();
  const urls = (await freePorts(3)).map((port: number) => `http://127.0.0.1:${port}`);
  const cluster = urls.map((url: string, at: number) => `m${at}=${url}`).join();
  const members = await Promise.all(
    urls.map((url: string, at: number) => {
      const peers = { "listen-peer-urls": url, "initial-advertise-peer-urls": url };
      const all = { ...flags, ...peers, "initial-cluster": cluster };
      return Portal.start({ name: `m${at}`, dataDir: join(folder, `m${at}`), flags: all });
    }),
  );
  try {
    await Promise.all(members.map((member) => write(member, 25)));
  } finally {
    await Promise.all(members.map((member) => member.close()));
  }
});

test("makes room on a disk that is smaller than the quota", async ({ skip }) => {
  const dataDir = newFolder();
  if (spawnSync("mount", ["-t", "tmpfs", "-o", "size=64m", "tmpfs", dataDir]).status !== 0) skip();
  onTestFinished(() => void spawnSync("umount", ["-l", dataDir]));
  await using portal = await Portal.start({ dataDir });
  await write(portal, 150, undefined, 1e6);
  await expect(write(portal, 64, (at) => `live/${at}`, 1e6)).rejects.toThrow(
    /the disk is full.*delete keys/,
  );
  expect(await portal.client.count({ prefix: "live/" })).toBeGreaterThan(15);
  await portal.client.delete({ prefix: "live/" });
  await write(portal, 15, (at) => `other/${at}`, 1e6);
});
