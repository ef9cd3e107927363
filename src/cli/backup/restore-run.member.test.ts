import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import {
  copyFile,
  cp,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rm,
  stat,
  writeFile,
} from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { systemDisk } from "../../io/disk/disk.ts";
import { fullName, incrementName } from "../../operations/backup/backup-names.ts";
import { mergedBytes } from "../../operations/backup/merge-backups.ts";
import {
  findTarget,
  restoreChain,
  restoreToFile,
} from "../../operations/backup/restore-backups.ts";
import { MockS3 } from "../../operations/backup/s3/testing/mock-s3.ts";
import { Storages } from "../../operations/backup/storages.ts";
import { Portal } from "../../portal.ts";
import { ensurePlaceholder } from "../../store/member/snapshot/db-placeholder.ts";
import { testOptions } from "../../store/member/testing/member-world.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

const prefix = "s3://bucket/prod";
const flags = { "unsafe-no-fsync": "true" };
let root: string;
let folder: string;
let dataDir: string;
let mock: MockS3;

async function run(...words: string[]) {
  const { io, out, err } = testIo();
  return { code: await runCommandLine(words, io), out: out(), err: err() };
}

async function ok(...words: string[]): Promise<string> {
  const { code, out, err } = await run(...words);
  expect(code, err).toBe(0);
  return out;
}

async function revisionIn(path: string): Promise<number | undefined> {
  await using portal = await Portal.start({ dataDir: path, flags });
  return (await portal.client.get("key"))?.modRevision;
}

/** Starts a restore, and holds its downloads until `finish` is called. */
async function heldRestore(staging: string) {
  let release: (() => void) | undefined;
  mock.fault = () => {
    if (release || !existsSync(staging)) return undefined;
    return new Promise((resolve) => {
      release = () => resolve(undefined);
    });
  };
  const { io, err } = testIo();
  const exited = runCommandLine(["restore", prefix, "--data-dir", dataDir], io);
  await expect.poll(() => release).toBeDefined();
  return { err, finish: () => Promise.resolve(release?.()).then(() => exited) };
}

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), "restore-run-"));
  mock = await MockS3.start(root);
  await using portal = await Portal.start({ dataDir: join(root, "source"), flags });
  for (const size of [10, 10, 1_000_000]) {
    await portal.client.put("key", randomBytes(size));
    for (const target of [prefix, join(root, "backups")])
      await ok("backup", target, `--endpoints=${portal.endpoints}`);
  }
});

beforeEach(async () => {
  folder = await mkdtemp(join(root, "test-"));
  dataDir = join(folder, "data");
});

afterEach(() => {
  mock.fault = () => undefined;
});

afterAll(async () => {
  mock.close();
  await rm(root, { recursive: true, force: true });
});

test("a running restore logs its progress, and keeps out a member and a second restore", async () => {
  const { err, finish } = await heldRestore(join(folder, ".data.restoring"));
  await expect(revisionIn(dataDir)).rejects.toThrow("a restore into it is running");
  expect((await run("restore", prefix, "--data-dir", dataDir)).err).toContain("another restore");
  await expect.poll(err).toMatch(/^downloading: .* of 1.0 MB$/m);
  expect(await finish(), err()).toBe(0);
  expect([await readdir(folder), await revisionIn(dataDir)]).toEqual([["data"], 4]);
});

test("a restore does not replace data that has appeared while it ran", async () => {
  await mkdir(dataDir);
  const { err, finish } = await heldRestore(join(dataDir, ".restoring"));
  await mkdir(join(dataDir, "member/wal"), { recursive: true });
  expect([await finish(), err()]).toEqual([1, expect.stringContaining("not empty")]);
  expect(await readdir(dataDir, { recursive: true })).toEqual(["member", join("member", "wal")]);
});

test.each(["data/lost+found", "data/member/restore.tmp", ".data.restoring/files"])(
  "a restore succeeds although %s exists",
  async (leftover) => {
    for (const path of [leftover, "data"]) await mkdir(join(folder, path), { recursive: true });
    if (leftover.includes("member")) await ensurePlaceholder(systemDisk, join(dataDir, "member"));
    await writeFile(join(folder, leftover, "snapshot"), "partial");
    await ok("restore", prefix, "--data-dir", dataDir);
    expect([await readdir(folder), await revisionIn(dataDir)]).toEqual([["data"], 4]);
  },
);

test.each(["logs/wal", "data", "data/wal", "data/member/wal"])(
  "the WAL can be %s",
  async (walDir) => {
    await ok("restore", prefix, "--data-dir", `${dataDir}/`, "--wal-dir", join(folder, walDir));
    expect(String(await readdir(join(folder, walDir)))).toContain(".wal");
    expect(await revisionIn(dataDir)).toBe(4);
  },
);

