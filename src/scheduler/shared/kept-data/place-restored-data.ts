// Exchanges a worker's kept data for restored data, so that a crash leaves it wholly old or wholly new.
//
//     kept/WORKER/.portal,restore/new/NAME       the restored entry NAME, before it is placed
//     kept/WORKER/NAME/.portal,restore/new/NAME  the same, if that entry is a mount point or a link
//     HOME/.portal,restore/new/home              the restored contents of the app's home directory
//     restores/WORKER.clearing                   the journal, while the old data moves out
//     restores/WORKER.filling                    the same file, while the restored data moves in
//
// One rename cannot do this. A mount point cannot be renamed, a link must stay as the owner made it,
// and the data can span several file systems. The directories therefore stay, and their contents are
// exchanged. Each is staged inside itself, the only place that is sure to be on its file system.
//
// The journal's name tells whose entries the directories hold. While it is "clearing", they hold only
// old entries. While it is "filling", they hold only restored ones. All moves of one phase are synced
// before the name changes, so `undoPlacement` can run the phases backwards from any point, and can
// itself be interrupted. It only renames, and so needs no free space, unless the owner has moved the
// data to another file system meanwhile.
//
// An unmounted volume looks like an empty directory, so its moves would succeed without any effect.
// Each phase therefore ends with `requireMounted`, before the journal records it as complete.
//
// The agent starts no process on the data while the journal exists. The caller must ensure that none
// is running from before, and that calls for the same worker do not overlap.

