import { createHash } from "node:crypto";
import { appendFile, mkdtemp, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { MemoryDisk } from "../../io/testing/memory-disk.ts";
import { Download } from "../../operations/backup/fetch-snapshot.ts";
import { Portal } from "../../portal.ts";
import { runCommandLine } from "../cli.ts";
import { testIo, withoutProgress } from "../testing/test-io.ts";

let folder: string;
let saved: string;
let hash: number;
let revision: number;

async function run(...argv: string[]) {
  const { io, out, err } = testIo();
  const exitCode = await runCommandLine(["snapshot", ...argv], io);
  return { exitCode, out: out(), err: withoutProgress(err()) };
}

async function open(dataDir: string): Promise<Portal> {
  return Portal.start({ dataDir, flags: { "listen-peer-urls": "http://127.0.0.1:0" } });
}

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "portal-snapshot-"));
  saved = join(folder, "saved.db");
  const portal = await open(join(folder, "first"));
  const { client } = portal;
  for (let i = 0; i < 300; i++) await client.put(`key/${i % 200}`, `value ${i}`);
  const { revision: last } = await client.delete("key/7");
  await client.kv.compact(last - 50);
  const hashed = await client.maintenance.hashKv();
  hash = hashed.hash;
  revision = hashed.hashRevision;
  const endpoint = portal.endpoints[0] as string;
  const { exitCode, out, err } = await run("save", saved, `--endpoints=${endpoint}`);
  expect({ exitCode, err }).toEqual({ exitCode: 0, err: "" });
  expect(out).toBe(`Snapshot saved at ${saved}\nServer version 3.7.0\n`);
  const several = await run("save", saved, `--endpoints=${endpoint},${endpoint}`);
  expect(several.err).toContain("must be requested to one selected node");
  expect(several.exitCode).toBe(5);
  const nowhere = await run("save", join(folder, "none/a"), `--endpoints=${endpoint}`);
  expect(nowhere.err).toContain("cannot save to");
  await portal.close();
});

afterAll(() => rm(folder, { recursive: true, force: true }));

test("save writes a complete, private file and leaves no temporary file", async () => {
  const bytes = await readFile(saved);
  const end = bytes.length - 32;
  expect(createHash("sha256").update(bytes.subarray(0, end)).digest()).toEqual(bytes.subarray(end));
  expect((await stat(saved)).mode & 0o777).toBe(0o600);
  expect((await readdir(folder)).filter((name) => name.includes(".part"))).toEqual([]);
});

test("status reports the contents in every output format", async () => {
  const json = JSON.parse((await run("status", saved, "-w", "json")).out);
  const sizeBytes = (await stat(saved)).size - 32;
  expect(json).toMatchObject({ revision, totalKey: 199, totalSize: sizeBytes, version: "3.7.0" });
  const hex = json.hash.toString(16);
  const simple = await run("status", saved);
  expect(simple.out).toMatch(new RegExp(`^${hex}, ${revision}, 199, \\d+ kB, 3\\.7\\.0\n$`));
  const fields = await run("status", saved, "-w", "fields");
  expect(fields.out).toBe(
    `"Hash" : ${json.hash}\n"Revision" : ${revision}\n"Keys" : 199\n"Size" : ${sizeBytes}\n"Version" : 3.7.0\n`,
  );
  expect((await run("status", saved, "-w", "table")).out).toContain("TOTAL KEYS");
});

