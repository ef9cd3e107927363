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
    async open(path, mode) {
      return new UnsyncedFile(await disk.open(path, plainModes[mode] ?? mode));
    },
    async syncFolder() {},
  };
}

class UnsyncedFile implements DiskFile {
  readonly #file: DiskFile;

  constructor(file: DiskFile) {
    this.#file = file;
  }

  read(buffer: Uint8Array, position: number): Promise<number> {
    return this.#file.read(buffer, position);
  }

  readNow(buffer: Uint8Array, length: number, position: number): number {
    return this.#file.readNow(buffer, length, position);
  }

  write(source: Uint8Array, start: number, end: number, position: number): Promise<void> {
    return this.#file.write(source, start, end, position);
  }

  async datasync(): Promise<void> {}

  truncate(sizeBytes: number): Promise<void> {
    return this.#file.truncate(sizeBytes);
  }

  size(): Promise<number> {
    return this.#file.size();
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