import { basename, dirname, join } from "node:path";
import { z } from "zod";
import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import { makeDurableFolder, syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import { withCaseTag } from "../../../io/disk/letter-case.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { appOf } from "../model/names.ts";
import { findHome, homeEntry, newHomePath } from "./app-home.ts";
import { keptFolder, listContents, reservedPrefix } from "./kept-layout.ts";
import { cloneEntry } from "./move-entries.ts";
import { journalSuffixes } from "./written-files.ts";

export interface Staging {
  /** The real path of kept/WORKER. */
  readonly folder: string;
  /** The first area is for the plain entries. Each mount point or link has one of its own. */
  readonly areas: readonly [StagingArea, ...StagingArea[]];
  /** The area of the app's home directory, if that is restored too. */
  readonly home?: StagingArea | undefined;
}

/** The staging of an app that has only a home directory to restore. */
export interface HomeStaging {
  readonly areas?: undefined;
  readonly home: StagingArea;
}

export interface StagingArea {
  /** The real directory that receives the data. The app can write to it if `entry` is set. */
  readonly live: string;
  /** The caller writes restored entries here, in the layout of kept/WORKER/, and syncs them. */
  readonly staged: string;
  /** The name of the only entry that belongs here. */
  readonly entry?: string;
}

export interface Placement {
  readonly dataFolder: string;
  readonly worker: string;
  /** Identifies this restore to `readPlacementId`. */
  readonly id: string;
  readonly staging: Staging | HomeStaging;
  /** The real paths at which the app has replaced a link in a release, with the entry's `name`. */
  readonly replacements: readonly Readonly<Record<"name" | "path" | "release", string>>[];
}

const exchangeSchema = z.object({
  live: z.string(),
  /** Undefined in a release, which only gives up entries. The agent then links them again. */
  staged: z.string().optional(),
  /** Undefined if there are no old entries. */
  aside: z.string().optional(),
  /** Limits the exchange to these entries of `live`. */
  names: z.array(z.string()).optional(),
});
const journalSchema = z.object({
  id: z.string(),
  exchanges: z.array(exchangeSchema),
  rescued: z.array(z.string()),
});
type Exchange = z.output<typeof exchangeSchema>;

const stagingName = `${reservedPrefix}restore`;

/** Creates empty staging directories. There must be no journal. */
export async function prepareStaging(
  disk: TreeDisk,
  dataFolder: string,
  worker: string,
): Promise<Staging> {
  await removeStaging(disk, dataFolder, worker);
  const path = keptFolder(dataFolder, worker);
  await makeDurableFolder(disk, path, dataFolder);
  const folder = (await disk.realPath(path)) ?? path;
  const area = (live: string) => ({ live, staged: join(live, stagingName, "new") });
  const volumes = await findVolumes(disk, folder);
  const areas = [area(folder), ...volumes.map((it) => ({ ...area(it.live), ...it }))] as const;
  for (const it of areas) await createArea(disk, it);
  return { folder, areas };
}

/** Creates an empty staging directory in the app's home. Any `prepareStaging` must precede it. */
export async function prepareHomeStaging(
  disk: TreeDisk,
  dataFolder: string,
  app: string,
): Promise<StagingArea> {
  if (!(await findHome(disk, dataFolder, app)))
    await makeDurableFolder(disk, newHomePath(dataFolder, app), dataFolder);
  const live = await findHome(disk, dataFolder, app);
  if (live === undefined) throw new Error(`${newHomePath(dataFolder, app)} is not a directory`);
  const area = { live, staged: join(live, stagingName, "new"), entry: homeEntry };
  await disk.removeTree(join(live, stagingName));
  await createArea(disk, area);
  return area;
}

async function createArea(disk: TreeDisk, { live, staged }: StagingArea): Promise<void> {
  await disk.withEntry(live, stagingName, (entry) => disk.makeFolder(entry));
  await disk.withEntry(live, `${stagingName}/new`, (entry) => disk.makeFolder(entry));
  for (const made of [staged, dirname(staged), live]) await syncFolderIfPossible(disk, made);
}

/**
 * Moves the old data to rescue directories, and the staged entries into its place. An entry that was
 * not staged stays as it is. Whether this resolves or rejects, `finishPlacement` or `undoPlacement`
 * must follow. `startRescue` creates a durable directory on the file system of a real path.
 */
export async function placeRestoredData(
  disk: TreeDisk,
  placement: Placement,
  startRescue: (path: string) => Promise<string>,
): Promise<{ names: string[]; rescued: string[] }> {
  const { dataFolder, worker, id, staging, replacements } = placement;
  /** The rescue directory of each file system. */
  const rescues = new Map<string, string>();
  const exchanges: Exchange[] = [];
  const add = async (exchange: Exchange, below: string, near = exchange.live) => {
    await requireReal(disk, exchange.staged ?? exchange.live);
    exchanges.push(exchange);
    if ((await listLive(disk, exchange)).length === 0) return;
    const mount = await disk.mountOf(exchange.live);
    const rescue = rescues.get(mount) ?? (await startRescue(near));
    rescues.set(mount, rescue);
    exchange.aside = join(rescue, below);
    await makeDurableFolder(disk, exchange.aside, rescue);
  };
  const { areas = [], home } = staging;
  const [main, ...volumes] = areas;
  const names = staging.areas ? await listStaged(disk, staging) : [];
  for (const { live, staged, entry = "" } of volumes) {
    if (names.includes(entry)) await add({ live, staged: join(staged, entry) }, entry);
  }
  // A path may be kept as a file today and as a directory in the backup, or the other way round.
  const replaced = names.flatMap((name) => [name, otherKindOf(name)]);
  const plain = replaced.filter((name) => !names.includes(name) || !isVolume(areas, name));
  if (main) await add({ live: main.live, staged: main.staged, names: plain }, "");
  // No kept path has a comma, so the rescued home cannot collide with one.
  if (home) await add({ live: home.live, staged: join(home.staged, homeEntry) }, "home,");
  for (const [at, { name, path, release }] of replacements.entries()) {
    if (!replaced.includes(name)) continue;
    const files = ["", ...journalSuffixes].map((suffix) => basename(path) + suffix);
    await add({ live: dirname(path), names: files }, `in-release,${at + 1}`, release);
  }

  await requireMounted(disk, areas);
  const { clearing, filling } = journalPaths(dataFolder, worker);
  await makeDurableFolder(disk, dirname(clearing), dataFolder);
  const rescued = [...rescues.values()];
  const journal = JSON.stringify({ id, exchanges, rescued });
  await writeTextFile(disk, clearing, journal, { durable: true });
  for (const it of exchanges)
    if (it.aside) await move(disk, await listLive(disk, it), it.live, it.aside);
  await requireMounted(disk, exchanges);
  await renameJournal(disk, clearing, filling);
  for (const it of exchanges)
    if (it.staged) await move(disk, await listContents(disk, it.staged), it.staged, it.live);
  await requireMounted(disk, exchanges);
  return { names, rescued };
}

/** Rejects if a staging directory is gone. Each stays on its volume until the placement has ended. */
export async function requireMounted(
  disk: TreeDisk,
  areas: readonly Pick<Exchange, "staged">[],
): Promise<void> {
  for (const { staged } of areas) if (staged) await requireReal(disk, staged);
}

/** Returns the sorted names of the staged entries. */
export async function listStaged(disk: TreeDisk, { areas }: Staging): Promise<string[]> {
  const names: string[] = [];
  for (const { staged, entry } of areas) {
    await requireReal(disk, staged);
    const found = await listContents(disk, staged);
    names.push(...found.filter((name) => entry === undefined || name === entry));
  }
  return names.sort();
}

/** Makes a complete placement final. */
export async function finishPlacement(disk: TreeDisk, dataFolder: string, worker: string) {
  await removeJournal(disk, journalPaths(dataFolder, worker).filling);
  await removeStaging(disk, dataFolder, worker);
}

/**
 * Brings the old data back, if any has moved, and removes the staged data. If it rejects, as it does
 * while one of the volumes is not mounted, the journal stays and the call can be repeated.
 */
export async function undoPlacement(disk: TreeDisk, dataFolder: string, worker: string) {
  const { clearing, filling } = journalPaths(dataFolder, worker);
  const journal = await readJournal(disk, dataFolder, worker);
  const exchanges = journal?.exchanges ?? [];
  await requireMounted(disk, exchanges);
  // A process that was killed may have renamed the journal without syncing it.
  if (journal) await syncFolderIfPossible(disk, dirname(clearing));
  if (await disk.exists(filling)) {
    for (const it of exchanges)
      if (it.staged) await move(disk, await listLive(disk, it), it.live, it.staged);
    await requireMounted(disk, exchanges);
    await renameJournal(disk, filling, clearing);
  }
  for (const { live, staged, aside, names } of exchanges) {
    // If the agent has removed a release meanwhile, its files stay rescued.
    if (!aside || (await disk.realPath(live)) !== live) continue;
    const old = await listLive(disk, { live: aside, names });
    await move(disk, old, aside, live).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "EXDEV" || !staged) throw error;
      return copyBack(disk, old, aside, live);
    });
  }
  await requireMounted(disk, exchanges);
  await removeJournal(disk, clearing);
  await removeStaging(disk, dataFolder, worker);
  // A worker's rescue directories are limited in number, so empty ones would displace others.
  for (const folder of [...exchanges.map((it) => it.aside), ...(journal?.rescued ?? [])])
    if (folder && (await disk.list(folder)).length === 0) await disk.remove(folder);
}

