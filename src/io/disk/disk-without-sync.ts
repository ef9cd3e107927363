// A Disk that skips every sync, for --unsafe-no-fsync. Writes are as fast as the page cache. A
// machine crash loses the data that has not been written back, but a process crash does not.

import type { Disk, DiskFile, OpenMode } from "./disk.ts";

const plainModes: Readonly<Partial<Record<OpenMode, OpenMode>>> = {
  "read-write-durable": "read-write",
  "create-exclusive-durable": "create-exclusive",
};

/** Returns a view of `disk` without durability. */
export function diskWithoutSync(disk: Disk): Disk {
  return {
    list: (folder) => disk.list(folder),
    exists: (path) => disk.exists(path),
    makeFolder: (folder) => disk.makeFolder(folder),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    link: disk.link,
    freeBytes: disk.freeBytes,
    async open(path, mode) {
      return unsyncedFile(await disk.open(path, plainModes[mode] ?? mode));
    },
    async syncFolder() {},
  };
}

function unsyncedFile(file: DiskFile): DiskFile {
  return {
    read: (buffer, position) => file.read(buffer, position),
    readNow: (buffer, length, position) => file.readNow(buffer, length, position),
    write: (...request) => file.write(...request),
    async datasync() {},
    truncate: (sizeBytes) => file.truncate(sizeBytes),
    size: () => file.size(),
    hasName: async () => file.hasName?.(),
    close: () => file.close(),
  };
}
