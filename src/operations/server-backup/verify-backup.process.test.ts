// Damages a real repository in the ways that disks and buckets do, and takes further backups.

import { randomBytes } from "node:crypto";
import { chmodSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { isLong } from "../../../test/support/length.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { MockS3, testKeys } from "../backup/s3/testing/mock-s3.ts";
import { findCorruptFiles, removeCorruptFiles } from "./corrupt-files.ts";
import { chooseSnapshot, isDamaged, Repository, type Snapshot } from "./repository.ts";
import { startBackupSite } from "./testing/backup-site.ts";
import { hasBackupPrograms } from "./testing/test-repository.ts";

const photo = randomBytes(200_000);

/** Returns a site with one backup of a photo. */
async function startSite() {
  const site = startBackupSite();
  await site.keep("shop", { "uploads/photo": photo, "uploads/other": "" });
  await site.backUp();
  /** Lists the files of one type, largest first. The largest pack has the photo. */
  const filesOf = (type: string) =>
    readdirSync(join(site.options.location, type), { recursive: true })
      .map((name) => join(site.options.location, type, String(name)))
      .filter((path) => statSync(path).isFile())
      .sort((a, b) => statSync(b).size - statSync(a).size);
  const hasPhoto = async (snapshot?: Snapshot) =>
    readFileSync(join(await site.download("shop", snapshot), "uploads/photo")).equals(photo);
  return { ...site, filesOf, hasPhoto };
}

function corrupt(path = ""): void {
  chmodSync(path, 0o600);
  writeFileSync(path, readFileSync(path).fill(0, 60, 70));
}

describe.skipIf(!hasBackupPrograms)("the next backup", () => {
  const damages = [
    ["a lost pack of data", "data", 0, rmSync],
    ["a corrupt pack of directories that the cache has intact", "data", 1, corrupt],
    ["a corrupt index", "index", 0, corrupt],
  ] as const;
  // These are the other combinations of the same packs and kinds of damage.
  const variations = [
    ["a lost pack of directories that the cache still has", "data", 1, rmSync],
    ["a corrupt pack of data", "data", 0, corrupt],
  ] as const;
  test.each([...damages, ...(isLong ? variations : [])])(
    "repairs %s",
    async (_, type, at, damage) => {
      const site = await startSite();
      damage(site.filesOf(type)[at] as string);
      await site.backUp();
      expect(site.warnings[0]).toContain("are being repaired");
      expect(await site.hasPhoto()).toBe(true);
    },
  );

  test("removes a corrupt snapshot, which keeps restic from saving, and keeps its bytes", async () => {
    const site = await startSite();
    const [path = ""] = site.filesOf("snapshots");
    corrupt(path);
    rmSync(site.options.cacheFolder, { recursive: true });
    await site.backUp();
    expect(site.filesOf("damaged").map((it) => basename(it))).toEqual([basename(path)]);
    expect(site.record().damaged).toBeUndefined();
    expect(await site.hasPhoto()).toBe(true);
  });

  test("marks a backup that it cannot repair, finds later damage, and deletes only on command", async () => {
    const site = await startSite();
    rmSync(site.filesOf("data")[0] as string);
    rmSync(join(site.files.kept, "shop/uploads/photo"));
    await site.backUp();
    const marks = async () => (await site.open().list()).map(isDamaged);
    expect(await marks()).toEqual([true, false]);
    expect(site.warnings.at(-1)).toMatch(/^One earlier backup has lost data.*--forget-damaged/);

    await site.keep("shop", { "uploads/new": randomBytes(300_000) });
    site.world.put(keys.backup("one"), { ...site.record(), startedAt: 0, isDamageReported: true });
    await site.backUp();
    expect(site.record()).toMatchObject({ damaged: 1, isDamageReported: true });
    corrupt(site.filesOf("data")[0]);
    await site.backUp();
    expect(statSync(join(await site.download("shop"), "uploads/new")).size).toBe(300_000);

    await site.backUp({ forgetsDamaged: true });
    expect(site.warnings.join()).toMatch(/deleted the damaged backup \w{8} of one/);
    expect(await marks()).not.toContain(true);
    expect(site.record().damaged).toBeUndefined();
    expect((await site.open().checkStructure()).exitCode).toBe(0);
  });

  test("removes the mark once the data has been uploaded again", async () => {
    const site = await startSite();
    const repository = site.open();
    await repository.write(["tag", "--add=damaged"], { tags: [], warn() {} });
    const marked = await repository.list();
    expect(() => chooseSnapshot(marked, "shop")).toThrow("is damaged");
    await site.backUp();
    expect((await repository.list()).map(isDamaged)).toEqual([false, false]);
  });

  test("fails if the location loses the new data too, and reads the same part again", async () => {
    const site = await startSite();
    const checked = { part: 2, parts: 5 };
    site.world.put(keys.backup("one"), { ...site.record(), checked });
    const repository = site.open();
    const save = repository.save.bind(repository);
    repository.save = (words, writer) =>
      save(words, writer).finally(() => rmSync(site.filesOf("data")[0] as string));
    await expect(site.backUp({ repository })).rejects.toThrow("the repair has failed");
    expect(site.record().checked).toEqual(checked);
    expect(isDamaged(await site.latest())).toBe(true);
  });

  test("reads the next part of the data, and sizes the parts only between rotations", async () => {
    const site = await startSite();
    site.world.put(keys.backup("one"), { ...site.record(), checked: { part: 2, parts: 3 } });
    const repository = site.open();
    const run = vi.spyOn(repository.restic, "run");
    for (const _ of [1, 2]) await site.backUp({ repository });
    const words = run.mock.calls.flatMap(([words]) => words);
    expect(words.filter((it) => it.startsWith("--read-data"))).toEqual([
      "--read-data-subset=3/3",
      "--read-data-subset=1/1",
    ]);
  });
});

describe.skipIf(!hasBackupPrograms)("a download", () => {
  test("gives up on a lost pack without waiting for restic's retries", async () => {
    const site = await startSite();
    rmSync(site.filesOf("data")[0] as string);
    const repository = site.open();
    const run = repository.restic.run.bind(repository.restic);
    const limits: unknown[] = [];
    repository.restic.run = (words, options) => {
      if (words[0] !== "restore") return run(words, options);
      limits.push(options?.idleMs);
      return run(words, { idleMs: 500 });
    };
    const download = repository.download(await site.latest(), join(site.folder, "target"));
    await expect(download).rejects.toMatchObject({ hint: expect.stringContaining("--to") });
    expect(limits).toEqual([10_000]);
  });
});

test("a corrupt file in a bucket is moved aside, and an intact one stays", async () => {
  const mock = await MockS3.listen();
  onTestFinished(() => mock.close());
  const variables = {
    RESTIC_REPOSITORY: `s3:${mock.url}/bucket/my%20site`,
    AWS_ACCESS_KEY_ID: testKeys.id,
    AWS_SECRET_ACCESS_KEY: testKeys.secret,
  };
  const location = "s3://bucket/my site";
  const repository = new Repository({ location, variables, key: "", cacheFolder: "" });
  // The first id is the SHA-256 of "a".
  const ids = ["ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb", "b".repeat(64)];
  for (const id of ids) mock.add(`my site/data/${id.slice(0, 2)}/${id}`, "a");
  repository.restic.listIds = async (type) => (type === "packs" ? ids : []);
  repository.restic.isAtLeast = async () => false;
  const paths = await findCorruptFiles(repository, { exitCode: 1, output: "", errors: ids.join() });
  await removeCorruptFiles(repository, paths, { tags: [], warn() {} });
  expect(mock.keys()).toEqual([`my site/damaged/${ids[1]}`, `my site/data/ca/${ids[0]}`]);
});
