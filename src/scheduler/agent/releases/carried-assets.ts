// Copies static files between releases that serve at the same time, so that a page from one still
// finds its scripts in the other. A copy never replaces a file. It expires a day after the last
// update in which its original served, however many releases pass it on.
//
// The files are copied, because a hard link would change the original's inode, which then looks
// like data that the worker has written.

import type { Stats } from "node:fs";
import { dirname, join, posix } from "node:path";
import { syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import {
  type CarriedAsset,
  type InstalledRelease,
  isWithin,
  isWritten,
} from "../../shared/kept-data/written-files.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";

export interface AssetDirectory {
  readonly path: string;
  /** Restricts the files by name. */
  readonly only?: RegExp;
}

interface CarryOptions {
  readonly assets: readonly AssetDirectory[];
  readonly staged: string;
  readonly now: number;
  /** Durably saves the list of carried assets. */
  readonly save: () => Promise<void>;
}

const lifetimeMs = 86_400_000;
/** Limits of the copies in one release. Those that would expire first are left out. */
const maxFiles = 10_000;
const maxBytes = 256 * 1024 * 1024;

const scriptsIn = (path: string) => ({ path, only: /\.(m?js|css)$/ });
const siteDirectories: readonly AssetDirectory[] = [
  ...[".next/static", ".next/standalone/.next/static", "build/static", "build/client/assets"],
  ...["build/client/_app/immutable", "dist/assets", "dist/client/assets", "dist/client/_astro"],
]
  .map((path) => ({ path }))
  // These also hold documents, which must disappear with the deploy that removes them.
  .concat(["public", "static", "staticfiles"].map(scriptsIn));

export function assetsOf({ assets, site, directory = "" }: WorkerSpec): AssetDirectory[] {
  if (assets || !site) return (assets ?? []).map((path) => ({ path }));
  const usual = siteDirectories.map((it) => ({ ...it, path: posix.join(directory, it.path) }));
  return [...usual, ...Object.values(site.static ?? {}).map(scriptsIn)];
}

/** Copies the assets that `to` lacks by way of the directory `staged`, and adds them to `to.carried`. */
export async function carryAssets(
  disk: TreeDisk,
  from: InstalledRelease,
  to: InstalledRelease,
  { assets, staged, now, save }: CarryOptions,
): Promise<void> {
  const found: { name: string; stats: Stats; expiresAt: number }[] = [];
  await disk.walkTree(from.path, (name, stats) => {
    const directory = assets.find(({ path }) => name.startsWith(`${path}/`));
    if (!directory) return assets.some(({ path }) => isWithin(path, name));
    // Servers look for manifests among the hidden files.
    if (posix.basename(name).startsWith(".")) return false;
    if (stats.isFile() && !isWritten(from, name, stats) && (directory.only?.test(name) ?? true))
      found.push({ name, stats, expiresAt: from.carried.get(name)?.expiresAt ?? now + lifetimeMs });
    return true;
  });
  const owner = await disk.statEntry(to.path);
  let bytes = [...to.carried.values()].reduce((sum, file) => sum + file.bytes, 0);
  const copies: { name: string; copy: string; asset: CarriedAsset }[] = [];
  for (const { name, stats, expiresAt } of found.sort((a, b) => b.expiresAt - a.expiresAt)) {
    const known = to.carried.get(name);
    if (known) known.expiresAt = Math.max(known.expiresAt, expiresAt);
    const hasRoom = to.carried.size < maxFiles && bytes + stats.size <= maxBytes;
    if (!owner || (known ? known.copiedAt > 0 : !hasRoom)) continue;
    if (await disk.withEntry(to.path, name, (target) => disk.statEntry(target))) continue;
    const copy = join(staged, `asset-${copies.length}`);
    await disk.withEntry(from.path, name, (source) => disk.copyEntry(source, stats, copy, owner));
    const modifiedAt = (await disk.statEntry(copy))?.mtimeMs;
    const asset = { expiresAt, copiedAt: 0, modifiedAt, bytes: stats.size };
    to.carried.set(name, asset);
    copies.push({ name, copy, asset });
    bytes += stats.size - (known?.bytes ?? 0);
  }
  // After a crash, a copy that is not listed would pass for data that the worker has written.
  if (copies.length > 0) await save();
  for (const { name, copy, asset } of copies) {
    await disk.withEntry(to.path, name, async (target) => {
      if (await disk.statEntry(target)) return void to.carried.delete(name);
      await disk.rename(copy, target);
      const copiedAt = (await disk.statEntry(target))?.ctimeMs ?? 0;
      to.carried.set(name, { ...asset, copiedAt });
    });
  }
}

/** Removes the expired copies, except those that the worker has changed since. */
export async function expireAssets(
  disk: TreeDisk,
  release: InstalledRelease,
  now: number,
): Promise<void> {
  for (const [name, { expiresAt, copiedAt, modifiedAt }] of release.carried) {
    if (expiresAt > now) continue;
    await disk
      .withEntry(release.path, name, async (entry) => {
        const stats = await disk.statEntry(entry);
        if (!stats || (stats.ctimeMs !== copiedAt && stats.mtimeMs !== modifiedAt)) return;
        await disk.removeTree(entry);
        await syncFolderIfPossible(disk, dirname(entry));
      })
      .finally(() => release.carried.delete(name));
  }
}
