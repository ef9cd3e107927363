// Reads a bbolt database file written by etcd or by BboltWriter. It supports lookups by bucket and
// key, and scans in key order.
//
// The reader validates everything in the file and reports corruption as a DATA_LOSS StatusError
// that names the page. The file must not change while it is open. Bytes after the last page, such
// as a snapshot's SHA-256, are ignored.

import { compareBytes } from "../../../base/bytes.ts";
import { errorText } from "../../../base/error-text.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";
import { checkFreePages, PageSet } from "./check-pages.ts";
import {
  bucketHeaderBytes,
  damaged,
  damagedFile,
  decodeMetaPage,
  type Meta,
  maxPageSize,
  minPageSize,
  pageHeaderBytes,
  readUint64Le,
} from "./format.ts";
import { Entries, parseHeader } from "./page.ts";
import { type PageListener, PageSource, readExactly } from "./page-source.ts";
import { childFor, maxDepth, TreeScan } from "./tree-scan.ts";

/** Limit on the number of buckets in a file. etcd uses eleven. */
const maxBuckets = 1024;
const metaReadBytes = 1024;

interface Bucket {
  readonly name: Buffer;
  /** The id of the bucket's root page, or the bytes of its only leaf if the bucket is inline. */
  readonly root: number | Buffer;
}

export interface BboltSummary {
  readonly pages: number;
  readonly freePages: number;
  readonly records: number;
}

export type { Entries } from "./page.ts";

export class BboltFile {
  readonly #file: DiskFile;
  readonly #meta: Meta;
  readonly #source: PageSource;
  readonly #buckets: ReadonlyMap<string, Bucket>;

  private constructor(
    file: DiskFile,
    meta: Meta,
    source: PageSource,
    buckets: ReadonlyMap<string, Bucket>,
  ) {
    this.#file = file;
    this.#meta = meta;
    this.#source = source;
    this.#buckets = buckets;
  }

