// Tests `snapshot salvage` on the files of a real member whose history is damaged.

import { existsSync } from "node:fs";
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Portal } from "../../portal.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

const folder = await mkdtemp(join(tmpdir(), "portal-salvage-"));
afterAll(() => rm(folder, { recursive: true }));
const at = (name: string) => join(folder, name);
/** The log of `original` has every write. That of `restored` also starts at entry 1, but has none. */
const [original, restored, saved] = [at("original"), at("restored"), at("saved.db")];
const lostKey = "line\n\x1b";

async function run(...argv: string[]) {
  const { io, out, err } = testIo();
  return { exitCode: await runCommandLine(argv, io), out: out(), err: err() };
}

const salvage = (dataDir: string, ...flags: string[]) =>
  run("snapshot", "salvage", saved, "--data-dir", dataDir, ...flags);

async function filesIn(root: string): Promise<[string, Buffer][]> {
  const entries = await readdir(root, { recursive: true, withFileTypes: true });
  const paths = entries.filter((one) => one.isFile()).map((one) => join(one.parentPath, one.name));
  return Promise.all(paths.sort().map(async (path) => [path, await readFile(path)]));
}

beforeAll(async () => {
  {
    await using portal = await Portal.start({ dataDir: original });
    const endpoints = `--endpoints=${portal.endpoints}`;
    await portal.client.put("sound", "s".repeat(5000));
    await run("backup", at("chain"), endpoints);
    await portal.client.put(lostKey, "x".repeat(5000));
    await run("backup", at("chain"), endpoints);
    await run("snapshot", "save", at("archive"), "--archive", endpoints);
    await run("snapshot", "save", at("snapshot"), endpoints);
  }
  expect((await readdir(at("chain"))).filter((name) => name.endsWith(".inc"))).toHaveLength(1);
  await run("snapshot", "restore", at("snapshot"), "--data-dir", restored);
  for (const dataDir of [original, restored]) {
    for (const [path, bytes] of await filesIn(join(dataDir, "member/tables")))
      await writeFile(path, bytes.toString("latin1").replace("xxxx", "xxxy"), "latin1");
  }
});

test("`save` points to salvage, which recovers everything from the log and changes no file", async () => {
  expect((await run("snapshot", "save", saved, "--data-dir", original)).err).toContain(
    "portal snapshot salvage FILE",
  );
  const before = await filesIn(original);
  // A killed run leaves this directory.
  await mkdir(`${saved}.part/database-1`, { recursive: true });
  expect(await salvage(original, "--wal-dir", join(original, "member/wal"))).toMatchObject({
    exitCode: 0,
    out: expect.stringContaining("2 keys at revision 3\nNothing is missing"),
  });
  expect(existsSync(`${saved}.part`)).toBe(false);
  const after = await filesIn(original);
  expect(after.map(([path, bytes], i) => before[i]?.[1].equals(bytes) && path)).toEqual(
    before.map(([path]) => path),
  );
});

test("an incomplete snapshot has its own exit code, lists the missing key and can be restored", async () => {
  expect(await salvage(restored)).toMatchObject({
    exitCode: 8,
    out: expect.stringContaining('Missing: key "line\\n\\x1b"\n'),
  });
  const report = JSON.parse((await salvage(restored, "-w", "json")).out);
  expect(report).toMatchObject({
    complete: false,
    keys: 1,
    missing: { keys: [btoa(lostKey)], keyRanges: [], logEntries: [] },
  });
  await run("snapshot", "restore", saved, "--data-dir", at("new"));
  await using portal = await Portal.start({ dataDir: at("new") });
  const get = (...flags: string[]) =>
    run("get", "", "--prefix", "--keys-only", `--endpoints=${portal.endpoints}`, ...flags);
  expect((await get()).out).toBe("sound\n\n");
  expect((await get("--rev=3")).err).toContain("compacted");
  expect((await salvage(at("new"))).err).toContain("a running member");
});

test.each(["snapshot", "archive", "chain"])("a backup fills the gap (%s)", async (name) => {
  expect(await salvage(restored, "--backup", at(name))).toMatchObject({
    exitCode: 0,
    out: expect.stringContaining("2 keys"),
  });
});

test("wrong paths are refused", async () => {
  await run(
    "snapshot",
    "restore",
    at("snapshot"),
    "--data-dir",
    at("other"),
    "--initial-cluster-token=other",
  );
  expect((await salvage(restored, "--wal-dir", at("other/member/wal"))).err).toContain(
    "the log belongs to member",
  );
  expect((await salvage(folder)).err).toContain("is not a data directory");
  expect((await salvage(restored, "--wal-dir", at("none"))).err).toContain("cannot use");
  expect((await salvage(restored, "--backup", join(original, "member/db"))).err).toContain(
    "is not a snapshot",
  );
  const inside = await run(
    "snapshot",
    "salvage",
    join(restored, "member/db"),
    "--data-dir",
    restored,
  );
  expect(inside.err).toContain("would change");
});
