// Backs up and restores with the real restic and sqlite3. test/deploy/restore.test.mjs covers whole servers.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { runProgram } from "../../io/process/run-program.ts";
import { systemHost } from "../../io/process/system-host.ts";
import { systemClock } from "../../io/time/clock.ts";
import { PlanWorld } from "../../scheduler/planner/testing/plan-world.ts";
import { stopWorker } from "../../scheduler/shared/changes/worker-changes.ts";
import type { BackupRecord } from "../../scheduler/shared/model/backups.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { backUpServer, backUpWithoutStore, type Server } from "./back-up-server.ts";
import { type Destination, destinationOf, enableBackups } from "./backup-settings.ts";
import { Repository, type Snapshot, workersIn } from "./repository.ts";
import { restoreData } from "./restore-data.ts";
import { serverFiles } from "./server-files.ts";
import { createTestRepository, hasBackupPrograms } from "./testing/test-repository.ts";

const databases = { "wal [1]*.db": "WAL", "deep/$plain": "DELETE" };
const sql = (path: string, text: string) => String(execFileSync("sqlite3", [path, text])).trim();

// Each test builds on the repository of the earlier ones.
describe.skipIf(!hasBackupPrograms)("a server's backups", () => {
  const world = new PlanWorld(systemClock);
  const store = world.store.client();
  const author = { store, by: "test", now: Date.now, events: { write: async () => {} } };
  let folder: string;
  let destination: Destination;
  let repository: Repository;
  const server = (agent: string, cluster = "c1"): Server => ({
    agent,
    cluster,
    identity: agent,
    files: serverFiles(join(folder, "agent")),
  });
  const data = () => join(folder, "agent/kept/shop/data");
  const record = () => world.json<BackupRecord>(keys.backup("one"));

  const none = { settingsPaths: [], saveStore: undefined, warn: () => {} };
  const setDump = (backupCommand: string) =>
    world.change("shop", (it) => ({ ...it, spec: { ...it.spec, backupCommand } }));

  function backUp(from = server("one"), loaded?: string): Promise<void> {
    const runInWorker = (_: string, command: readonly string[]) =>
      runProgram(command, { cwd: data() });
    return backUpServer(from, { store, repository, runInWorker, loaded, ...none });
  }

  /** Returns the remaining steps. */
  async function restoreOnTwo(whenStopped = () => {}) {
    const stop = async (names: string[]) => {
      for (const name of names) await stopWorker(author, name, true);
      whenStopped();
    };
    const none = { giveToApp: async () => {}, confirm: async () => {}, awaitStart: async () => {} };
    const dependencies = { author, repository, host: systemHost, stop, ...none };
    return (await restoreData({ ...server("two"), worker: "shop" }, dependencies)).steps;
  }

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), "portal-server-backup-"));
    destination = await destinationOf(join(folder, "repository"), {}, async () => "");
    const { key, cacheFolder } = createTestRepository(folder);
    await store.commit([], [{ put: "secrets/.backup/key", value: key }]);
    await enableBackups(store, destination, cacheFolder);
    repository = new Repository({ ...destination, key, cacheFolder });
    for (const name of ["one", "two"]) world.agent(name);
    world.worker({ name: "shop", keep: ["data"], backupCommand: "true" });
    world.worker({ name: "shop.mailer", dataOf: "shop" }, { stopped: true });
    world.put(keys.data("shop"), { agent: "one", identity: "one" });
    mkdirSync(join(data(), "deep"), { recursive: true });
  });

  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  test("succeed while databases are written and files come and go", async () => {
    writeFileSync(join(data(), "upload"), "SQLite format 3\0".padEnd(1024, "x"));
    writeFileSync(join(data(), "sparse"), "start");
    truncateSync(join(data(), "sparse"), 20_000_000);
    const writers = Object.entries(databases).map(([name, mode]) => {
      const path = join(data(), name);
      sql(
        path,
        `PRAGMA journal_mode = ${mode};
        CREATE TABLE t AS SELECT 0 AS n, randomblob(3000) FROM generate_series(1, 1000)`,
      );
      const move = "UPDATE t SET n = n + iif(rowid = 1, 1, -1) WHERE rowid IN (1, 1000);";
      const loop = `while echo "${move}"; do mkdir "$0.$$"; sleep 0.01; rmdir "$0.$$"; done`;
      const script = `${loop} | sqlite3 -cmd ".timeout 30000" "$0"`;
      return spawn("sh", ["-c", script, path], { detached: true, stdio: "ignore" });
    });
    try {
      await backUp();
    } finally {
      for (const writer of writers) process.kill(-(writer.pid as number), "SIGKILL");
      await Promise.all(writers.map((writer) => once(writer, "exit")));
    }
    expect(record()).toEqual({
      startedAt: record()?.succeededAt,
      succeededAt: expect.any(Number),
      checked: { part: 1, parts: 1 },
      trial: { at: record()?.startedAt, workers: ["shop"], hasStore: false },
    });
  });

  test("restore elsewhere only once the server is lost, and start what a killed run stopped", async () => {
    await expect(restoreOnTwo()).rejects.toThrow("its data is on one, which is online");
    world.loseAgent("one");
    rmSync(join(folder, "agent"), { recursive: true });
    const kill = () => expect.unreachable("killed");
    await expect(restoreOnTwo(kill)).rejects.toThrow("killed");
    expect(await restoreOnTwo()).toEqual([expect.stringContaining("--resume shop")]);
    expect(["shop", "shop.mailer"].map((name) => world.record(name)?.stopped)).toEqual([
      false,
      true,
    ]);
    expect(world.json(keys.data("shop"))).toMatchObject({
      agent: "two",
      identity: "two",
      replaces: "one",
    });
    const names = readdirSync(data(), { recursive: true }).map(String);
    expect(names.filter((name) => !/\.\d+$/.test(name)).sort()).toEqual(
      ["deep", "sparse", "upload", ...Object.keys(databases)].sort(),
    );
    for (const name of Object.keys(databases))
      expect(sql(join(data(), name), "PRAGMA integrity_check; SELECT sum(n) FROM t")).toBe("ok\n0");
    expect(statSync(join(data(), "sparse")).size).toBe(20_000_000);
    expect(statSync(join(data(), "sparse")).blocks).toBeLessThan(20_000);
  });

  test("keep a restored dump until it has been loaded, and notice a failure in a pipeline", async () => {
    for (const name of readdirSync(data())) rmSync(join(data(), name), { recursive: true });
    writeFileSync(join(data(), "dump"), "restored");
    setDump("no_such_password | gzip > new && mv new dump");
    await expect(backUp(server("two"))).rejects.toThrow("shop makes no new dump, because");
    await expect(backUp(server("two"), "shop")).rejects.toThrow("The backup has failed");
    expect(world.json(keys.backup("two"))).toMatchObject({
      error: "the backup command of shop failed",
    });
    expect(readFileSync(join(data(), "dump"), "utf8")).toBe("restored");
  });

  test("of the returned server do not offer its stale data, and are pruned once a day", async () => {
    world.put(keys.backup("one"), { startedAt: 0, error: "earlier", isReported: true });
    await backUp();
    expect(workersIn((await repository.list()).at(-1) as Snapshot).data).toEqual([]);
    expect(Object.keys(record() ?? {})).toEqual(["startedAt", "succeededAt", "checked", "trial"]);
  });

  test("save the files without the store, and report a second cluster", async () => {
    await backUpWithoutStore(server("one", "old"), { repository, ...none });
    const { tags } = (await repository.list()).at(-1) as Snapshot;
    expect(tags?.toSorted()).toEqual([
      "cluster=old",
      "data=shop",
      "id=one",
      "manifest",
      "unverified",
    ]);
    await expect(backUp()).rejects.toThrow("a server one of another cluster writes to the same");
  });

  test("fail while the disk is not mounted, and do not begin again on the mount point", async () => {
    const succeededAt = record()?.succeededAt;
    world.put(keys.data("shop"), { agent: "one", identity: "one" });
    renameSync(join(folder, "repository"), join(folder, "unmounted"));
    mkdirSync(join(folder, "repository"));
    await expect(backUp()).rejects.toThrow(/cannot write to .*its disk may not be mounted/);
    expect(record()).toMatchObject({ succeededAt, error: expect.stringContaining("cannot write") });
    const repeated = enableBackups(store, destination, join(folder, "cache"));
    await expect(repeated).rejects.toThrow("Cannot find the earlier backups");
    expect(readdirSync(join(folder, "repository"))).toEqual([]);
  });
});
