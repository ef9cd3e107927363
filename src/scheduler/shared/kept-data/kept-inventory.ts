// Compares a worker's data on disk with its record in the store. The agent, backups and restores
// all use this file, so they agree on what is kept, what is missing and which file the program uses.
// It only reads, and it works in any process.
//
// A path is kept if the record or the ledger of links names it. Any other name in kept/WORKER/ is
// the owner's business. A path of the record is missing in these cases:
//
// - Its entry is absent, or a link on the way leads nowhere.
// - It lies below a recorded mount point on which nothing is mounted.
// - It is a file that has existed and is gone.
// - It is a directory that had contents, and another, empty directory is in its place. A program
//   can empty its directory, but cannot replace it.

import type { Stats } from "node:fs";
import { basename, dirname, join, sep } from "node:path";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { type DataRecord, isFileName } from "../model/kept-data.ts";
import { inferLedger } from "./compat/infer-ledger.ts";
import { entryName, keptFolder, listContents } from "./kept-layout.ts";
import { type LinkLedger, readLedger } from "./link-ledger.ts";
import { journalSuffixes } from "./written-files.ts";

/** A file or directory that the program has put in place of a link to kept data. */
export interface Replacement {
  /** The real path of the release. The program controls everything below it. */
  readonly release: string;
  /** The real path of the file or directory. */
  readonly path: string;
  /** The release's key in the ledger. */
  readonly key: string;
  /** It can differ from the kind of the kept path, if the program creates a file where none was. */
  readonly isFile: boolean;
}

export interface KeptPath {
  /** The path as `keep` names it. */
  readonly path: string;
  /** Its entry in kept/WORKER/, such as "public+uploads" or "db.sqlite3+". */
  readonly name: string;
  readonly isFile: boolean;
  /** The real path of that entry. */
  readonly directory: string;
  /** The data that the program uses instead of `directory`. It is the first of `replacements`. */
  readonly replacement?: Replacement | undefined;
  /** The replacements in all releases, newest first. */
  readonly replacements: readonly Replacement[];
}

export interface KeptInventory {
  /** The real path of kept/WORKER, if it exists. */
  readonly folder: string | undefined;
  /** The kept paths that are not missing, sorted. */
  readonly paths: KeptPath[];
  /** The paths that the record promises and the disk lacks. */
  readonly missing: string[];
  /** The recorded mount points on which nothing is mounted, and the links that lead nowhere. */
  readonly unmounted: string[];
  readonly ledger: LinkLedger;
}

/**
 * Pass `record` only if it pins the worker to this machine. With `keep`, a path of that setting also
 * counts as kept if the owner has put data in its entry.
 */
export async function inspectKeptData(
  disk: TreeDisk,
  dataFolder: string,
  worker: string,
  record: DataRecord | undefined,
  keep?: readonly string[],
): Promise<KeptInventory> {
  const spelled = keptFolder(dataFolder, worker);
  const folder = await findDirectory(disk, spelled);
  const ledger =
    (await readLedger(disk, dataFolder, worker)) ??
    (await inferLedger(disk, { dataFolder, worker, record, keep }));
  const isTrusted = (path: string) => record?.filled !== undefined || ledger.paths.includes(path);
  const promised = record?.isDeleting ? [] : (record?.paths ?? []).filter(isTrusted);
  const named = [...ledger.paths, ...(record?.paths ?? []).filter(isTrusted)];
  named.push(...(record?.formerPaths ?? []));
  const volumes = record?.volumes ?? [];
  const unmounted = await findUnmounted(disk, [dirname(spelled), spelled], volumes);
  const [paths, missing]: [KeptPath[], string[]] = [[], []];
  for (const path of [...new Set([...named, ...(keep ?? [])])].sort()) {
    const entries = [true, false].map((isFile) => join(spelled, entryName(path, isFile)));
    const absent = await findUnmounted(disk, entries, volumes);
    unmounted.push(...absent);
    const entry = absent.length === 0 ? await findEntry(disk, spelled, path) : undefined;
    const replacements = entry ? await findReplacements(disk, dataFolder, ledger, path) : [];
    const found = entry && { ...entry, replacement: replacements[0], replacements };
    if (!found || (promised.includes(path) && (await hasLostContents(disk, found, record)))) {
      if (promised.includes(path)) missing.push(path);
    } else if (named.includes(path) || (await hasContents(disk, found))) paths.push(found);
  }
  return { folder, paths, missing, unmounted: [...new Set(unmounted)], ledger };
}

/** Returns the cause and the remedies in one message, or undefined if the data can be used. */
export function describeMissingPaths(
  worker: string,
  agent: string,
  { folder, missing, unmounted }: Pick<KeptInventory, "folder" | "missing" | "unmounted">,
): string | undefined {
  if (missing.length + unmounted.length === 0) return undefined;
  const what = missing.length > 0 ? ` (${missing.join(", ")})` : "";
  const where =
    unmounted.length > 0
      ? `, because no volume is at ${unmounted.join(", ")}`
      : folder && ` in ${folder}`;
  const file = missing.find(isFileName);
  const place = file ? ` (${file} belongs in the directory ${entryName(file, true)})` : "";
  return `the kept data of ${worker}${what} is missing on agent ${agent}${where ?? ""}. Mount its volume or put the files back${place}, and ${worker} starts automatically. If they are lost, run \`sudo portal data restore ${worker}\`. To continue with the data as it is now, stop ${worker}${unmounted.length > 0 ? ", remove any link to the volume," : ""} and run \`portal worker data move ${worker} ${agent}\``;
}