describe("restore", () => {
  test("creates a member with the same history", async () => {
    const dataDir = join(folder, "same");
    const { exitCode, out, err } = await run("restore", saved, `--data-dir=${dataDir}`);
    expect({ exitCode, err }).toEqual({ exitCode: 0, err: "" });
    expect(out).toMatch(/^Snapshot restored to .*\nMember [0-9a-f]+ of cluster [0-9a-f]+\n$/);
    const portal = await open(dataDir);
    const { client } = portal;
    expect(await client.maintenance.hashKv()).toMatchObject({ hash, hashRevision: revision });
    expect((await client.get("key/8"))?.value.toString()).toBe("value 208");
    expect(await client.get("key/7")).toBeUndefined();
    expect((await client.put("key/7", "again")).revision).toBe(revision + 1);
    await portal.close();
  });

  test("bumps the revision and marks the history as compacted", async () => {
    const dataDir = join(folder, "raised");
    const flags = [`--data-dir=${dataDir}`, "--bump-revision=1000", "--mark-compacted"];
    expect((await run("restore", saved, ...flags)).exitCode).toBe(0);
    const portal = await open(dataDir);
    const { client } = portal;
    const old = client.get("key/8", { revision: revision + 999 });
    await expect(old).rejects.toThrow("compacted");
    expect((await client.get("key/8"))?.value.toString()).toBe("value 208");
    expect((await client.put("a", "b")).revision).toBe(revision + 1001);
    await portal.close();
  });

  describe("with --config-file", () => {
    const members = "m1=https://127.0.0.1:2391,m2=https://127.0.0.1:2392";

    async function restore(snapshot: string, n: number, settings: object = {}, ...flags: string[]) {
      const home = await mkdtemp(join(folder, "configured-"));
      const config = {
        name: `m${n}`,
        "data-dir": join(home, "data"),
        "wal-dir": join(home, "wal"),
        "initial-advertise-peer-urls": `https://127.0.0.1:239${n}`,
        "initial-cluster": members,
        ...settings,
      };
      await writeFile(join(home, "m.yaml"), JSON.stringify(config));
      const result = await run("restore", snapshot, `--config-file=${home}/m.yaml`, ...flags);
      return { ...result, home, cluster: /of cluster (\w+)/.exec(result.out)?.[1] };
    }

    test("members of one snapshot form one new cluster, in the configured directories", async () => {
      const [one, two] = [await restore(saved, 1), await restore(saved, 2)];
      expect(one).toMatchObject({ exitCode: 0, err: "", cluster: two.cluster });
      expect(await readdir(join(one.home, "data"))).toEqual(["member"]);
      expect((await readdir(join(one.home, "wal"))).join()).toContain(".wal");
      const withOldToken = await run(
        ...["restore", saved, "--name=m1", `--data-dir=${one.home}/old`],
        ...[`--initial-cluster=${members}`, "--initial-advertise-peer-urls=https://127.0.0.1:2391"],
      );
      expect(withOldToken.out).toMatch(new RegExp(`of cluster (?!${one.cluster})`));
    });

    test("members with different data get different cluster IDs", async () => {
      await using portal = await open(join(folder, "other"));
      const other = join(folder, "other.db");
      await run("save", other, `--endpoints=${portal.endpoints}`);
      const restored = [
        await restore(saved, 1),
        await restore(other, 2),
        await restore(saved, 2, {}, "--bump-revision=5", "--mark-compacted"),
      ];
      expect(restored.map(({ exitCode }) => exitCode)).toEqual([0, 0, 0]);
      expect(new Set(restored.map(({ cluster }) => cluster)).size).toBe(3);
    });

    test("refuses settings and sources that do not identify the member or its data", async () => {
      const discovery = { "initial-cluster": "", "discovery-srv": "example.com" };
      expect((await restore(saved, 1, discovery)).err).toContain("in --initial-cluster");
      expect((await restore(saved, 1, { "data-dir": "" })).err).toContain("pass --data-dir");
      expect((await restore(saved, 1, {}, "--name=m2")).err).toContain("cannot be used with");
      expect((await restore(join(folder, "first"), 1)).err).toContain("portal snapshot save");
      expect((await restore("/nowhere/a", 1)).err).toContain("no such file");
      expect((await run("restore", saved, "--config-file=/nowhere/a")).err).toContain(
        "cannot read",
      );
    });
  });

  test.each([
    [["restore"], 128, "requires exactly one argument"],
    [["restore", "a", "--bump-revision=1"], 128, "--mark-compacted required"],
    [["restore", "a", "--mark-compacted"], 128, "--mark-compacted required"],
    [["restore", "a", "--initial-advertise-peer-urls=x"], 128, "URL scheme must be"],
    [["restore", "a", "--initial-cluster=m1"], 128, "error setting up initial cluster"],
    [["restore", "a", "--name=m2", "--initial-cluster=m1=http://a:1"], 1, "find local name"],
    [["status"], 128, "requires exactly one argument"],
    [["status", "/nowhere/a"], 1, "cannot open the database file"],
    [["save"], 128, "expects one argument"],
  ])("%j exits with code %d", async (argv, exitCode, message) => {
    const result = await run(...argv);
    expect(result.err).toContain(message);
    expect(result.exitCode).toBe(exitCode);
  });

  test("rejects a missing file", async () => {
    const result = await run("restore", "/nowhere/a", `--data-dir=${join(folder, "missing")}`);
    expect(result).toMatchObject({ exitCode: 1, err: expect.stringContaining("no such file") });
  });

  test("rejects a damaged file or a non-empty target, and leaves nothing behind", async () => {
    const dataDir = join(folder, "refused");
    const bytes = await readFile(saved);
    const damaged = join(folder, "damaged.db");
    // Corrupt a page of the largest bucket.
    bytes.fill(0xa5, 5 * 4096 + 8, 5 * 4096 + 24);
    await writeFile(damaged, bytes);
    const refused = await run("restore", damaged, `--data-dir=${dataDir}`);
    expect(refused).toMatchObject({ exitCode: 1, out: "" });
    expect(refused.err).toContain("expected sha256");
    const skipped = await run("restore", damaged, `--data-dir=${dataDir}`, "--skip-hash-check");
    expect(skipped.exitCode).toBe(1);
    expect(skipped.err).toMatch(/damaged at page \d+/);
    expect((await run("status", damaged)).err).toMatch(/damaged at page \d+/);
    await appendFile(damaged, "x");
    const odd = await run("restore", damaged, `--data-dir=${dataDir}`);
    expect(odd.err).toContain("snapshot missing hash");
    for (const [content, why] of [
      [bytes.subarray(0, 5000), "is truncated, or is not a snapshot"],
      [bytes.subarray(0, 8192), "copied from etcd's data directory"],
      [gzipSync(bytes), "compressed with gzip"],
      ["", "is empty"],
    ] as const) {
      await writeFile(damaged, content);
      expect((await run("restore", damaged, `--data-dir=${dataDir}`)).err).toContain(why);
    }
    expect((await run("restore", folder, `--data-dir=${dataDir}`)).err).toContain("is a directory");
    expect(await readdir(dataDir).catch(() => [])).toEqual([]);
    const inUse = await run("restore", saved, `--data-dir=${folder}`);
    expect(inUse.err).toContain("not empty or could not be read");
    const walInUse = await run("restore", saved, `--data-dir=${dataDir}`, `--wal-dir=${folder}`);
    expect(walInUse.err).toContain(`wal-dir "${folder}" exists`);
  });
});

