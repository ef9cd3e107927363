// Reads kept data from a snapshot, in the layout of kept/WORKER/, whatever layout its server had.
//
// restic saves a link as a link. A backup therefore names the real directory of each kept path that
// is behind a link or has been replaced in a release, and records these directories in a manifest.
// All other data is in kept/WORKER/, where Portal 0.4.0 finds it too. A snapshot of 0.4.0 has no
// manifest, and only such data.
//
// The files in backup/saved/databases/WORKER/ take the place of those with the same paths. They are
// the copies of the databases, and of the single files that the app has replaced.

import { mkdir, rename } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { OperationError } from "../../base/operation-error.ts";
import { withCaseTag } from "../../io/disk/letter-case.ts";
import { removeTree, statEntry, walkTree, withEntry } from "../../io/disk/untrusted-tree.ts";
import { isWithin } from "../../scheduler/shared/kept-data/written-files.ts";
import { isDatabase } from "./is-database.ts";
import { type Repository, type Snapshot, timeOf } from "./repository.ts";
import { jsonObject } from "./restic-output.ts";
import type { ServerFiles } from "./server-files.ts";

export interface SnapshotSource {
  readonly repository: Repository;
  readonly snapshot: Snapshot;
  readonly files: ServerFiles;
}

export interface Manifest {
  /** For each worker, the path in the snapshot of each entry of kept/WORKER/. */
  readonly workers: Record<string, Record<string, string>>;
  /** The paths that a restored server needs beside the store and the kept data. */
  readonly settings: readonly string[];
}

export interface StagedData {
  /** The entries that have been downloaded. */
  readonly names: string[];
  /** The databases that were copied consistently, relative to the staging directory. */
  readonly databases: string[];
}

export function manifestPath(files: ServerFiles): string {
  return join(files.saved, "manifest.json");
}

/** Lists the entries of kept/WORKER/ that the snapshot has. Rejects if it has none. */
export async function listKeptData(source: SnapshotSource, worker: string): Promise<string[]> {
  return Object.keys(await locateEntries(source, worker));
}

/**
 * Fills the directory `staging` with a worker's entries, and writes nothing outside it. The files
 * have the owners that they had on their server. `only` selects entries or paths below them, and may
 * name some that the snapshot lacks.
 */
export async function downloadKeptData(
  source: SnapshotSource,
  worker: string,
  staging: string,
  only?: readonly string[],
): Promise<StagedData> {
  const { repository, snapshot, files } = source;
  const entries = await locateEntries(source, worker);
  const selected = (name: string) => (only ?? [name]).filter((it) => isWithin(it, name));
  const names = Object.keys(entries).filter((name) => selected(name).length > 0);
  const copies = join(files.databases, withCaseTag(worker));
  const download = join(staging, ".portal,download");
  const databases: string[] = [];
  for (const batch of withoutOverlaps(names, entries)) {
    await removeTree(download);
    await mkdir(download, { mode: 0o700 });
    const paths = batch.flatMap((name) =>
      selected(name).flatMap((it) => [entries[name] + it.slice(name.length), join(copies, it)]),
    );
    await repository.download(snapshot, download, paths);
    for (const name of batch) {
      const target = join(staging, name);
      await withEntry(download, String(entries[name]).slice(1), async (entry) => {
        if ((await statEntry(entry))?.isDirectory()) await rename(entry, target);
        else if (selected(name).includes(name)) throw lacks(snapshot, `${name} of ${worker}`);
        else await mkdir(target);
      });
      await walkTree(join(download, copies, name), async (relative, stats, copy) => {
        if (!stats.isFile()) return true;
        if (await isDatabase(copy, stats)) databases.push(join(name, relative));
        await withEntry(target, relative, (entry) => rename(copy, entry));
        return false;
      });
    }
  }
  await removeTree(download);
  return { names, databases };
}

/** Recreates the settings and the store below `target`, and returns the paths of the settings. */
export async function downloadServerFiles(source: SnapshotSource, target: string) {
  const { repository, snapshot, files } = source;
  const settings =
    (await readManifest(source))?.settings ??
    snapshot.paths.filter((path) => path !== files.kept && path !== files.saved);
  await repository.download(snapshot, target, [...settings, files.store]);
  return [...settings];
}

async function locateEntries(source: SnapshotSource, worker: string) {
  const manifest = await readManifest(source);
  const listed = new Map(Object.entries(manifest?.workers ?? {})).get(worker);
  const entries = manifest ? listed : await findEntries(source, worker);
  if (entries && Object.keys(entries).length > 0) return entries;
  throw lacks(source.snapshot, `the data of ${worker}`);
}

/** 0.4.0 also saved stray files, and links to volumes without their contents. */
async function findEntries({ repository, snapshot, files }: SnapshotSource, worker: string) {
  const folder = join(files.kept, withCaseTag(worker));
  const entries = [...(await repository.listEntries(snapshot.short_id, [folder]))]
    .filter(([path, type]) => type === "dir" && dirname(path) === folder)
    .map(([path]) => [basename(path), path] as const);
  return Object.fromEntries(entries.filter(([name]) => name !== "lost+found"));
}

async function readManifest({ repository, snapshot, files }: SnapshotSource) {
  if (!snapshot.tags?.includes("manifest")) return undefined;
  const manifest = jsonObject(await repository.readFile(snapshot, manifestPath(files)), "workers");
  if (!manifest) throw new OperationError("cannot read the backup: restic has printed no manifest");
  return manifest as unknown as Manifest;
}

/** A download has each directory once, so entries that share one need separate downloads. */
function withoutOverlaps(names: string[], entries: Record<string, string>): string[][] {
  const overlaps = (a: string, b: string) =>
    a !== b && isWithin(String(entries[a]), String(entries[b]));
  if (names.some((a) => names.some((b) => overlaps(a, b)))) return names.map((name) => [name]);
  return names.length > 0 ? [names] : [];
}

function lacks(snapshot: Snapshot, what: string): OperationError {
  return new OperationError(
    `The backup from ${timeOf(snapshot)} lacks ${what}, which was missing or behind a link`,
    "choose another backup with --to. `sudo portal data list` shows them",
  );
}
