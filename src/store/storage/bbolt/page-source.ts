// Reads the pages of a bbolt file by id. It rejects ids outside the file, and reads only the bytes
// that a page's entries occupy, so that a corrupt overflow count cannot cause a huge allocation.

import { errorText } from "../../../base/error-text.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { DiskFile } from "../../../io/disk/disk.ts";
import { damaged, firstDataPage } from "./format.ts";
import { claimedBytes, Entries, type PageHeader, parseHeader, tableBytes } from "./page.ts";

/**
 * Maximum size of a page with its overflow pages. This is far above the largest value that etcd
 * accepts.
 */
const maxPageBytes = 2 ** 30;

/** Called for every page that is read. `pageCount` includes its overflow pages. */
export type PageListener = (pageId: number, pageCount: number) => void;

export interface LoadedPage {
  readonly header: PageHeader;
  readonly entries: Entries;
}

export class PageSource {
  readonly #file: DiskFile;
  readonly pageSizeBytes: number;
  /** One more than the highest valid page id. */
  readonly pageEnd: number;

  constructor(file: DiskFile, pageSizeBytes: number, pageEnd: number) {
    this.#file = file;
    this.pageSizeBytes = pageSizeBytes;
    this.pageEnd = pageEnd;
  }

  /** Reads a leaf or branch page, with its overflow pages, into a new buffer. */
  async read(pageId: number): Promise<LoadedPage> {
    this.checkId(pageId, pageId);
    let bytes = await this.readBytes(pageId, this.pageSizeBytes);
    const header = parseHeader(bytes, 0, pageId);
    const capacityBytes = this.checkOverflow(header);
    if (tableBytes(header) > bytes.length) bytes = await this.#readMore(header, capacityBytes);
    const claimed = claimedBytes(bytes, 0, header);
    if (claimed > bytes.length) {
      if (claimed > capacityBytes) throw damaged(pageId, "an entry extends beyond the page");
      bytes = await this.readBytes(pageId, claimed);
    }
    const entries = new Entries(bytes);
    entries.append(0, Math.min(bytes.length, capacityBytes), header);
    return { header, entries };
  }

  /** Throws if `pageId` does not exist. The error names `parent`, the page that refers to it. */
  checkId(pageId: number, parent: number): void {
    if (pageId < firstDataPage || pageId >= this.pageEnd) {
      throw damaged(parent, `it points to page ${pageId}, but the file has ${this.pageEnd} pages`);
    }
  }

  /**
   * Returns the size of the page with its overflow pages. Throws if they extend beyond the last
   * page.
   */
  checkOverflow(header: PageHeader): number {
    const { pageId, overflow } = header;
    if (pageId + overflow >= this.pageEnd) {
      throw damaged(pageId, `its ${overflow} overflow pages extend beyond the end of the file`);
    }
    return (overflow + 1) * this.pageSizeBytes;
  }

  /**
   * Reads `count` bytes from the start of a page into a new buffer. The caller must have checked
   * that they exist.
   */
  async readBytes(pageId: number, count: number): Promise<Buffer> {
    if (count > maxPageBytes) throw damaged(pageId, `its size of ${count} bytes exceeds the limit`);
    const bytes = Buffer.allocUnsafeSlow(count);
    await this.readInto(bytes, pageId);
    return bytes;
  }

  async readInto(target: Buffer, pageId: number): Promise<void> {
    await readExactly(this.#file, target, pageId * this.pageSizeBytes, pageId);
  }

  async #readMore(header: PageHeader, capacityBytes: number): Promise<Buffer> {
    const needed = tableBytes(header);
    if (needed > capacityBytes)
      throw damaged(header.pageId, "its element table extends beyond the page");
    return this.readBytes(header.pageId, needed);
  }
}

/** Fills `target` from the file. A short read or an I/O error rejects with DATA_LOSS. */
export async function readExactly(
  file: DiskFile,
  target: Buffer,
  position: number,
  pageId: number,
): Promise<void> {
  let count: number;
  try {
    count = await file.read(target, position);
  } catch (error) {
    const cause = errorText(error);
    throw new StatusError(Status.DATA_LOSS, `cannot read page ${pageId}: ${cause}`, {
      cause: error,
    });
  }
  if (count < target.length) throw damaged(pageId, "the file ends inside the page");
}