  /**
   * Opens a file for reading. Rejects with NOT_FOUND if it is missing, DATA_LOSS if it is corrupt,
   * and UNKNOWN for any other failure to open it.
   */
  static async open(options: { readonly disk: Disk; readonly path: string }): Promise<BboltFile> {
    const file = await openForReading(options.disk, options.path);
    try {
      const meta = await readMeta(file);
      const source = new PageSource(file, meta.pageSizeBytes, meta.pageEnd);
      return new BboltFile(file, meta, source, await new BucketTree(source).read(meta.rootPage));
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /** Total size of all pages, which is the offset at which the database ends in the file. */
  get sizeBytes(): number {
    return this.#meta.pageEnd * this.#meta.pageSizeBytes;
  }

  /** Returns the names of all buckets in byte order. */
  bucketNames(): Buffer[] {
    return [...this.#buckets.values()].map((bucket) => bucket.name);
  }

  /** Returns a copy of the value, or undefined if the bucket or the key is missing. */
  async get(bucket: string | Uint8Array, key: Uint8Array): Promise<Buffer | undefined> {
    const root = this.#bucket(bucket)?.root;
    if (root === undefined) return undefined;
    const leaf = await this.#descend(root, (branch) => childFor(branch, key));
    const index = leaf.lowerBound(key);
    if (index === leaf.count || leaf.compareKey(index, key) !== 0) return undefined;
    return Buffer.from(leaf.value(index));
  }

  /** Returns a copy of the bucket's last key, or undefined if the bucket is missing or empty. */
  async lastKey(bucket: string | Uint8Array): Promise<Buffer | undefined> {
    const root = this.#bucket(bucket)?.root;
    if (root === undefined) return undefined;
    const leaf = await this.#descend(root, (branch) => branch.count - 1);
    return leaf.count === 0 ? undefined : Buffer.from(leaf.key(leaf.count - 1));
  }

  /**
   * Yields the bucket's records in batches, in key order, beginning at `start` if it is given. A
   * missing bucket yields nothing. A batch is never empty, and is valid until the next one is
   * requested. `onProgress` receives the total size of the pages that have been read.
   */
  async *scan(
    bucket: string | Uint8Array,
    start?: Uint8Array,
    onProgress?: (bytes: number) => void,
  ): AsyncGenerator<Entries, void> {
    let pages = 0;
    yield* this.#scan(this.#bucket(bucket), start, (_, count) => {
      pages += count;
      onProgress?.(pages * this.#meta.pageSizeBytes);
    });
  }

  /**
   * Reads the whole file and checks that each page is either used exactly once or free. Rejects
   * with DATA_LOSS at the first invalid page.
   */
  async check(): Promise<BboltSummary> {
    const { pageEnd, rootPage, freelistPage } = this.#meta;
    const used = new PageSet(pageEnd);
    const onPage: PageListener = (pageId, count) => used.add(pageId, count);
    await new BucketTree(this.#source, onPage).read(rootPage);
    let records = 0;
    for (const bucket of this.#buckets.values()) {
      const batches = this.#scan(bucket, undefined, onPage);
      for await (const batch of batches) records += batch.count;
    }
    const freePages = await checkFreePages(this.#source, freelistPage, used);
    return { pages: pageEnd, freePages, records };
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  async *#scan(
    bucket: Bucket | undefined,
    start: Uint8Array | undefined,
    onPage?: PageListener,
  ): AsyncGenerator<Entries, void> {
    if (bucket === undefined) return;
    if (typeof bucket.root === "number") {
      yield* new TreeScan(this.#source, start, onPage).batches(bucket.root);
      return;
    }
    const entries = this.#inlineLeaf(bucket.root);
    if (start !== undefined) entries.dropFirst(entries.lowerBound(start));
    if (entries.count > 0) yield entries;
  }

  #bucket(name: string | Uint8Array): Bucket | undefined {
    return this.#buckets.get(Buffer.from(name).toString("latin1"));
  }

  async #descend(root: Bucket["root"], choose: (branch: Entries) => number): Promise<Entries> {
    if (typeof root !== "number") return this.#inlineLeaf(root);
    let pageId = root;
    for (let depth = 0; depth <= maxDepth; depth++) {
      const { header, entries } = await this.#source.read(pageId);
      if (header.isLeaf) {
        if (entries.bucketCount > 0) throw damaged(pageId, "unexpected nested bucket");
        return entries;
      }
      if (entries.count === 0) throw damaged(pageId, "a branch page has no children");
      pageId = entries.children[choose(entries)] as number;
      this.#source.checkId(pageId, header.pageId);
    }
    throw damaged(pageId, "the tree is too deep");
  }

  #inlineLeaf(bytes: Buffer): Entries {
    const entries = new Entries(bytes);
    const pageId = this.#meta.rootPage;
    if (bytes.length < pageHeaderBytes) throw damaged(pageId, "a bucket entry is too short");
    const header = parseHeader(bytes, 0, 0);
    if (!header.isLeaf) throw damaged(pageId, "an inline bucket holds a branch page");
    entries.append(0, bytes.length, { ...header, pageId });
    if (entries.bucketCount > 0) throw damaged(pageId, "unexpected nested bucket");
    return entries;
  }
}

/** Reads the root bucket, the tree that lists all other buckets. The meta page points to it. */
class BucketTree {
  readonly #source: PageSource;
  readonly #onPage: PageListener | undefined;
  readonly #buckets = new Map<string, Bucket>();
  #lastName: Buffer | undefined;

  constructor(source: PageSource, onPage?: PageListener) {
    this.#source = source;
    this.#onPage = onPage;
  }

  async read(rootPage: number): Promise<ReadonlyMap<string, Bucket>> {
    this.#source.checkId(rootPage, 0);
    await this.#readPage(rootPage, 0);
    return this.#buckets;
  }

  async #readPage(pageId: number, depth: number): Promise<void> {
    if (depth > maxDepth) throw damaged(pageId, "the tree is too deep");
    const { header, entries } = await this.#source.read(pageId);
    this.#onPage?.(pageId, header.overflow + 1);
    // Rejecting empty pages bounds the walk: a corrupt tree could otherwise point to the same empty
    // page any number of times.
    const isMissing = entries.count === 0 && (depth > 0 || !header.isLeaf);
    if (isMissing) throw damaged(pageId, "the page has no entries");
    for (const child of entries.children) {
      this.#source.checkId(child, pageId);
      await this.#readPage(child, depth + 1);
    }
    if (header.isLeaf) this.#addBuckets(pageId, entries);
  }

  #addBuckets(pageId: number, entries: Entries): void {
    if (entries.bucketCount < entries.count)
      throw damaged(pageId, "a record is outside of any bucket");
    for (let index = 0; index < entries.count; index++) {
      const name = Buffer.from(entries.key(index));
      const value = entries.value(index);
      if (value.length < bucketHeaderBytes) throw damaged(pageId, "a bucket entry is too short");
      const rootPage = readUint64Le(value, 0);
      if (rootPage > 0) this.#source.checkId(rootPage, pageId);
      const root = rootPage > 0 ? rootPage : Buffer.from(value.subarray(bucketHeaderBytes));
      if (this.#lastName !== undefined && compareBytes(this.#lastName, name) >= 0) {
        throw damaged(pageId, "its keys do not follow the preceding keys in order");
      }
      this.#lastName = name;
      this.#buckets.set(name.toString("latin1"), { name, root });
      if (this.#buckets.size > maxBuckets) throw damaged(pageId, "too many buckets");
    }
  }
}

async function openForReading(disk: Disk, path: string): Promise<DiskFile> {
  try {
    return await disk.open(path, "read");
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException).code === "ENOENT";
    const code = isMissing ? Status.NOT_FOUND : Status.UNKNOWN;
    const reason = errorText(error);
    throw new StatusError(code, `cannot open the database file: ${reason}`, { cause: error });
  }
}

/**
 * Returns the valid meta page with the higher transaction id. The second meta page starts one page
 * into the file. If the first is corrupt, the page size is unknown, so every supported size is
 * tried.
 */
async function readMeta(file: DiskFile): Promise<Meta> {
  const fileBytes = await file.size();
  const first = await readMetaAt(file, 0, fileBytes);
  let best: Meta | undefined = typeof first === "string" ? undefined : first;
  for (let size = minPageSize; size <= maxPageSize; size *= 2) {
    if (best !== undefined && best.pageSizeBytes !== size) continue;
    const second = await readMetaAt(file, size, fileBytes);
    if (typeof second === "string" || second.pageSizeBytes !== size) continue;
    if (best === undefined || second.transactionId > best.transactionId) best = second;
  }
  if (best === undefined) throw damagedFile(`page 0: ${first}`);
  const pages = Math.floor(fileBytes / best.pageSizeBytes);
  if (best.pageEnd > pages) {
    throw damagedFile(`the file is truncated: it has ${pages} of ${best.pageEnd} pages`);
  }
  return best;
}

async function readMetaAt(
  file: DiskFile,
  position: number,
  fileBytes: number,
): Promise<Meta | string> {
  if (position + metaReadBytes > fileBytes) return "the file is too short to contain the page";
  const bytes = Buffer.alloc(metaReadBytes);
  await readExactly(file, bytes, position, position === 0 ? 0 : 1);
  return decodeMetaPage(bytes);
}
