// One state, saved as an archive and in etcd's format: whatever is made of the two must agree.

import { mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { MemberSnapshots } from "../../node/snapshot/member-snapshots.ts";
import { Portal } from "../../portal.ts";
import { SortedDatabases } from "../../storage/sorted/sorted-databases.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../test-io.ts";

const folder = await mkdtemp(join(tmpdir(), "portal-archive-"));
const [archive, rows] = [join(folder, "saved.portal"), join(folder, "saved.db")];
afterAll(() => rm(folder, { recursive: true }));

async function run(...argv: string[]) {
  const { io, out, err } = testIo();
  return { exitCode: await runCommandLine(argv, io), out: out(), err: err() };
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

test("verify and status say the same of both", async () => {
  expect(await readFile(archive, "latin1")).toMatch(/^Portal archive\n/);
  for (const file of [archive, rows]) {
    expect(JSON.parse(await snapshot("verify", file, "-w", "json"))).toMatchObject({
      ...{ sound: true, revision: 303, compactRevision: 252 },
      ...{ liveKeys: 200, leases: 1, users: 1, roles: 1 },
    });
    expect(await snapshot("status", file)).toMatch(/^\w+, 303, 200, [\d.]+ kB, 3\.7\.0\n$/);
  }
});

/** The rows that say who the cluster is and when leases end, and what a member on it answers. */
async function restored(file: string, flags: string[]) {
  const dataDir = await mkdtemp(join(folder, "restored-"));
  await snapshot("restore", file, `--data-dir=${dataDir}`, "--initial-cluster-token=new", ...flags);
  const backend = await new SortedDatabases().open(join(dataDir, "member/db"));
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
])("restored with %j they are the same member", async (flags, revision) => {
  expect(await restored(archive, flags)).toEqual({ ...(await restored(rows, flags)), revision });
});

test("damage is named with its place, and a restore leaves nothing", async () => {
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
      expect(err).toMatch(/bad.portal is damaged at byte \d+.*take another copy/s);
      expect(exitCode).toBe(1);
    }
    expect(await readdir(dataDir)).toEqual([]);
  }
  await writeFile(bad, flipped(sound.length - 1));
  expect((await run("snapshot", "verify", bad)).err).toContain("expected sha256");
});

test("a server without archives sends etcd's format, and no increment follows an archive", async () => {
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
