import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { Portal } from "../../../portal.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-folders-"));
afterAll(() => rmSync(folder, { recursive: true }));

async function start(data: string, log: string): Promise<Portal> {
  const flags = { "wal-dir": join(folder, log) };
  const portal = await Portal.start({ dataDir: join(folder, data), flags });
  onTestFinished(() => portal.close());
  return portal;
}

async function keepsKeys(data: string, log: string): Promise<void> {
  const first = await start(data, log);
  await first.client.put("a", "1");
  await first.close();
  expect((await (await start(data, log)).client.get("a"))?.text).toBe("1");
}

test("keeps unrelated files in an existing --wal-dir and follows a symbolic link", async () => {
  const disk = join(folder, "disk");
  mkdirSync(disk);
  symlinkSync(disk, join(folder, "link"));
  const others = ["notes.txt", "upload.tmp"];
  for (const name of others) writeFileSync(join(disk, name), "mine");
  await keepsKeys("linked", "link");
  expect(readdirSync(disk)).toEqual(
    expect.arrayContaining([...others, expect.stringMatching(/\.wal$/)]),
  );
});

test("accepts a --wal-dir with a trailing slash", () => keepsKeys("slash", "slash-log/"));

test("accepts the data directory as --wal-dir", () => keepsKeys("both", "both"));

test("does not mistake an interrupted restore for a new member", async () => {
  const tables = join(folder, "half/member/tables/1");
  mkdirSync(tables, { recursive: true });
  writeFileSync(join(tables, "1-0"), "rows");
  await expect(start("half", "half-log")).rejects.toThrow(
    "restore or a copy was probably interrupted",
  );
  writeFileSync(join(folder, "half/member/db"), "");
  await expect(start("half", "half-log")).rejects.toThrow(
    "restore or a copy was probably interrupted",
  );
  expect(readdirSync(tables)).toEqual(["1-0"]);
});

test("rejects a --wal-dir that another member is using", async () => {
  await start("one", "shared");
  await expect(start("two", "shared")).rejects.toThrow("--wal-dir of its own");
  await start("two", "own");
});

test.skipIf(process.platform === "win32").each([
  ["log", "gone-log"],
  ["data directory", "gone"],
])("a single member whose %s is deleted keeps running, and loses nothing", async (name, path) => {
  const [data, log] = [`${name}/gone`, `${name}/gone-log`];
  const portal = await start(data, log);
  await portal.client.put("a", "1");
  await portal.client.maintenance.defragment();
  await expect.poll(() => existsSync(join(folder, data, "member/db"))).toBe(true);
  rmSync(join(folder, name, path), { recursive: true, maxRetries: 3 });
  const report = async () => (await fetch(`${portal.endpoints[0]}/metrics/repair`)).text();
  await expect.poll(report).toMatch(/"isServing":true.*"repaired":[^}]*:1/);
  await portal.close();
  expect((await (await start(data, log)).client.get("a"))?.text).toBe("1");
});

test.skipIf(process.platform === "win32")("a member whose directory is moved stops", async () => {
  const portal = await start("moving", "moving/member/wal");
  await portal.client.put("a", "1");
  // The first flush creates the database's directory, and would do so at the old location.
  await portal.client.maintenance.defragment();
  await expect.poll(() => existsSync(join(folder, "moving/member/db"))).toBe(true);
  renameSync(join(folder, "moving"), join(folder, "moved"));
  await expect(portal.failure).rejects.toThrow("was moved or unmounted");
  await portal.close();
  expect((await (await start("moved", "moved/member/wal")).client.get("a"))?.text).toBe("1");
});
