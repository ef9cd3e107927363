// A model of the kernel's page cache, for tests of cold reads. It records which pages of each open
// file have been read, and counts the synchronous reads that would have waited for the disk.

import type { Disk, DiskFile } from "../../../io/disk/disk.ts";

const pageBytes = 4096;

export class PageCacheModel {
  /** Number of synchronous reads of pages that were not cached. */
  blockingReads = 0;
  /** Number of asynchronous reads so far, and the largest number in flight at once. */
  loads = 0;
  mostConcurrentLoads = 0;
  onBlockingRead: (() => void) | undefined;
  readonly #pages = new Set<string>();
  #concurrentLoads = 0;

  /** Empties the cache and resets the counts. */
  drop(): void {
    this.#pages.clear();
    this.blockingReads = this.loads = this.mostConcurrentLoads = 0;
  }

  /** Returns a view of `disk` whose reads go through this cache. Writes bypass it. */
  wrap(disk: Disk): Disk {
    const open: Disk["open"] = async (path, mode) =>
      this.#wrapFile(path, await disk.open(path, mode));
    return overriding(disk, { open });
  }

  #wrapFile(path: string, file: DiskFile): DiskFile {
    return overriding(file, {
      read: async (buffer, position) => {
        this.loads++;
        this.mostConcurrentLoads = Math.max(this.mostConcurrentLoads, ++this.#concurrentLoads);
        await new Promise((resolve) => setImmediate(resolve));
        this.#concurrentLoads--;
        this.#add(path, position, buffer.length);
        return file.read(buffer, position);
      },
      readNow: (buffer, length, position) => {
        if (this.#add(path, position, length)) {
          this.blockingReads++;
          this.onBlockingRead?.();
        }
        return file.readNow(buffer, length, position);
      },
    });
  }

  /** Caches a range. Returns true if any of it was missing. */
  #add(path: string, position: number, length: number): boolean {
    const before = this.#pages.size;
    for (let page = Math.floor(position / pageBytes); page * pageBytes < position + length; page++)
      this.#pages.add(`${path}@${page}`);
    return this.#pages.size > before;
  }
}

function overriding<Target extends object>(target: Target, methods: Partial<Target>): Target {
  return new Proxy(target, {
    get(_, name) {
      const member = methods[name as keyof Target] ?? target[name as keyof Target];
      return typeof member === "function" ? member.bind(target) : member;
    },
  });
}
