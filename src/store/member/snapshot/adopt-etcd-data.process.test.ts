// Tests the takeover of a data directory from etcd 3.4, which stores less metadata than later
// versions. Also tests that etcd's data stays usable if the member never serves.

import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  copyFile,
  link,
  mkdir,
  mkdtemp,
  open,
  readdir,
  readFile,
  rename,
  rm,
  truncate,
  writeFile,
} from "node:fs/promises";
import { createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { prefix } from "../../../client/kv/key-range.ts";
import { type Disk, systemDisk as disk } from "../../../io/disk/disk.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { Portal } from "../../../portal.ts";
import { LsmDatabaseFiles } from "../../storage/lsm/lsm-database-files.ts";
import { openState } from "../open-state.ts";
import type { MemberOptions } from "../replica/member-options.ts";
import { adoptEtcdData } from "./adopt-etcd-data.ts";
import { databasePath, indexOf } from "./database-swap.ts";
import { isPlaceholder } from "./db-placeholder.ts";
import { term, writeDatabase, writeLog } from "./testing/etcd-directory.ts";

let dataDir: string;
let memberFolder: string;
let segment: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), "adopt-"));
  memberFolder = join(dataDir, "member");
  segment = join(memberFolder, "wal/0000000000000000-0000000000000000.wal");
  await writeLog(segment);
  await writeDatabase(memberFolder, 3);
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

async function expectServing(): Promise<void> {
  for (let start = 0; start < 2; start++) {
    await using portal = await Portal.start({ dataDir });
    // The v2 requests in the log must not have created keys.
    const { kvs } = await portal.client.getAll(prefix(""));
    expect(kvs.map((kv) => `${kv.keyText} ${kv.text}`)).toEqual(["a b"]);
    await portal.client.put("again", "x");
    await portal.client.delete("again");
  }
  expect(await readdir(join(memberFolder, "snap"))).toEqual(["db", "db.adopted"]);
}

test("takes over the data directory of etcd 3.4", expectServing);

test("reads the applied term from the WAL when the database lacks it", async () => {
  const options = { dataDir } as MemberOptions;
  const state = await openState(options, { disk, clock: systemClock });
  expect(state.applied).toEqual({ index: 3, term });
  await state.log.close();
  await state.store.close();
});

async function listen(): Promise<{ server: Server; address: string }> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  return { server, address: `127.0.0.1:${port}` };
}

test("leaves etcd's data unchanged if the member fails before it serves", async () => {
  const names = await readdir(memberFolder, { recursive: true });
  const database = await readFile(join(memberFolder, "snap/db"));
  const expectUntouched = async () => {
    expect(await readdir(memberFolder, { recursive: true })).toEqual(names);
    expect(await readFile(join(memberFolder, "snap/db"))).toEqual(database);
  };
  const { server, address } = await listen();
  await expect(Portal.start({ dataDir, listen: address })).rejects.toThrow("in use");
  server.close();
  await expectUntouched();

  await copyFile(segment, join(dataDir, "copy"));
  const file = await open(segment, "r+");
  await file.write(Buffer.from("X"), 0, 1, 100);
  await file.close();
  await expect(Portal.start({ dataDir })).rejects.toThrow("is damaged");
  await expectUntouched();

  await rename(join(dataDir, "copy"), segment);
  await expectServing();
});

test.each(["rejoin", "accept-log-loss"])("--%s does not rewrite etcd's log", async (flag) => {
  const log = await readFile(segment);
  log.write("X", log.indexOf("attributes"));
  await writeFile(segment, log);
  const names = await readdir(memberFolder, { recursive: true });
  await expect(Portal.start({ dataDir, flags: { [flag]: "true" } })).rejects.toThrow(
    "could rewrite etcd's log",
  );
  expect(await readdir(memberFolder, { recursive: true })).toEqual(names);
  expect(await readFile(segment)).toEqual(log);
});

