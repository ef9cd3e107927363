// A server with kept data, a store in memory and a real repository, for the tests of backups.

import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { systemTreeDisk as disk } from "../../../io/disk/tree-disk.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { PlanWorld } from "../../../scheduler/planner/testing/plan-world.ts";
import {
  describeContract,
  inspectKeptData,
} from "../../../scheduler/shared/kept-data/kept-inventory.ts";
import { pathOfEntry } from "../../../scheduler/shared/kept-data/kept-layout.ts";
import type { BackupRecord } from "../../../scheduler/shared/model/backups.ts";
import { keys } from "../../../scheduler/shared/model/keys.ts";
import { type BackupDependencies, backUpServer, backUpWithoutStore } from "../back-up-server.ts";
import { Repository, type Snapshot } from "../repository.ts";
import { serverFiles } from "../server-files.ts";
import { downloadKeptData } from "../snapshot-data.ts";
import { createTestRepository } from "./test-repository.ts";

export function sql(path: string, ...commands: string[]): string {
  return String(execFileSync("sqlite3", [path, ...commands])).trim();
}

export function writeWithParents(path: string, contents: string | Buffer): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, contents);
}

/** The site is removed when the test ends. Its one server is called one. */
export function startBackupSite() {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), "portal-backup-site-")));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  chmodSync(folder, 0o711);
  const world = new PlanWorld(systemClock);
  const files = serverFiles(join(folder, "agent"));
  mkdirSync(files.kept, { recursive: true });
  const options = createTestRepository(folder);
  const server = { agent: "one", identity: "one", cluster: "c", files };
  const warnings: string[] = [];
  // Each command has a repository object of its own.
  const open = () => new Repository(options);
  const common = () => ({
    ...{ repository: open(), settingsPaths: [] },
    warn: (text: string) => void warnings.push(text),
  });
  const latest = async () => (await open().list()).at(-1) as Snapshot;
  world.agent("one");
  return {
    ...{ folder, world, files, options, warnings, open, latest },
    record: () => world.json<BackupRecord>(keys.backup("one")) as BackupRecord,

    /** Writes files below kept/`worker`, and records their entries as the agent does. */
    async keep(worker: string, contents: Record<string, string | Buffer>) {
      for (const [path, bytes] of Object.entries(contents))
        writeWithParents(join(files.kept, worker, path), bytes);
      const paths = Object.keys(contents).map((path) => pathOfEntry(path.split("/")[0] ?? ""));
      const pin = { agent: "one", identity: "one" };
      const home = files.agentFolder;
      const inventory = await inspectKeptData(disk, home, worker, { ...pin, formerPaths: paths });
      const contract = await describeContract(disk, home, worker, inventory);
      world.put(keys.data(worker), { ...pin, ...contract });
    },

    backUp: (more: Partial<BackupDependencies> = {}) =>
      backUpServer(server, {
        ...{ ...common(), store: world.store.client(), saveStore: undefined },
        runInWorker: () => expect.unreachable(),
        ...more,
      }),
    backUpAlone: () => backUpWithoutStore(server, common()),

    /** Downloads a worker's data as a new server would, and returns its directory. */
    async download(worker: string, snapshot?: Snapshot) {
      const staging = mkdtempSync(join(folder, "staging-"));
      const repository = new Repository({ ...options, cacheFolder: `${staging}.cache` });
      const source = { repository, files, snapshot: snapshot ?? (await latest()) };
      await downloadKeptData(source, worker, staging);
      return staging;
    },
  };
}

/** Replaces the statement that defines `name`, as if another build of SQLite had written it. */
export function redefine(path: string, name: string, statement: string): void {
  const update = `UPDATE sqlite_schema SET sql = '${statement.replaceAll("'", "''")}' WHERE name = '${name}'`;
  // The shell of newer versions is defensive by default.
  sql(path, ".dbconfig defensive off", `PRAGMA writable_schema = ON; ${update}`);
}
