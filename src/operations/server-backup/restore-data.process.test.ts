// Tests which backups a restore accepts, and what it does with them, with the real restic.

import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { writeTree } from "../../io/archive/testing/archives.ts";
import { systemTreeDisk } from "../../io/disk/tree-disk.ts";
import { systemClock } from "../../io/time/clock.ts";
import { PlanWorld } from "../../scheduler/planner/testing/plan-world.ts";
import { stopWorker } from "../../scheduler/shared/changes/worker-changes.ts";
import { writeLedger } from "../../scheduler/shared/kept-data/link-ledger.ts";
import { keys, serverKeys } from "../../scheduler/shared/model/keys.ts";
import { MemoryHost } from "../setup/testing/memory-host.ts";
import { backUpServer, backUpWithoutStore } from "./back-up-server.ts";
import { Repository, type Snapshot } from "./repository.ts";
import { type DataRestoreOptions, restoreData } from "./restore-data.ts";
import { serverFiles } from "./server-files.ts";
import { redefine } from "./testing/backup-site.ts";
import { createTestRepository, hasBackupPrograms } from "./testing/test-repository.ts";

/** Runs shop on the server one, beside the empty server two. Both use the same directory. */
async function startSite(backupCommand?: string) {
  const root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "portal-restore-data-")));
  onTestFinished(() => fs.rmSync(root, { recursive: true }));
  const world = new PlanWorld(systemClock);
  const author = { ...world.author, store: world.store.client() };
  const files = serverFiles(join(root, "agent"));
  const kept = join(files.kept, "shop");
  const server = (agent: string) => ({ agent, identity: agent, cluster: "c", files });
  const repository = new Repository(createTestRepository(root));
  const host = new MemoryHost();
  const seen = { restored: "", warnings: [] as readonly string[], stops: 0 };
  const runInWorker = async () => ({ exitCode: 0, output: "INSERT;".repeat(2000), errors: "" });
  const common = { repository, settingsPaths: [], saveStore: undefined, warn() {}, runInWorker };
  const setStopped = async (names: string[], isStopped: boolean) => {
    for (const name of names) await stopWorker(author, name, isStopped);
    world.settle();
  };
  const keep = async (...paths: string[]) => {
    world.put(keys.data("shop"), { agent: "one", identity: "one", paths, filled: [] });
    const ledger = { paths, releases: {}, replacing: [] };
    await writeLedger(systemTreeDisk, files.agentFolder, "shop", ledger);
  };
  for (const name of ["one", "two"]) world.agent(name);
  writeTree(kept, { "data/a": "saved" });
  await keep("data");
  world.worker({ name: "shop", keep: ["data"], backupCommand });
  world.settle();
  const dependencies = {
    ...{ author, repository, host },
    giveToApp: async () => {},
    async confirm(snapshot: Snapshot, warnings: readonly string[]) {
      Object.assign(seen, { restored: snapshot.short_id, warnings });
    },
    stop: (names: string[]) => setStopped(names, true).then(() => void seen.stops++),
    awaitStart: async () => world.settle(),
  };
  const restoreOn = (agent: string, more: Partial<DataRestoreOptions> = {}) =>
    restoreData({ ...server(agent), worker: "shop", ...more }, dependencies);
  return {
    ...{ root, kept, world, author, host, seen, setStopped, keep, restoreOn },
    read: (path: string) => fs.readFileSync(join(kept, path), "utf8"),
    idOf: async (at: number) => (await repository.list())[at]?.short_id,
    backUp: (agent = "one") => backUpServer(server(agent), { ...common, store: author.store }),
    backUpAlone: () => backUpWithoutStore(server("one"), common),
    restore: async (to?: string) => (await restoreOn("two", { to })).steps,
  };
}

