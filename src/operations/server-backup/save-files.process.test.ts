// Tests that a snapshot has the files that an app uses, and offers no data that it lacks.

import {
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { isLong } from "../../../test/support/length.ts";
import { systemTreeDisk } from "../../io/disk/tree-disk.ts";
import { writeLedger } from "../../scheduler/shared/kept-data/link-ledger.ts";
import { workersIn } from "./repository.ts";
import { sql, startBackupSite, writeWithParents } from "./testing/backup-site.ts";
import { hasBackupPrograms } from "./testing/test-repository.ts";

/** Returns the text of each file, or the rows of its table t if it is a database. */
function contentsOf(folder: string): Record<string, string> {
  const names = readdirSync(folder, { recursive: true }).map(String);
  const read = (path: string) =>
    path.endsWith(".db") ? sql(path, "SELECT * FROM t") : readFileSync(path, "utf8");
  const paths = names.filter((name) => statSync(join(folder, name)).isFile());
  return Object.fromEntries(paths.map((name) => [name, read(join(folder, name))]));
}

function createDatabase(path: string, row: string): void {
  writeWithParents(path, "");
  sql(path, `CREATE TABLE t AS SELECT '${row}'`);
}

function moveBehindLink(path: string, volume: string): void {
  renameSync(path, volume);
  symlinkSync(volume, path);
}

describe.skipIf(!hasBackupPrograms)("a backup", () => {
  test("saves the data behind a link at every level, and no stray file as data", async () => {
    const site = startBackupSite();
    const { agentFolder, kept } = site.files;
    await site.keep("shop", { "uploads/a": "photo", "shop.db+/shop.db": "" });
    createDatabase(join(kept, "shop/shop.db+/shop.db"), "order");
    for (const stray of ["shop.tar", "a,b/c", "shop/notes", "shop/old/file"])
      writeWithParents(join(kept, stray), "stray");
    for (const reserved of [".portal,restore/file", "lost+found/file"])
      writeWithParents(join(kept, "shop/uploads", reserved), "reserved");
    symlinkSync(join(site.folder, "absent"), join(kept, "dangling"));
    const levels = [agentFolder, join(kept, "shop/uploads"), kept];
    for (const [at, path] of levels.entries()) {
      moveBehindLink(path, join(site.folder, `volume [${at}]*`));
      // The last round has all the links.
      if (!isLong && path !== levels.at(-1)) continue;
      await site.backUp();
      expect(contentsOf(await site.download("shop"))).toEqual({
        "shop.db+/shop.db": "order",
        "uploads/a": "photo",
      });
    }
  });

  test("reports a link whose target it does not save, until the link is gone", async () => {
    const site = startBackupSite();
    await site.keep("shop", { "uploads/videos/a": "video", "uploads/b": "photo" });
    const uploads = join(site.files.kept, "shop/uploads");
    symlinkSync("b", join(uploads, "inside"));
    symlinkSync(join(site.folder, "absent"), join(uploads, "dangling"));
    moveBehindLink(join(uploads, "videos"), join(site.folder, "volume"));
    await site.backUp();
    expect(site.warnings).toEqual([expect.stringContaining(`${uploads}/videos is saved, but not`)]);
    expect(site.record()?.withOutsideLinks).toEqual(["shop"]);
    rmSync(join(uploads, "videos"));
    await site.backUp();
    expect(site.record()?.withOutsideLinks).toBeUndefined();
  });

  test("fails for a database that has been damaged since the day's trial restore", async () => {
    const site = startBackupSite();
    await site.keep("shop", { "shop.db+/shop.db": "" });
    const path = join(site.files.kept, "shop/shop.db+/shop.db");
    createDatabase(path, "order");
    await site.backUp();
    writeFileSync(path, readFileSync(path).fill(255, 4096));
    await expect(site.backUp()).rejects.toThrow("a database of shop is damaged");
    expect(site.warnings.join()).toContain(`${path} is damaged`);
    expect(workersIn(await site.latest()).partial).toEqual(["shop"]);
  });

  test("saves what the app has put in place of its links", async () => {
    const site = startBackupSite();
    const { agentFolder } = site.files;
    await site.keep("shop", {
      "shop.db+/shop.db": "",
      "shop.db+/shop.db-wal": "stale",
      "var+state.json+/state.json": "old",
      "uploads/old": "old",
      "counter/old": "old",
    });
    const release = join(agentFolder, "releases/shop/1");
    createDatabase(join(release, "shop.db"), "imported");
    createDatabase(join(release, "uploads/inner.db"), "inner");
    for (const path of ["var/state.json", "uploads/new", "counter", "main.js"])
      writeWithParents(join(release, path), "new");
    const paths = ["counter", "shop.db", "uploads", "var/state.json"];
    const ledger = { paths, releases: { "releases/shop/1": paths }, replacing: [] };
    await writeLedger(systemTreeDisk, agentFolder, "shop", ledger);
    await site.backUp();
    expect(contentsOf(await site.download("shop"))).toEqual({
      "counter+/counter": "new",
      "shop.db+/shop.db": "imported",
      "uploads/inner.db": "inner",
      "uploads/new": "new",
      "var+state.json+/state.json": "new",
    });
  });

  test("fails for missing data, also without the store, and still saves the other apps", async () => {
    const site = startBackupSite();
    await site.keep("blog", { "posts/a": "post" });
    await site.keep("shop", { "uploads/a": "photo", "invoices/a": "invoice" });
    rmSync(join(site.files.kept, "shop/uploads"), { recursive: true });
    const message = /shop \(uploads\) is missing.*portal data restore shop/;
    await expect(site.backUp()).rejects.toThrow(message);
    expect(site.record()).toEqual(expect.not.objectContaining({ succeededAt: expect.anything() }));
    expect(workersIn(await site.latest()).data).toEqual(["blog"]);
    expect(contentsOf(await site.download("blog"))).toEqual({ "posts/a": "post" });
    await site.backUpAlone();
    expect(site.warnings).toEqual([expect.stringMatching(message)]);
    expect((await site.latest()).tags).toContain("unverified");
    expect(workersIn(await site.latest()).data).toEqual(["blog"]);
  });

  test.for(["for good", "for a moment"])("withdraws data that goes missing %s", async (how) => {
    const site = startBackupSite();
    await site.keep("shop", { "uploads/a": "photo" });
    const [uploads, aside] = [join(site.files.kept, "shop/uploads"), join(site.folder, "aside")];
    const repository = site.open();
    const save = repository.save.bind(repository);
    repository.save = async (words, writer) => {
      renameSync(uploads, aside);
      // An unmounted volume leaves an empty directory.
      if (how === "for good") mkdirSync(uploads);
      const saved = await save(words, writer);
      if (how === "for a moment") renameSync(aside, uploads);
      return saved;
    };
    await expect(site.backUp({ repository })).rejects.toThrow(/is missing|lacks a kept path/);
    expect(workersIn(await site.latest()).data).toEqual([]);
  });

  test("tells a file that restic could not read from one that was deleted", async () => {
    const site = startBackupSite();
    await site.keep("shop", { "uploads/bad": "photo" });
    const pathOf = (name: string) => join(site.files.kept, "shop/uploads", name);
    const repository = site.open();
    const save = repository.save.bind(repository);
    repository.save = async (words, writer) => {
      const { id } = await save(words, writer);
      writeWithParents(pathOf("recreated"), "");
      const paths = ["bad", "deleted", "recreated"].map(pathOf);
      return { id, unread: paths.map((path) => ({ path, message: "EIO" })) };
    };
    await expect(site.backUp({ repository })).rejects.toThrow("some files could not be read");
    expect(site.warnings).toEqual([`cannot read ${pathOf("bad")}: EIO`]);
    expect(workersIn(await site.latest()).partial).toEqual(["shop"]);
  });

  test("of 0.4.0 is downloaded without its stray files, and refused if it has only a link", async () => {
    const site = startBackupSite();
    const { kept, saved, databases } = site.files;
    await site.keep("shop", { "data/a": "photo", notes: "stray" });
    createDatabase(join(databases, "shop/data/shop.db"), "order");
    symlinkSync(site.folder, join(kept, "blog"));
    await site.open().save([kept, saved], { tags: ["data=shop", "data=blog"], warn() {} });
    expect(contentsOf(await site.download("shop"))).toEqual({
      "data/a": "photo",
      "data/shop.db": "order",
    });
    await expect(site.download("blog")).rejects.toThrow("lacks the data of blog");
  });
});