describe("a download", () => {
  async function download(content: Buffer, partBytes: number): Promise<Buffer> {
    const disk = new MemoryDisk(1);
    const file = await disk.open("/a", "create-exclusive");
    const received = new Download(file);
    for (let at = 0; at < content.length; at += partBytes) {
      const bytes = content.subarray(at, at + partBytes);
      await received.add({ bytes, remainingBytes: 0, version: "" });
    }
    await received.finish();
    const written = Buffer.alloc(await file.size());
    await file.read(written, 0);
    return written;
  }

  const data = Buffer.alloc(5 * 512, 3);
  const whole = Buffer.concat([data, createHash("sha256").update(data).digest()]);

  test.each([1, 7, 32, 33, 512, 10_000])(
    "is reassembled from parts of %d bytes",
    async (partBytes) => {
      expect((await download(whole, partBytes)).equals(whole)).toBe(true);
    },
  );

  test("is rejected if it is truncated or damaged", async () => {
    const cut = download(whole.subarray(0, whole.length - 1), 100);
    await expect(cut).rejects.toThrow("sha256 checksum not found [bytes: 2591]");
    const changed = Buffer.from(whole);
    changed[100] = 4;
    await expect(download(changed, 100)).rejects.toThrow("does not match");
    await expect(download(Buffer.alloc(0), 100)).rejects.toThrow("[bytes: 0]");
  });
});