/**
 * Returns the fields of a record that promises the inventory's paths as they are now. With
 * `earlier`, it trusts that record's `filled` instead of listing large directories again.
 */
export async function describeContract(
  disk: TreeDisk,
  dataFolder: string,
  worker: string,
  inventory: Pick<KeptInventory, "folder" | "paths">,
  earlier?: DataRecord,
): Promise<Pick<DataRecord, "directory" | "paths" | "filled" | "volumes">> {
  const home = (await disk.realPath(dataFolder)) ?? dataFolder;
  const filled = [];
  const volumes = new Set<string>();
  if (inventory.folder) {
    // If kept/WORKER is a link, the volume that has the link is needed too.
    const parent = await disk.realPath(dirname(keptFolder(dataFolder, worker)));
    for (const path of [parent ?? home, inventory.folder]) volumes.add(await disk.mountOf(path));
  }
  for (const kept of inventory.paths) {
    const { path, directory } = kept;
    volumes.add(await disk.mountOf(directory));
    const inode = (await disk.statEntry(directory))?.ino ?? 0;
    const isKnown = earlier?.filled?.some((it) => it.path === path && it.inode === inode);
    if (isKnown || (await hasContents(disk, kept))) filled.push({ path, inode });
  }
  return {
    directory: inventory.folder && keptFolder(dataFolder, worker),
    paths: inventory.paths.map(({ path }) => path),
    filled,
    volumes: [...volumes].filter((point) => !isBelow(home, point)),
  };
}

/** Finds the entry of a path in kept/WORKER, whether or not the path is kept. */
export async function findEntry(disk: TreeDisk, folder: string, path: string) {
  for (const isFile of [true, false]) {
    const name = entryName(path, isFile);
    const directory = await findDirectory(disk, join(folder, name));
    if (directory) return { path, name, isFile, directory };
  }
  return undefined;
}

/** Describes the entry `path` below `root`. Returns undefined unless each parent is a directory. */
export async function statBelow(
  disk: TreeDisk,
  root: string,
  path: string,
): Promise<Stats | undefined> {
  const parent = dirname(path);
  if (parent !== "." && !(await statBelow(disk, root, parent))?.isDirectory()) return undefined;
  return disk.statEntry(join(root, path));
}

/** Lists the replacements of a path, newest first, even if its entry is missing. */
export async function findReplacements(
  disk: TreeDisk,
  dataFolder: string,
  ledger: LinkLedger,
  path: string,
): Promise<Replacement[]> {
  const found = [];
  for (const [key, linked] of Object.entries(ledger.releases)) {
    const release = linked.includes(path) && (await disk.realPath(join(dataFolder, key)));
    const stats = release && (await statBelow(disk, release, path));
    if (!stats || !(stats.isFile() || stats.isDirectory())) continue;
    const replacement = { release, path: join(release, path), key, isFile: stats.isFile() };
    let changedAt = stats.ctimeMs;
    for (const suffix of journalSuffixes)
      changedAt = Math.max(
        changedAt,
        (await disk.statEntry(replacement.path + suffix))?.ctimeMs ?? 0,
      );
    found.push({ replacement, changedAt });
  }
  return found.sort((a, b) => b.changedAt - a.changedAt).map((it) => it.replacement);
}

async function hasLostContents(disk: TreeDisk, kept: KeptPath, record: DataRecord | undefined) {
  const before = record?.filled?.find(({ path }) => path === kept.path);
  if (!before || kept.replacement) return false;
  if (!kept.isFile && before.inode === (await disk.statEntry(kept.directory))?.ino) return false;
  return !(await hasContents(disk, kept));
}

async function hasContents(disk: TreeDisk, { path, isFile, directory }: KeptPath) {
  if (isFile) return (await disk.statEntry(join(directory, basename(path)))) !== undefined;
  return (await listContents(disk, directory)).length > 0;
}

/** Returns those of `paths` that are dangling links, and the bare mount points above the others. */
async function findUnmounted(disk: TreeDisk, paths: string[], volumes: readonly string[]) {
  const found = [];
  for (const path of paths) {
    const real = await disk.realPath(path);
    if (real === undefined && (await disk.readLink(path).catch(() => {}))) found.push(path);
    for (const point of volumes) {
      if (real && isBelow(real, point) && (await disk.mountOf(point)) !== point) found.push(point);
    }
  }
  return found;
}

async function findDirectory(disk: TreeDisk, path: string): Promise<string | undefined> {
  const real = await disk.realPath(path);
  return real && (await disk.statEntry(real))?.isDirectory() ? real : undefined;
}

function isBelow(path: string, directory: string): boolean {
  return join(path, sep).startsWith(join(directory, sep));
}