test("--skip-if-restored accepts only the result of the same command, without any request", async () => {
  const restore = ["restore", prefix, "--data-dir", dataDir];
  await ok(...restore, "--skip-if-restored");
  await revisionIn(dataDir);
  mock.requests.length = 0;
  expect(await ok(...restore, "--skip-if-restored", "--initial-cluster-token=new")).toContain(
    "earlier run",
  );
  const foreign = ["--skip-if-restored", "--data-dir", join(root, "source")];
  for (const words of [[], ["--skip-if-restored", "--to=3"], foreign])
    expect((await run(...restore, ...words)).err).toContain("not empty");
  expect(mock.requests).toEqual([]);
});

test("a chain that does not fit is refused before it is downloaded", async () => {
  const storages = new Storages({});
  const target = await findTarget(storages, [prefix], {}, () => {});
  Object.assign(target.chain.full, { sizeBytes: 2 ** 52 });
  const options = { ...testOptions, dataDir, bumpRevision: 0 };
  mock.requests.length = 0;
  await expect(restoreChain(storages, target, options)).rejects.toThrow("not enough disk space");
  await expect(restoreToFile(storages, target, dataDir, {})).rejects.toThrow("not enough disk");
  expect([mock.requests, await readdir(folder)]).toEqual([[], []]);
  const steps = new Set();
  const onProgress = (done: number, _: number, step: string) => done > 1_000_000 && steps.add(step);
  await restoreChain(storages, target, options, { skipSpaceCheck: true, onProgress });
  expect([...steps]).toEqual(["downloading", "merging", "building"]);
  await storages.close();
});

test("the space estimate includes the pages that rows of 2 kB leave half empty", async () => {
  await using portal = await Portal.start({ dataDir, flags });
  const backUp = () => ok("backup", folder, `--endpoints=${portal.endpoints}`);
  await backUp();
  await Promise.all(
    Array.from({ length: 200 }, () => portal.client.put("key", randomBytes(2_100))),
  );
  await backUp();
  const { chain } = await findTarget(new Storages({}), [folder], {}, () => {});
  await ok("restore", folder, "--snapshot", join(folder, "merged"));
  expect(mergedBytes(chain) / (await stat(join(folder, "merged"))).size).toBeCloseTo(1, 1);
});

test("an increment with damaged rows is replaced by an intact copy, or else reported", async () => {
  for (const [key, { bytes }] of [...mock.objects]) mock.add(`bad/${key}`, Buffer.from(bytes));
  const key = `prod/${incrementName(3, 4)}`;
  mock.objects.get(`bad/${key}`)?.bytes.fill(0, 500_000, 500_100);
  const restore = ["restore", "s3://bucket/bad/prod", "--data-dir", dataDir];
  expect((await run(...restore)).err).toContain("pass --to 3");
  mock.add("bad/prod/spare.inc", mock.objects.get(key)?.bytes ?? "");
  expect(await ok(...restore)).toContain("at revision 4");
});

test("a damaged full backup is not needed if the previous chain has the same revision", async () => {
  await cp(join(root, "backups"), folder, { recursive: true });
  const path = join(folder, fullName(4));
  await ok("restore", folder, "--snapshot", path);
  await writeFile(path, (await readFile(path)).fill(1, 2_000, 2_001));
  expect(await ok("restore", folder, "--data-dir", dataDir)).toContain("and 2 increments");
});

test("a mistyped file is not skipped", async () => {
  const { code, err } = await run("restore", prefix, join(root, "typo.db"), "--data-dir", dataDir);
  expect([code, err]).toEqual([1, expect.stringContaining("typo.db")]);
});

test.each(["member", "member/lost+found"])("an existing %s is not replaced", async (path) => {
  await mkdir(join(dataDir, path), { recursive: true });
  expect((await run("restore", prefix, "--data-dir", dataDir)).err).toContain("not empty");
});

test("a member does not start empty after the repetition of a killed restore has failed", async () => {
  await mkdir(join(folder, ".data.restoring"));
  expect((await run("snapshot", "restore", "typo.db", "--data-dir", dataDir)).code).toBe(1);
  await expect(revisionIn(dataDir)).rejects.toThrow("Repeat the restore");
});

test("a merged snapshot keeps its time when it is copied", async () => {
  await cp(join(root, "backups"), folder, { recursive: true });
  await ok("restore", folder, "--to=3", "--snapshot", join(root, "old.db"));
  await copyFile(join(root, "old.db"), join(folder, "old.db"));
  const to = "--to=2999-01-01T00:00:00Z";
  expect(await ok("restore", folder, to, "--data-dir", dataDir)).toContain("at revision 4");
});
