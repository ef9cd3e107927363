// Saves the same state as an archive and in etcd's format, and checks that every command gives the
// same result for both.

import { existsSync } from "node:fs";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { encodeUint64 } from "../../base/bytes.ts";
import { systemDisk as disk } from "../../io/disk/disk.ts";
import { Portal } from "../../portal.ts";
import { appendHash } from "../../store/member/snapshot/file-hash.ts";
import { MemberSnapshots } from "../../store/member/snapshot/member-snapshots.ts";
import { metaKeys } from "../../store/mvcc/tables/meta-table.ts";
import { WriteBatch } from "../../store/storage/backend.ts";
import { BboltWriter } from "../../store/storage/bbolt/bbolt-writer.ts";
import { LsmDatabaseFiles } from "../../store/storage/lsm/lsm-database-files.ts";
import { runCommandLine } from "../cli.ts";
import { testIo, withoutProgress } from "../testing/test-io.ts";

const folder = await mkdtemp(join(tmpdir(), "portal-archive-"));
const [archive, rows] = [join(folder, "saved.portal"), join(folder, "saved.db")];
afterAll(() => rm(folder, { recursive: true }));

async function run(...argv: string[]) {
  const { io, out, err } = testIo();
  return { exitCode: await runCommandLine(argv, io), out: out(), err: withoutProgress(err()) };
}

async function snapshot(...argv: string[]): Promise<string> {
  const result = await run("snapshot", ...argv);
  expect(result).toMatchObject({ exitCode: 0, err: "" });
  return result.out;
}

beforeAll(async () => {
  await using portal = await Portal.start({ dataDir: join(folder, "first") });
  const { client } = portal;
  const at = `--endpoints=${portal.endpoints}`;
  for (let i = 0; i < 300; i++) await client.put(`key/${i % 200}`, `value ${i}`);
  await client.kv.compact((await client.delete("key/7")).revision - 50, { physical: true });
  const lease = (await run("lease", "grant", "9000", at)).out.split(" ")[1];
  await run("put", "leased", "1", `--lease=${lease}`, at);
  await run("role", "add", "reader", at);
  await run("user", "add", "app", "--no-password", at);
  await snapshot("save", archive, "--archive", at);
  await snapshot("save", rows, at);
});

test("verify and status report the same contents for both formats", async () => {
  expect(await readFile(archive, "latin1")).toMatch(/^Portal archive\n/);
  for (const file of [archive, rows]) {
    expect(JSON.parse(await snapshot("verify", file, "-w", "json"))).toMatchObject({
      sound: true,
      revision: 303,
      compactRevision: 252,
      liveKeys: 200,
      leases: 1,
      users: 1,
      roles: 1,
    });
    expect(await snapshot("status", file)).toMatch(/^\w+, 303, 200, [\d.]+ kB, 3\.7\.0\n$/);
  }
});

/**
 * Restores `file`, and returns the stored metadata, lease and auth rows and the responses of a
 * member started on it.
 */
async function restored(file: string, flags: string[]) {
  const dataDir = await mkdtemp(join(folder, "restored-"));
  await snapshot("restore", file, `--data-dir=${dataDir}`, "--initial-cluster-token=new", ...flags);
  const backend = await new LsmDatabaseFiles().open(join(dataDir, "member/db"));
  const stored: string[] = [];
  for (const table of ["meta", "lease", "leaseKeys", "authUsers", "authRoles"] as const) {
    backend.scan(table, {}, (key, value) => {
      if (`${key}` !== "alarms") stored.push(`${table} ${key} ${value.toString("latin1")}`);
      return undefined;
    });
  }
  await backend.close();
  await using portal = await Portal.start({ dataDir });
  const { revision } = await portal.client.put("key/8", "after");
  const { hash, compactRevision } = await portal.client.maintenance.hashKv();
  const keys = await run("get", "", "--prefix", `--endpoints=${portal.endpoints}`);
  return { stored, revision, hash, compactRevision, keys };
}

test.each([
  [[], 304],
  [["--bump-revision=1000", "--mark-compacted"], 1304],
])("restoring with %j gives the same member from both formats", async (flags, revision) => {
  expect(await restored(archive, flags)).toEqual({ ...(await restored(rows, flags)), revision });
});

const bump = (by: number) => [`--bump-revision=${by}`, "--mark-compacted"];
const largestBump = 2 ** 52 - 1 - 303;

test("a bump to 2^52 or beyond is refused for every kind of source", async () => {
  const dataDir = join(folder, "overflow");
  const restores = [archive, rows, join(folder, "first")].map((one) => [
    "snapshot",
    "restore",
    one,
  ]);
  for (const words of [...restores, ["restore", rows]]) {
    for (const by of [largestBump + 1, 2 ** 53 - 5]) {
      const { exitCode, err } = await run(...words, `--data-dir=${dataDir}`, ...bump(by));
      expect(err).toContain(`at most ${largestBump}`);
      expect([exitCode, existsSync(dataDir)]).toEqual([1, false]);
    }
  }
  const { err } = await run("restore", rows, `--snapshot=${dataDir}`, ...bump(5));
  expect(err).toContain("do not apply to --snapshot");
});

