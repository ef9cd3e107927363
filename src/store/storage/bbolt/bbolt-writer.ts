// Writes a bbolt database file, the format that etcd stores and streams as a snapshot. It writes
// sequentially, and its memory use does not depend on the size of the file. The keys of a bucket
// must be added in ascending order.
//
// The meta pages are written last, after everything else is durable, so an unfinished file is never
// a valid database.

import { assert } from "../../../base/assert.ts";
import { asBuffer, compareBytes } from "../../../base/bytes.ts";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";
import { ChunkOutput } from "./chunk-output.ts";
import {
  bucketFlag,
  bucketHeaderBytes,
  encodeMetaPage,
  firstDataPage,
  maxKeyBytes,
  maxValueBytes,
  PageKind,
  pageSizeBytes,
  writePageHeader,
  writeUint64Le,
} from "./format.ts";
import { TreeBuilder } from "./tree-builder.ts";

const defaultChunkBytes = 1024 * 1024;

export interface BboltWriterOptions {
  readonly disk: Disk;
  /** Path of the file to create. It must not exist yet, unless `overwrites` is set. */
  readonly path: string;
  /** Size of each write to the file. It must be a multiple of the page size. */
  readonly chunkBytes?: number;
  /**
   * Overwrites an existing file that has no valid freelist, and never removes it. The file's old meta
   * pages may be valid, so the freelist is written last instead. bbolt refuses the file until then.
   */
  readonly overwrites?: boolean | undefined;
}

export class BboltWriter {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #overwrites: boolean;
  readonly #file: DiskFile;
  readonly #output: ChunkOutput;
  readonly #tree: TreeBuilder;
  readonly #buckets: { readonly name: Buffer; readonly entry: Buffer }[] = [];
  #open: { readonly name: Buffer; readonly bucket: BboltBucket } | undefined;
  #isEnded = false;
  #isClosed = false;

  private constructor(options: BboltWriterOptions, file: DiskFile, output: ChunkOutput) {
    this.#disk = options.disk;
    this.#path = options.path;
    this.#overwrites = options.overwrites === true;
    this.#file = file;
    this.#output = output;
    this.#tree = new TreeBuilder(output);
  }

  /** Creates the file. Rejects with the operating system's error. */
  static async create(options: BboltWriterOptions): Promise<BboltWriter> {
    const chunkBytes = options.chunkBytes ?? defaultChunkBytes;
    assert(
      chunkBytes > 0 && chunkBytes % pageSizeBytes === 0,
      "chunkBytes must be a multiple of the page size",
    );
    const { disk, path, overwrites } = options;
    const file = await disk.open(path, overwrites ? "read-write" : "create-exclusive");
    const output = new ChunkOutput(file, firstDataPage * pageSizeBytes, chunkBytes);
    if (overwrites) output.appendZeros(pageSizeBytes);
    else output.append(emptyFreelist(), 0, pageSizeBytes);
    return new BboltWriter(options, file, output);
  }

