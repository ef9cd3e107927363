import { chownSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { freeBytesIn } from "../../io/disk/no-space.ts";
import { Portal } from "../../portal.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { fetchSnapshot } from "../backup/fetch-snapshot.ts";
import { MemoryHost } from "../setup/testing/memory-host.ts";
import { placeAllData } from "./restore-all-data.ts";
import { redefine, sql, startBackupSite } from "./testing/backup-site.ts";
import { hasBackupPrograms } from "./testing/test-repository.ts";

vi.mock("../../io/disk/no-space.ts", { spy: true });

/** Returns a site whose app has a database of several pages, and a user of its own under root. */
async function startSite() {
  const site = startBackupSite();
  await site.keep("shop", { "var+shop.db+/shop.db": "" });
  const holder = join(site.files.kept, "shop/var+shop.db+");
  const database = join(holder, "shop.db");
  sql(database, "CREATE TABLE t AS SELECT randomblob(1000) AS a FROM generate_series(1, 100)");
  if (process.getuid?.() === 0)
    for (const path of [holder, database]) chownSync(path, 60123, 60123);
  return { ...site, database };
}

describe.skipIf(!hasBackupPrograms)("a trial restore", () => {
  test("runs with the first backup, the first of an app and the first of a day", async () => {
    const site = await startSite();
    const hasTrial = async () => {
      await site.backUp();
      return site.record().trial?.at === site.record().startedAt;
    };
    // A day must not end during the test.
    vi.useFakeTimers({ toFake: ["Date"], now: new Date().setUTCHours(0), shouldAdvanceTime: true });
    onTestFinished(() => void vi.useRealTimers());
    expect([await hasTrial(), await hasTrial()]).toEqual([true, false]);
    await site.keep("blog", { "posts/a": "" });
    expect(await hasTrial()).toBe(true);
    const { trial } = site.record();
    site.world.put(keys.backup("one"), { ...site.record(), trial: { ...trial, at: 1 } });
    expect(await hasTrial()).toBe(true);
    expect(existsSync(join(site.files.work, "trial"))).toBe(false);
  });

  test("opens the store, and fails the backup if that is corrupt", async () => {
    const site = startBackupSite();
    const flags = { "unsafe-no-fsync": "true" };
    await using member = await Portal.start({ dataDir: join(site.folder, "member"), flags });
    const save = (path: string) => fetchSnapshot(member.client, path, { archive: true }, () => {});
    const saveCorrupt = async (path: string) => {
      await save(path);
      writeFileSync(path, readFileSync(path).fill(1, 100, 200));
    };
    await expect(site.backUp({ saveStore: saveCorrupt })).rejects.toThrow("restore of the store");
    expect(site.record().trial).toBeUndefined();
    await site.backUp({ saveStore: save });
    expect(site.record().trial?.hasStore).toBe(true);
  });

  test("reports a database that was corrupted after its copy, and names its file only to root", async () => {
    const site = await startSite();
    const repository = site.open();
    const save = repository.save.bind(repository);
    const copy = join(site.files.databases, "shop/var+shop.db+/shop.db");
    repository.save = (...given) => {
      writeFileSync(copy, readFileSync(copy).fill(255, 3 * 4096, 3 * 4096 + 200));
      return save(...given);
    };
    await expect(site.backUp({ repository })).rejects.toThrow(
      /: the trial restore of shop has failed$/,
    );
    expect(site.warnings.join()).toContain("its database var/shop.db is corrupt");
    expect(Object.keys(site.record())).toEqual(["startedAt", "checked", "error"]);
  });

  test("accepts a database with a collation that only the app defines", async () => {
    const site = await startSite();
    const schema = "CREATE INDEX i ON t(a COLLATE own)";
    sql(site.database, "CREATE INDEX i ON t(a)");
    // The shell of newer versions is defensive by default.
    const edit = `PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = '${schema}' WHERE name = 'i'`;
    sql(site.database, ".dbconfig defensive off", edit);
    await site.backUp();
    expect(site.record().trial?.workers).toEqual(["shop"]);
  });

  test("accepts a database with newer syntax, whose copy has the rows of its WAL", async () => {
    const site = await startSite();
    sql(site.database, "PRAGMA journal_mode = WAL; CREATE VIEW v AS SELECT 1");
    redefine(site.database, "v", "CREATE VIEW v AS FUTURE");
    const lenient = [".dbconfig defensive off", "PRAGMA writable_schema = ON"];
    sql(site.database, ".dbconfig no_ckpt_on_close on", ...lenient, "INSERT INTO t VALUES (1)");
    expect(existsSync(`${site.database}-wal`)).toBe(true);
    await site.backUp();
    expect(site.record().trial?.workers).toEqual(["shop"]);
    expect(site.warnings).toEqual([expect.stringContaining("was copied but not checked")]);
    const copy = join(await site.download("shop"), "var+shop.db+/shop.db");
    expect(sql(copy, ...lenient, "SELECT count(*) FROM t")).toMatch(/\b101$/);

    const source = { repository: site.open(), snapshot: await site.latest(), files: site.files };
    const newServer = { host: new MemoryHost(), giveToApp: async () => {} };
    const { notes } = await placeAllData(source, false, newServer);
    expect(notes[0]).toContain("var/shop.db of shop was not checked");
  });

  test("accepts an encrypted database, whose copy keeps its WAL", async () => {
    const site = await startSite();
    const encrypted = readFileSync(site.database)
      .fill(2, 18, 20)
      .fill(80, 20, 21)
      .fill("cipher", 32);
    writeFileSync(site.database, encrypted);
    writeFileSync(`${site.database}-wal`, "frames");
    await site.backUp();
    expect(site.warnings).toEqual([expect.stringContaining("not checked: it is encrypted")]);
    const copy = join(await site.download("shop"), "var+shop.db+/shop.db");
    expect(readFileSync(copy).equals(encrypted)).toBe(true);
    expect(readFileSync(`${copy}-wal`, "utf8")).toBe("frames");
  });

  test("downloads no database for which the disk has no room", async () => {
    const site = await startSite();
    onTestFinished(() => void vi.mocked(freeBytesIn).mockReset());
    vi.mocked(freeBytesIn).mockImplementation(async (folder) =>
      folder.endsWith("trial") ? 1000 : 1e12,
    );
    await expect(site.backUp()).rejects.toThrow("the trial restore of shop has failed");
    expect(site.warnings.join()).toContain("the disk has no room");
  });
});