/** Whether the worker's data may be partly old and partly restored. */
export async function hasPlacement(disk: TreeDisk, dataFolder: string, worker: string) {
  const { clearing, filling } = journalPaths(dataFolder, worker);
  // Another process may rename the journal in either direction between two of these checks.
  for (const path of [clearing, filling, clearing]) if (await disk.exists(path)) return true;
  return false;
}

/** Returns the id of the placement that is neither finished nor undone, if there is one. */
export async function readPlacementId(disk: TreeDisk, dataFolder: string, worker: string) {
  return (await readJournal(disk, dataFolder, worker))?.id;
}

/** Returns the directory for the files that describe the restores in progress. */
export function restoresFolder(dataFolder: string): string {
  return join(dataFolder, "restores");
}

async function readJournal(disk: TreeDisk, dataFolder: string, worker: string) {
  for (const path of Object.values(journalPaths(dataFolder, worker))) {
    if (!(await disk.exists(path))) continue;
    const { data } = journalSchema.safeParse(parseJsonObject(await readTextFile(disk, path)));
    if (!data) throw new Error(`the journal ${path} is damaged`);
    return data;
  }
  return undefined;
}

async function renameJournal(disk: TreeDisk, from: string, to: string): Promise<void> {
  await disk.rename(from, to);
  await syncFolderIfPossible(disk, dirname(to));
}

