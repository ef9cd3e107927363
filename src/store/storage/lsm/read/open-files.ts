// The database files that one thread has open, and their block caches. Index and filter blocks,
// blocks of small rows and blocks of large rows have separate caches. Reading large values
// therefore cannot evict keys, and no data block can evict the Bloom filters that every put needs.

import { join } from "node:path";
import { assert } from "../../../../base/assert.ts";
import type { Disk, DiskFile } from "../../../../io/disk/disk.ts";
import { DatabaseDamagedError } from "../../errors.ts";
import type { SSTable } from "../format/version.ts";
import type { Tuning } from "../tuning.ts";
import { BlockCache } from "./block-cache.ts";
import type { ColdReads } from "./cold-reads.ts";
import type { IndexBlockPlace } from "./rebuild-index-block.ts";
import { SSTableFile } from "./sstable-file.ts";
import { SSTableFilter } from "./sstable-filter.ts";

export type OpenFilesOptions = Pick<Tuning, "indexCacheBytes" | "dataCacheBytes"> & {
  readonly folder: string;
};

const largeRowBytes = 1024;

export class OpenFiles {
  /** Called when a read has done without a damaged index or Bloom filter block. */
  onBypassed: (error: DatabaseDamagedError) => void = () => {};
  /** Cache for index blocks and Bloom filter blocks. */
  readonly indexCache: BlockCache;
  readonly #smallRowCache: BlockCache;
  readonly #largeRowCache: BlockCache;
  readonly #folder: string;
  readonly #disk: Pick<Disk, "open">;
  readonly #files = new Map<string, SSTableFile>();
  /**
   * The Bloom filters by file and root offset. The SSTable object cannot be the key, because a
   * compaction that moves an SSTable creates a new object for it.
   */
  readonly #filters = new Map<SSTableFile, Map<number, SSTableFilter>>();
  readonly #coldReads: ColdReads | undefined;
  #lastId = 0;

  /** Without `coldReads`, every read blocks the thread. */
  constructor(
    { folder, indexCacheBytes, dataCacheBytes }: OpenFilesOptions,
    disk: Pick<Disk, "open">,
    coldReads?: ColdReads,
  ) {
    this.#coldReads = coldReads;
    this.indexCache = new BlockCache(indexCacheBytes);
    this.#smallRowCache = new BlockCache(dataCacheBytes * (15 / 16));
    this.#largeRowCache = new BlockCache(dataCacheBytes / 16);
    this.#folder = folder;
    this.#disk = disk;
  }

  dataCacheOf(sstable: SSTable): BlockCache {
    return hasLargeRows(sstable) ? this.#largeRowCache : this.#smallRowCache;
  }

  filterOf(sstable: SSTable): SSTableFilter {
    const file = this.get(sstable.file);
    const filters = this.#filters.get(file) ?? new Map<number, SSTableFilter>();
    const filter =
      filters.get(sstable.rootOffset) ??
      new SSTableFilter(sstable, file, this.indexCache, this.onBypassed);
    this.#filters.set(file, filters.set(sstable.rootOffset, filter));
    return filter;
  }

  /** Returns a replacement for an index block whose read has thrown `error`, or rethrows it. */
  bypassIndexBlock(error: unknown, sstable: SSTable, place: IndexBlockPlace): Buffer {
    if (!(error instanceof DatabaseDamagedError)) throw error;
    const block = this.get(sstable.file).rebuildIndexBlock(sstable, place);
    if (!block) throw error;
    this.onBypassed(error);
    return block;
  }

  get names(): string[] {
    return [...this.#files.keys()];
  }

  get bytes(): number {
    return [...this.#files.values()].reduce((sum, file) => sum + file.bytes, 0);
  }

  get(name: string): SSTableFile {
    const file = this.#files.get(name);
    assert(file !== undefined, "cannot read a database file that is not open");
    return file;
  }

  /** Opens the given files, a map from name to size, unless they are open already. */
  async open(files: ReadonlyMap<string, number>): Promise<void> {
    // The first files are those that the database had when it was opened.
    if (this.#lastId === 0) this.#coldReads?.noteUncached(files.size);
    for (const [name, bytes] of files) {
      if (this.#files.has(name)) continue;
      const path = join(this.#folder, name);
      this.add(name, bytes, await SSTableFile.openHandle(path, bytes, this.#disk));
    }
  }

  /**
   * Takes ownership of an open handle: a file that was just written, or an archive that contains
   * the file at offset `start`.
   */
  add(name: string, bytes: number, handle: DiskFile, start = 0): void {
    const options = { id: ++this.#lastId, path: join(this.#folder, name), bytes, start };
    this.#files.set(name, new SSTableFile(options, handle, this.#coldReads));
  }

  async close(names: readonly string[] = this.names): Promise<void> {
    for (const name of names) {
      const file = this.#files.get(name);
      if (file === undefined) continue;
      this.#files.delete(name);
      for (const filter of this.#filters.get(file)?.values() ?? []) filter.release();
      this.#filters.delete(file);
      for (const cache of [this.indexCache, this.#smallRowCache, this.#largeRowCache])
        cache.forget(file);
      await file.close();
    }
  }
}

export function hasLargeRows({ bytes, rows }: SSTable): boolean {
  return bytes > rows * largeRowBytes;
}