  /**
   * Ends the current bucket and starts a new one. Buckets may be written in any order, but each
   * name only once.
   */
  bucket(name: string | Uint8Array): BboltBucket {
    assert(!this.#isEnded, "the file is already finished");
    this.#endBucket();
    const bytes = Buffer.from(name);
    assert(
      bytes.length > 0 && bytes.length <= maxKeyBytes,
      "a bucket name must have 1 to 32768 bytes",
    );
    const isNew = this.#buckets.every((bucket) => !bucket.name.equals(bytes));
    assert(isNew, "a bucket must not be written twice");
    const bucket = new BboltBucket(this.#tree, this.#output);
    this.#open = { name: bytes, bucket };
    return bucket;
  }

  /**
   * Resolves when more records can be added. Rejects with the operating system's error if a write
   * has failed.
   */
  drained(): Promise<void> {
    return this.#output.drained();
  }

  /**
   * Completes the file, makes it durable and closes it. If this rejects, call `abort` to remove the
   * partial file.
   */
  async finish(): Promise<{ readonly sizeBytes: number }> {
    assert(!this.#isEnded, "the file is already finished");
    this.#endBucket();
    this.#isEnded = true;
    this.#buckets.sort((a, b) => compareBytes(a.name, b.name));
    for (const { name, entry } of this.#buckets) {
      this.#tree.add(bucketFlag, name, 0, name.length, entry, 0, entry.length);
    }
    const rootPage = this.#tree.finishOnPages();
    const sizeBytes = this.#output.position;
    await this.#output.flush();
    await this.#file.datasync();
    await this.#writeMetas(rootPage, sizeBytes / pageSizeBytes);
    await this.#file.datasync();
    if (this.#overwrites) {
      await this.#file.write(emptyFreelist(), 0, pageSizeBytes, firstDataPage * pageSizeBytes);
      await this.#file.datasync();
    }
    await this.#close();
    return { sizeBytes };
  }

  /** Closes and removes the unfinished file. */
  async abort(): Promise<void> {
    this.#isEnded = true;
    this.#open?.bucket.end();
    await this.#output.settled();
    await this.#close();
    if (!this.#overwrites) await this.#disk.remove(this.#path);
  }

  /**
   * Writes two meta pages that differ only in their transaction id, so that the file still opens if
   * either one is corrupted later.
   */
  async #writeMetas(rootPage: number, pageEnd: number): Promise<void> {
    const meta = { pageSizeBytes, rootPage, freelistPage: firstDataPage, pageEnd };
    const first = encodeMetaPage({ ...meta, transactionId: 2n });
    const second = encodeMetaPage({ ...meta, transactionId: 1n });
    const both = Buffer.concat([first, second]);
    await this.#file.write(both, 0, both.length, 0);
  }

  async #close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#file.close();
  }

  #endBucket(): void {
    const open = this.#open;
    if (open === undefined) return;
    this.#open = undefined;
    open.bucket.end();
    const root = this.#tree.finish();
    const header = Buffer.alloc(bucketHeaderBytes);
    if (typeof root === "number") writeUint64Le(header, 0, root);
    const entry = typeof root === "number" ? header : Buffer.concat([header, root]);
    this.#buckets.push({ name: open.name, entry });
  }
}

/** An empty freelist saves bbolt from scanning the file for free pages when it opens it. */
function emptyFreelist(): Buffer {
  const page = Buffer.alloc(pageSizeBytes);
  writePageHeader(page, 0, firstDataPage, PageKind.freelist, 0, 0);
  return page;
}

/** Accepts the records of one bucket, until the next bucket starts or the file is finished. */
export class BboltBucket {
  readonly #tree: TreeBuilder;
  readonly #output: ChunkOutput;
  #isEnded = false;

  constructor(tree: TreeBuilder, output: ChunkOutput) {
    this.#tree = tree;
    this.#output = output;
  }

  end(): void {
    this.#isEnded = true;
  }

  /**
   * Appends a copy of a record. Returns false if the caller should await `writer.drained()` before
   * adding more. A synchronous caller may add a limited number of further records first.
   */
  add(key: Uint8Array, value: Uint8Array): boolean {
    return this.addRange(asBuffer(key), 0, key.length, asBuffer(value), 0, value.length);
  }

  /** Like `add`, but takes the key and the value as ranges of buffers. */
  addRange(
    key: Buffer,
    keyStart: number,
    keyEnd: number,
    value: Buffer,
    valueStart: number,
    valueEnd: number,
  ): boolean {
    assert(!this.#isEnded, "cannot add to a bucket after another bucket has begun");
    const keySize = keyEnd - keyStart;
    assert(keySize > 0 && keySize <= maxKeyBytes, "a key must have 1 to 32768 bytes");
    assert(valueEnd - valueStart <= maxValueBytes, "a value must have at most 2^31 - 2 bytes");
    this.#tree.add(0, key, keyStart, keyEnd, value, valueStart, valueEnd);
    return !this.#output.isBehind;
  }
}
