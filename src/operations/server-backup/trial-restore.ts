// Restores the settings, the store and the SQLite databases of a snapshot into a temporary directory,
// with the code of a real restore, and opens them. Other files are left to `restic check`.
//
// Databases are downloaded a few at a time, so a trial needs no more space than the backup's copies.

import { lstat } from "node:fs/promises";
import { join } from "node:path";
import { errorText } from "../../base/error-text.ts";
import { freeBytesIn } from "../../io/disk/no-space.ts";
import { transferTree } from "../../io/disk/untrusted-tree.ts";
import { pathOfEntry } from "../../scheduler/shared/kept-data/kept-layout.ts";
import { readSnapshotStatus } from "../backup/snapshot-status.ts";
import { checkDatabases } from "./check-databases.ts";
import type { CollectedData } from "./collect-data.ts";
import type { SavedFiles } from "./save-files.ts";
import { temporaryFolder } from "./server-files.ts";
import { downloadKeptData, downloadServerFiles, type SnapshotSource } from "./snapshot-data.ts";

/** A larger database is downloaded alone. */
const maxBatchBytes = 256e6;

/** Returns the problems, which name no file of an app. `warn` gets their details. */
export async function tryRestore(
  source: SnapshotSource,
  { data, storeBytes }: Pick<SavedFiles, "data" | "storeBytes">,
  warn: (text: string) => void,
): Promise<string[]> {
  const problems: string[] = [];
  const report = (what: string) => (error: unknown) => {
    problems.push(`the trial restore of ${what} has failed`);
    warn(`the trial restore of ${what} has failed: ${errorText(error)}`);
  };
  await tryServerFiles(source, storeBytes).catch(report("the store and the settings"));
  for (const [worker, { copies }] of data)
    await tryDatabases(source, worker, copies).catch(report(worker));
  return problems;
}

async function tryServerFiles(source: SnapshotSource, storeBytes: number | undefined) {
  const { work, store } = source.files;
  const folder = join(work, "trial");
  await using _ = await temporaryFolder(folder);
  await requireSpace(folder, storeBytes ?? 0);
  await downloadServerFiles(source, folder);
  // This opens the tables, verifies every block and reads the keys, leases, users and members.
  if (storeBytes !== undefined) await readSnapshotStatus(join(folder, store));
}

async function tryDatabases(
  source: SnapshotSource,
  worker: string,
  copies: CollectedData["copies"],
): Promise<void> {
  const folder = join(source.files.work, "trial");
  const damaged: string[] = [];
  for (const { paths, bytes } of batchesOf(copies)) {
    await using _ = await temporaryFolder(folder);
    await requireSpace(folder, bytes);
    const { databases } = await downloadKeptData(source, worker, folder, paths);
    for (const path of paths) await lstat(join(folder, path));
    // The owner of the databases must be able to enter the directories that root has created.
    if (databases[0]) await transferTree(folder, await lstat(join(folder, databases[0])));
    // The backup has already warned of the databases that cannot be checked.
    for (const { path, cause } of (await checkDatabases(folder, databases)).damaged)
      damaged.push(`its database ${nameInApp(path)} is corrupt: ${cause}`);
  }
  if (damaged.length === 0) return;
  throw new Error(
    `${damaged.slice(0, 5).join("\n")}\nThe backup is a faithful copy, so check the app's own database with \`PRAGMA integrity_check\``,
  );
}

/** Converts a path below kept/WORKER/ to the one that the app uses. */
function nameInApp(path: string): string {
  const [entry = "", ...rest] = path.split("/");
  return join(pathOfEntry(entry), ...(entry.endsWith("+") ? [] : rest));
}

function batchesOf(copies: CollectedData["copies"]) {
  const batches: { paths: string[]; bytes: number }[] = [];
  for (const { path, bytes } of copies) {
    const last = batches.at(-1);
    if (!last || last.bytes + bytes > maxBatchBytes) batches.push({ paths: [path], bytes });
    else {
      last.paths.push(path);
      last.bytes += bytes;
    }
  }
  return batches;
}

async function requireSpace(folder: string, bytes: number): Promise<void> {
  if ((await freeBytesIn(folder)) >= bytes * 1.2) return;
  throw new Error(`the disk has no room for ${Math.ceil(bytes / 1e6)} MB`);
}