test("leaves everything unchanged if etcd's database cannot be moved aside", async () => {
  const aside = join(memberFolder, "snap/db.adopted");
  await mkdir(aside); // A directory at this path makes the rename fail.
  const names = await readdir(memberFolder, { recursive: true });
  await expect(Portal.start({ dataDir })).rejects.toThrow(aside);
  expect(await readdir(memberFolder, { recursive: true })).toEqual(names);
  await rm(aside, { recursive: true });
  await expectServing();
});

test("starts in a directory where etcd's first start failed", async () => {
  await rm(dirname(segment), { recursive: true });
  await expect(Portal.start({ dataDir })).rejects.toThrow("but no log");
  await writeDatabase(memberFolder, 0);
  for (let start = 0; start < 2; start++) {
    await using portal = await Portal.start({ dataDir });
    await portal.client.put("a", "b");
    await portal.close();
    expect(await readdir(join(memberFolder, "snap"))).toEqual(["db", "db.adopted"]);
  }
});

test("the placeholder replaces etcd's database without a moment in which the file is missing", async () => {
  const path = join(memberFolder, "snap/db");
  const database = await readFile(path);
  // The first attempt stops between linking db.adopted and renaming the placeholder.
  let isInterrupted = true;
  const watched: Disk = {
    ...disk,
    async rename(from, to) {
      if (to === path && isInterrupted) throw new Error("killed");
      await disk.rename(from, to);
      expect(await disk.exists(path)).toBe(true);
    },
  };
  await expect((await adopt(watched))?.finish()).rejects.toThrow("killed");
  expect(await readFile(path)).toEqual(database);
  isInterrupted = false;
  await (await adopt(watched))?.finish();
  expect(await isPlaceholder(disk, path)).toBe(true);
  expect(await readFile(`${path}.adopted`)).toEqual(database);
  await expectServing();
});

test("names the file when etcd's database is damaged", async () => {
  const path = join(memberFolder, "snap/db");
  await truncate(path, 5000);
  await expect(Portal.start({ dataDir })).rejects.toThrow(`${path}: not an intact database file`);
  await writeDatabase(memberFolder, 3);
  await adopt();
  await truncate(path, 5000);
  await expect(adopt()).rejects.toThrow(path);
});

function adopt(on: Disk = disk) {
  const databases = new LsmDatabaseFiles();
  return adoptEtcdData(memberFolder, segment, {
    disk: on,
    databases,
    clock: systemClock,
    logger: undefined,
  });
}

test.runIf(process.platform === "linux")(
  "does not take over a directory that etcd is using",
  async () => {
    // Another process locks a file, which is then hard-linked to each path that etcd locks.
    const other = spawn("flock", [join(dataDir, "other-lock"), "sh", "-c", "echo locked; cat"]);
    await once(other.stdout, "data");
    for (const path of [join(memberFolder, "snap/db"), segment]) {
      await rename(path, join(dataDir, "aside"));
      await link(join(dataDir, "other-lock"), path);
      await expect(Portal.start({ dataDir })).rejects.toThrow("an etcd is using it");
      await rename(join(dataDir, "aside"), path);
    }
    other.stdin.end();
    await expectServing();
  },
);

test("starts after an earlier start moved etcd's database aside and then failed", async () => {
  await (await adopt())?.finish();
  await expectServing();
});

test("uses the newer of the two databases after a killed takeover", async () => {
  const own = databasePath(memberFolder);
  await adopt();
  expect(await indexOf(new LsmDatabaseFiles(), own)).toBe(3);
  await writeDatabase(memberFolder, 5); // etcd ran again and applied more entries.
  await adopt();
  expect(await indexOf(new LsmDatabaseFiles(), own)).toBe(5);
  await writeDatabase(memberFolder, 4);
  // Undo keeps a database from an earlier start, because the WAL may depend on it.
  await (await adopt())?.undo();
  expect(await indexOf(new LsmDatabaseFiles(), own)).toBe(5);
  await expectServing();
});
