// Tests the backups and restores of home directories, with the real restic.

import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { writeTree } from "../../io/archive/testing/archives.ts";
import { systemTreeDisk as disk } from "../../io/disk/tree-disk.ts";
import { stopWorker } from "../../scheduler/shared/changes/worker-changes.ts";
import { newHomePath } from "../../scheduler/shared/kept-data/app-home.ts";
import { undoPlacement } from "../../scheduler/shared/kept-data/place-restored-data.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { MemoryHost } from "../setup/testing/memory-host.ts";
import { homesIn } from "./repository.ts";
import { placeAllData } from "./restore-all-data.ts";
import { restoreData } from "./restore-data.ts";
import { sql, startBackupSite } from "./testing/backup-site.ts";
import { hasBackupPrograms } from "./testing/test-repository.ts";

/** The user of an app with this name has a hash in its own. */
const app = "my_shop";

function startSite() {
  const site = startBackupSite();
  const { world, files } = site;
  const home = newHomePath(files.agentFolder, app);
  const author = { ...world.author, store: world.store.client() };
  const common = { host: new MemoryHost(), giveToApp: async () => {} };
  const announced: string[] = [];
  const restore = (to?: string) =>
    restoreData(
      { agent: "one", identity: "one", cluster: "c", files, worker: app, to },
      {
        ...{ ...common, author, repository: site.open() },
        confirm: async (_, warnings) => void announced.push(...warnings),
        async stop(names) {
          for (const name of names) await stopWorker(author, name, true);
          world.settle();
        },
        awaitStart: async () => world.settle(),
      },
    );
  const placeAll = async () =>
    placeAllData({ repository: site.open(), snapshot: await site.latest(), files }, false, common);
  writeTree(home, { ".app/flows": "saved", ".npm/package": "", ".cache/pip/wheel": "" });
  world.worker({ name: app });
  world.settle();
  const read = (path = ".app/flows") => readFileSync(join(home, path), "utf8");
  return { ...site, home, restore, placeAll, read, announced };
}

describe.skipIf(!hasBackupPrograms)("a home directory", () => {
  test("returns without its caches and with its databases, and pins nothing", async () => {
    const { home, files, world, backUp, latest, restore, read } = startSite();
    writeTree(newHomePath(files.agentFolder, "built"), { ".npm/package": "" });
    sql(join(home, ".app/db"), "PRAGMA journal_mode = WAL; CREATE TABLE t AS SELECT 7");
    await backUp();
    expect(homesIn(await latest())).toEqual([app]);
    writeTree(home, { ".app/flows": "newer", later: "" });
    const { rescued } = await restore();
    expect([readdirSync(home), read()]).toEqual([[".app"], "saved"]);
    expect(sql(join(home, ".app/db"), "SELECT * FROM t")).toBe("7");
    expect(readFileSync(join(`${rescued}`, "home,/.app/flows"), "utf8")).toBe("newer");
    expect([world.json(keys.data(app)), world.record(app)?.stopped]).toEqual([undefined, false]);
    expect(existsSync(join(files.kept, app))).toBe(false);
  });

  test("is exchanged together with the kept data, and an undo brings both back", async () => {
    const { home, files, keep, backUp, restore, placeAll, read, announced } = startSite();
    await keep(app, { "data/a": "saved" });
    await backUp();
    const both = () => [read(), readFileSync(join(files.kept, app, "data/a"), "utf8")];
    writeTree(home, { ".app/flows": "newer" });
    writeTree(join(files.kept, app), { "data/a": "newer" });
    await placeAll();
    expect(both()).toEqual(["saved", "saved"]);
    await undoPlacement(disk, files.agentFolder, app);
    expect([...both(), ...readdirSync(home)]).toEqual(["newer", "newer", ".app", ".cache", ".npm"]);
    await restore();
    expect(both()).toEqual(["saved", "saved"]);
    expect(announced).toEqual([`the home directory of ${app} is replaced too`]);
  });

  test("of an app with a database elsewhere returns only from a selected backup", async () => {
    const { home, world, backUp, latest, restore, read } = startSite();
    await backUp();
    world.worker({ name: app, dumpCommand: "pg_dump" });
    writeTree(home, { ".app/flows": "newer" });
    await expect(restore()).rejects.toMatchObject({
      message: expect.stringContaining("has no kept data, and its backups are dumps"),
      hint: expect.stringContaining("To restore its home directory, select a backup with --to"),
    });
    expect(read()).toBe("newer");
    await restore((await latest()).short_id);
    expect(read()).toBe("saved");
  });

  test("is saved without the store, and reaches an empty server", async () => {
    const { home, files, backUp, backUpAlone, placeAll, read } = startSite();
    await backUp();
    writeTree(home, { ".app/flows": "newer" });
    await backUpAlone();
    rmSync(join(files.agentFolder, "homes"), { recursive: true });
    expect(await placeAll()).toEqual({ paths: {}, notes: [] });
    expect(read()).toBe("newer");
  });
});