test("after the largest bump a store keeps counting, and its backups restore", async () => {
  const at = (name: string) => join(folder, `bumped-${name}`);
  await snapshot("restore", archive, `--data-dir=${at("data")}`, ...bump(largestBump));
  const keysOf = async ({ client }: Portal) =>
    (await client.getAll({ all: true })).kvs.map((kv) => [
      kv.keyText,
      kv.createRevision,
      kv.modRevision,
    ]);
  let wanted: unknown;
  {
    await using portal = await Portal.start({ dataDir: at("data") });
    const endpoints = `--endpoints=${portal.endpoints}`;
    for (let i = 0; i < 20; i++) {
      if (i === 10) await run("backup", at("chain"), endpoints);
      const { revision } = await portal.client.put(i % 2 ? `new/${i}` : `key/${10 + i}`, "x");
      expect(revision).toBe(2 ** 52 + i);
    }
    wanted = await keysOf(portal);
    await run("backup", at("chain"), endpoints);
    await snapshot("save", at("etcd"), endpoints);
    await snapshot("save", at("archive"), "--archive", endpoints);
  }
  for (const name of ["etcd", "archive", "chain"]) {
    const group = name === "chain" ? [] : ["snapshot"];
    expect((await run(group[0] ?? "backup", "verify", at(name))).exitCode).toBe(0);
    const dataDir = at(`from-${name}`);
    expect((await run(...group, "restore", at(name), `--data-dir=${dataDir}`)).err).toBe("");
    await using portal = await Portal.start({ dataDir });
    expect(await keysOf(portal)).toEqual(wanted);
  }
});

test("a backup whose revision is close to 2^53 is refused in both formats", async () => {
  const files = ["high.portal", "high.db", "higher.db"].map((name) => join(folder, name));
  const backend = await new LsmDatabaseFiles().open(join(folder, "high"));
  const batch = new WriteBatch();
  batch.put("meta", metaKeys.revision, encodeUint64(2 ** 53 - 5));
  await backend.commit(batch);
  const state = backend.snapshot();
  await state.writeArchive?.(files[0] as string);
  state.close();
  await backend.close();
  for (const [i, revision] of [2n ** 53n - 5n, 2n ** 60n].entries()) {
    const writer = await BboltWriter.create({ disk, path: files[i + 1] as string });
    const key = Buffer.alloc(17).fill("_", 8, 9);
    key.writeBigUInt64BE(revision);
    writer.bucket("key").add(key, Buffer.alloc(0));
    await writer.finish();
  }
  for (const file of files) {
    await appendHash(disk, file);
    for (const words of [["verify"], ["restore", `--data-dir=${file}.data`]]) {
      expect((await run("snapshot", ...words, file)).err).toContain("too close to 2^53");
    }
  }
});

test("a damaged value in etcd's format fails the status and a point-in-time restore", async () => {
  const bytes = await readFile(rows);
  bytes.write("V", bytes.indexOf("value 299"));
  const [bad, target] = [join(folder, "bad.db"), join(folder, "from-bad")];
  await writeFile(bad, bytes);
  for (const words of [
    ["snapshot", "status", bad],
    ["restore", bad, `--data-dir=${target}`],
    ["restore", bad, `--snapshot=${target}`],
  ]) {
    expect((await run(...words)).err).toContain("expected sha256");
    expect(existsSync(target)).toBe(false);
  }
});

test("damage is reported with its offset, and a failed restore leaves no directory", async () => {
  const sound = await readFile(archive);
  const [bad, dataDir] = [join(folder, "bad.portal"), join(folder, "refused")];
  const flipped = (at: number) => sound.map((byte, index) => (index === at ? ~byte : byte));
  for (const bytes of [flipped(60), flipped(sound.length - 1000), sound.subarray(0, -1000)]) {
    await writeFile(bad, bytes);
    for (const words of [
      ["verify"],
      ["status"],
      ["restore", "--skip-hash-check", `--data-dir=${dataDir}`],
    ]) {
      const { exitCode, err } = await run("snapshot", ...words, bad);
      expect(err).toMatch(/bad.portal is damaged at byte \d+.*use another copy/s);
      expect(exitCode).toBe(1);
    }
    expect(existsSync(dataDir)).toBe(false);
  }
  await writeFile(bad, flipped(sound.length - 1));
  expect((await run("snapshot", "verify", bad)).err).toContain("expected sha256");
});

test("a server without archive support sends etcd's format, and an archive cannot be the base of an increment", async () => {
  await using portal = await Portal.start({ dataDir: join(folder, "other") });
  const { open } = MemberSnapshots.prototype;
  using _ = vi.spyOn(MemberSnapshots.prototype, "open").mockImplementation(function (
    this: MemberSnapshots,
    signal,
  ) {
    return open.call(this, signal, "etcd");
  });
  const [file, at] = [join(folder, "other.portal"), `--endpoints=${portal.endpoints}`];
  expect(await snapshot("save", file, "--archive", at)).toContain("in etcd's format");
  expect(await snapshot("verify", file)).toContain("is sound");
  const { err } = await run("backup", "--since", archive, join(folder, "next.inc"), at);
  expect(err).toContain("is an archive");
});