describe.skipIf(!hasBackupPrograms)("a restore", () => {
  const refusal = "which is online and may have newer writes";

  test("moves an app between live servers only with a backup from its present stop", async () => {
    const { world, author, setStopped, backUp, restore, idOf } = await startSite();
    await backUp();
    await expect(restore()).rejects.toThrow(refusal);
    await stopWorker(author, "shop", true);
    // The process has not exited yet.
    await backUp();
    world.settle();
    await expect(restore()).rejects.toThrow(refusal);
    await backUp();
    for (const isStopped of [false, true]) {
      await setStopped(["shop"], isStopped);
      await expect(restore()).rejects.toThrow(refusal);
    }
    await backUp();
    await expect(restore(await idOf(2))).rejects.toThrow(refusal);
    expect(await restore()).toEqual(["shop is stopped. `portal start --app shop` starts it"]);
    expect(world.json(keys.data("shop"))).toMatchObject({
      agent: "two",
      identity: "two",
      replaces: "one",
    });
  });

  test("leaves the database of a streamed dump alone, and explains that to an app without files", async () => {
    const { world, backUp, restoreOn, idOf } = await startSite();
    await backUp();
    world.worker({ name: "shop", keep: ["data"], dumpCommand: "pg_dump" });
    const { steps } = await restoreOn("one");
    expect(steps).toEqual([
      expect.stringContaining("has not changed the database of shop. Only if"),
    ]);
    world.worker({ name: "shop", dumpCommand: "pg_dump" });
    await expect(restoreOn("one")).rejects.toThrow(
      "shop has no kept data, and its backups are dumps",
    );
    await expect(restoreOn("one", { to: await idOf(0) })).resolves.toBeDefined();
  });

  test("never advises loading the file of a backup command", async () => {
    const { world, backUp, restore } = await startSite("pg_dump");
    await backUp().catch(() => {});
    world.loseAgent("one");
    const steps = (await restore()).join();
    expect(steps).toContain("portal data backup --resume shop");
    expect(steps).not.toMatch(/load/i);
  });

  test("does not trust a stop that the server's agent was not there to carry out", async () => {
    const { world, setStopped, backUp, restore } = await startSite();
    await setStopped(["shop"], true);
    world.loseAgent("one");
    await backUp();
    world.agent("one");
    await expect(restore()).rejects.toThrow(refusal);
  });

  test("takes a backup without the store only from the server that has the data", async () => {
    const { world, seen, backUp, backUpAlone, restore, idOf } = await startSite();
    await backUp();
    await backUpAlone();
    world.loseAgent("one");
    await restore();
    expect(seen.restored).toBe(await idOf(1));
    await backUp("two");
    await backUpAlone();
    await restore();
    expect(seen.restored).toBe(await idOf(2));
    await restore(await idOf(3));
    expect(seen.restored).toBe(await idOf(3));
  });

  test("passes over the backups that a server wrote after a recovery gave it up", async () => {
    const { world, seen, backUp, restore, idOf } = await startSite();
    await backUp();
    const server = { id: "1", name: "one", address: "", publicAddress: "", lostAt: Date.now() };
    await backUp();
    world.put(`${serverKeys.records}1`, server);
    world.put(keys.data("shop"), { agent: "two", identity: "two" });
    await restore();
    expect(seen.restored).toBe(await idOf(0));
  });

  test("of a destroyed app says how to deploy it", async () => {
    const { world, backUp, restore } = await startSite();
    await backUp();
    world.store.commit([], [{ delete: keys.worker("shop") }, { delete: keys.data("shop") }]);
    world.settle();
    expect(await restore()).toEqual([expect.stringContaining("portal deploy --reuse-data")]);
  });

  test("fills a volume behind a link, and leaves a path alone that the backup lacks", async () => {
    const { root, kept, world, seen, keep, read, backUp, restoreOn } = await startSite();
    await backUp();
    fs.renameSync(join(kept, "data"), join(root, "volume"));
    fs.symlinkSync(join(root, "volume"), join(kept, "data"));
    writeTree(kept, { "data/a": "newer", "later/b": "newer" });
    await keep("data", "later", "lost");
    const { rescued } = await restoreOn("one");
    expect([read("data/a"), read("later/b")]).toEqual(["saved", "newer"]);
    expect(fs.readdirSync(join(root, "volume"))).toEqual(["a"]);
    expect(fs.readFileSync(join(rescued[0] ?? "", "data/a"), "utf8")).toBe("newer");
    expect(world.json(keys.data("shop"))).toMatchObject({ paths: ["data", "later"] });
    expect(seen.warnings.join()).toMatch(/later, which stays as it is.*lost, which starts anew/);
  });

  test("brings deleted data back, but does not fill the place of a volume", async () => {
    const { root, kept, world, host, read, keep, backUp, restoreOn } = await startSite();
    await backUp();
    fs.rmSync(kept, { recursive: true });
    fs.symlinkSync(join(root, "volume"), kept);
    await expect(restoreOn("one")).rejects.toThrow("volume, which does not exist");
    fs.rmSync(kept);
    fs.mkdirSync(kept);
    host.files.set("/etc/fstab", `# /dev/sda ${root} ext4\n/dev/sdb ${kept} ext4 nofail 0 2\n`);
    await expect(restoreOn("one")).rejects.toThrow(`${kept} is in /etc/fstab`);
    host.files.delete("/etc/fstab");
    world.put(keys.data("shop"), { ...world.json<object>(keys.data("shop")), volumes: [kept] });
    await expect(restoreOn("one")).rejects.toThrow(`the volume at ${kept} is not mounted`);
    expect(fs.readdirSync(kept)).toEqual([]);
    fs.rmdirSync(kept);
    await keep("data");
    expect(await restoreOn("one")).toEqual({ rescued: [], steps: [] });
    expect(read("data/a")).toBe("saved");
  });

  test("refuses a volume that is mounted inside a kept directory", async () => {
    const { kept, host, seen, backUp, restoreOn } = await startSite();
    await backUp();
    const mountAt = (path: string) =>
      host.files.set(
        "/proc/self/mountinfo",
        `36 35 98:0 / ${kept}/${path} rw - ext4 /dev/vdb rw\n`,
      );
    mountAt("data/large\\040files");
    await expect(restoreOn("one")).rejects.toThrow(`mounted at ${kept}/data/large files, inside`);
    expect(seen.stops).toBe(0);
    mountAt("data");
    await restoreOn("one");
  });

  test("does not stop the app for a backup whose contents are damaged", async () => {
    const { root, kept, seen, backUp, restoreOn } = await startSite();
    fs.writeFileSync(join(kept, "data/photo"), randomBytes(100_000));
    await backUp();
    const packs = fs
      .readdirSync(join(root, "repository/data"), { recursive: true })
      .map((name) => join(root, "repository/data", String(name)));
    const pack = packs.find((path) => fs.statSync(path).size > 100_000) ?? "";
    fs.chmodSync(pack, 0o600);
    fs.writeFileSync(pack, fs.readFileSync(pack).fill(0, 50_000, 50_010));
    await expect(restoreOn("one")).rejects.toThrow(/has failed.*data of shop is unchanged$/s);
    expect([seen.stops, fs.readdirSync(kept)]).toEqual([0, ["data"]]);
  });

  test("says so if the backup lacks a kept file", async () => {
    const { kept, keep, backUp, restoreOn } = await startSite();
    fs.mkdirSync(join(kept, "notes.json+"));
    await keep("data", "notes.json");
    await backUp();
    writeTree(kept, { "notes.json+/notes.json": "newer" });
    const { steps } = await restoreOn("one");
    expect(steps).toEqual([expect.stringContaining("The backup has no notes.json")]);
  });

  test("places a database that sqlite3 cannot check, and says so", async () => {
    const { kept, backUp, restoreOn } = await startSite();
    const path = join(kept, "data/db");
    execFileSync("sqlite3", [path, "CREATE TABLE t(a)"]);
    redefine(path, "t", "CREATE TABLE t(a) WITH FUTURE");
    const saved = fs.readFileSync(path);
    await backUp();
    fs.writeFileSync(path, "newer");
    const { steps } = await restoreOn("one");
    expect(steps).toEqual([expect.stringContaining("data/db of shop was not checked")]);
    expect(fs.readFileSync(path)).toEqual(saved);
  });

  test("places a damaged database only on request", async () => {
    const { kept, seen, backUp, restoreOn } = await startSite();
    const path = join(kept, "data/db");
    execFileSync("sqlite3", [path, "CREATE TABLE t AS SELECT 1"]);
    const damaged = fs.readFileSync(path).fill(255, 4096);
    fs.writeFileSync(path, damaged);
    await expect(backUp()).rejects.toThrow("a database of shop is damaged");
    fs.writeFileSync(path, "newer");
    await expect(restoreOn("one")).rejects.toMatchObject({
      message: expect.stringContaining("is damaged: data/db ("),
      hint: expect.stringContaining("--allow-damaged"),
    });
    expect([seen.stops, fs.readFileSync(path, "utf8")]).toEqual([0, "newer"]);
    const { steps } = await restoreOn("one", { allowDamaged: true });
    expect(steps).toEqual([expect.stringContaining("damaged: data/db")]);
    expect(fs.readFileSync(path).subarray(4096)).toEqual(damaged.subarray(4096));
  });
});

describe.skipIf(!hasBackupPrograms)("a backup", () => {
  test("fails if the dump goes to the command's output", async () => {
    await expect((await startSite("pg_dump")).backUp()).rejects.toThrow("prints too much");
  });
});