async function removeJournal(disk: TreeDisk, path: string): Promise<void> {
  await disk.remove(path);
  if (await disk.exists(dirname(path))) await syncFolderIfPossible(disk, dirname(path));
}

async function removeStaging(disk: TreeDisk, dataFolder: string, worker: string): Promise<void> {
  const home = appOf(worker) === worker ? await findHome(disk, dataFolder, worker) : undefined;
  if (home) await disk.removeTree(join(home, stagingName));
  const folder = await disk.realPath(keptFolder(dataFolder, worker));
  if (folder === undefined) return;
  for (const { live } of [{ live: folder }, ...(await findVolumes(disk, folder))])
    await disk.removeTree(join(live, stagingName));
}

/** Lists the entries of kept/WORKER that are mount points, or links to a directory. */
async function findVolumes(disk: TreeDisk, folder: string) {
  const volumes: { entry: string; live: string }[] = [];
  for (const entry of await listContents(disk, folder)) {
    const live = await disk.realPath(join(folder, entry));
    if (live === undefined || !(await disk.statEntry(live))?.isDirectory()) continue;
    if (live !== join(folder, entry) || (await disk.mountOf(live)) === live)
      volumes.push({ entry, live });
  }
  return volumes;
}

/** Also syncs without any names, because a process that was killed may have moved them all. */
async function move(disk: TreeDisk, names: readonly string[], from: string, to: string) {
  for (const name of names) await disk.rename(join(from, name), join(to, name));
  for (const folder of [to, from])
    if (await disk.exists(folder)) await syncFolderIfPossible(disk, folder);
}

/**
 * Copies the old entries that `live` lacks, because it is now on another file system than `aside`. Each
 * appears whole or not at all. The originals stay rescued, so this can be repeated after a crash.
 */
async function copyBack(disk: TreeDisk, names: readonly string[], aside: string, live: string) {
  const copy = join(live, stagingName, "old");
  for (const name of names) {
    if (await disk.statEntry(join(live, name))) continue;
    await disk.removeTree(copy);
    await cloneEntry(disk, join(aside, name), copy);
    // A socket or a pipe has no copy.
    if (await disk.statEntry(copy)) await disk.rename(copy, join(live, name));
  }
  await syncFolderIfPossible(disk, live);
}

async function listLive(disk: TreeDisk, { live, names }: Exchange): Promise<string[]> {
  return (await listContents(disk, live)).filter((name) => names?.includes(name) ?? true);
}

/** The app could have replaced a directory with a link while it was running. */
async function requireReal(disk: TreeDisk, path: string): Promise<void> {
  if ((await disk.realPath(path)) === path) return;
  throw new Error(`${path} has been moved or removed, or its volume is not mounted`);
}

function isVolume(areas: readonly StagingArea[], name: string): boolean {
  return areas.some(({ entry }) => entry === name);
}

function otherKindOf(name: string): string {
  return name.endsWith("+") ? name.slice(0, -1) : `${name}+`;
}

function journalPaths(dataFolder: string, worker: string) {
  const stem = join(restoresFolder(dataFolder), withCaseTag(worker));
  return { clearing: `${stem}.clearing`, filling: `${stem}.filling` };
}
