// The changes that the app's owner makes as root, outside Portal. The owner syncs afterwards.

import { dirname } from "node:path/posix";
import type { Inode, MemoryFileSystem } from "../../src/io/testing/memory-file-system.ts";
import { entryOf, keptFolder } from "./app-files.ts";
import type { DataMachine } from "./data-machine.ts";
import type { VolumeMove } from "./steps.ts";

/** Moves a directory of kept data to a new volume, unless it is missing or involves one already. */
export function moveToVolume({ files, volumes }: DataMachine, { of, by }: VolumeMove): void {
  const path =
    of === "kept"
      ? dirname(keptFolder)
      : of === "app"
        ? keptFolder
        : `${keptFolder}/${entryOf(of)}`;
  const source = files.find(path, false);
  if (source?.kind !== "directory" || source.volume !== files.get(dirname(path)).volume) return;
  const entries = files.walk(path);
  if (entries.some(([, { volume }]) => volume !== source.volume)) return;
  const [top, point] = [files.makeVolume(), `/mnt/volume${volumes.size}`];
  files.makeDirectories(point, 0o755);
  files.mount(point, top);
  files.create(`${point}/lost+found`, "directory", 0o700);
  copyTree(files, [[path, source], ...entries], path, by === "link" ? `${point}/data` : point);
  if (by !== "copy") for (const [entry] of entries.toReversed()) files.remove(entry);
  if (by === "link") {
    files.remove(path);
    files.create(path, "link", 0o777, undefined, `${point}/data`);
  } else {
    files.unmount(top);
    files.mount(path, top);
  }
  volumes.set(by === "link" ? point : path, top);
  files.syncVolume();
}

/** Leaves notes, copies and a broken link beside the kept data. */
export function leaveStrays({ files }: DataMachine): void {
  if (!files.find(keptFolder)) return;
  const strays = [
    ["NOTES.txt", "file"],
    ["db.sqlite3.bak", "file"],
    ["uploads.old", "directory"],
    ["uploads.old/a", "file"],
    ["main.js", "directory"],
    ["latest", "link"],
    ["../shop.tar", "file"],
  ] as const;
  for (const [name, kind] of strays) {
    const path = `${keptFolder}/${name}`;
    if (files.find(path, false)) continue;
    const inode = files.create(path, kind, 0o755, undefined, kind === "link" ? "/nowhere" : "");
    if (kind === "file") files.write(inode, "stray");
  }
  files.syncVolume();
}

/** This is `cp -a`. */
function copyTree(files: MemoryFileSystem, entries: [string, Inode][], from: string, to: string) {
  const copies = new Map<Inode, string>();
  for (const [path, inode] of entries) {
    const [target, earlier] = [to + path.slice(from.length), copies.get(inode)];
    const { kind, mode, text } = inode;
    copies.set(inode, target);
    if (earlier) files.link(earlier, target);
    else if (files.find(target, false)) files.setAttributes(files.get(target), inode);
    else if (kind === "file") files.write(files.create(target, kind, mode, inode), text);
    else files.create(target, kind, mode, inode, text);
  }
}
