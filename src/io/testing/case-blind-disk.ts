// Makes a Disk ignore letter case but preserve it, as the file systems of macOS and Windows do.

import { basename, dirname, join } from "node:path";
import type { Disk } from "../disk/disk.ts";

export function caseBlindDisk(disk: Disk): Disk {
  const stored = async (path: string): Promise<string> => {
    if (dirname(path) === path) return path;
    const [folder, name] = [await stored(dirname(path)), basename(path)];
    const names = await disk.list(folder.replace(/^[\\/]$/, ""));
    return join(folder, names.find((one) => one.toLowerCase() === name.toLowerCase()) ?? name);
  };
  return {
    open: async (path, mode) => disk.open(await stored(path), mode),
    list: async (folder) => disk.list(await stored(folder)),
    exists: async (path) => disk.exists(await stored(path)),
    makeFolder: async (folder) => disk.makeFolder(await stored(folder)),
    rename: async (from, to) => disk.rename(await stored(from), await stored(to)),
    remove: async (path) => disk.remove(await stored(path)),
    syncFolder: async (folder) => disk.syncFolder(await stored(folder)),
  };
}
