// Constants and meta page encoding for etcd's database file format, bbolt version 2.
//
// All integers in the file are little-endian. Pages have a fixed size, and a node that needs more
// space extends into the following "overflow" pages. Pages 0 and 1 are meta pages, and the valid
// one with the higher transaction id is current.

import { Status, StatusError } from "../../../base/status.ts";

export const pageSizeBytes = 4096;
/**
 * Range of page sizes accepted when reading. bbolt uses the memory page size of the machine that
 * created the file.
 */
export const minPageSize = 1024;
export const maxPageSize = 65_536;
export const pageHeaderBytes = 16;
/** Size of one element in the table at the start of a leaf or branch page. */
export const elementBytes = 16;
/**
 * Size of the header of a bucket entry's value, which holds the root page id and the sequence
 * number.
 */
export const bucketHeaderBytes = 16;
export const maxKeyBytes = 32_768;
export const maxValueBytes = 2 ** 31 - 2;

/**
 * A bucket that consists of one leaf of at most this size is stored inline, in its entry in the
 * root bucket.
 */
export const maxInlineBytes = pageSizeBytes / 4;

export const PageKind = { branch: 0x01, leaf: 0x02, meta: 0x04, freelist: 0x10 } as const;
export const bucketFlag = 0x01;

export const firstDataPage = 2;

const magic = 0xed0c_daed;
const formatVersion = 2;
/**
 * Size of the meta structure that follows the page header. Its last eight bytes are the checksum.
 */
const metaBytes = 64;
const checkedBytes = 56;
const noFreelist = 0xffff_ffff_ffff_ffffn;

export interface Meta {
  readonly pageSizeBytes: number;
  readonly rootPage: number;
  /**
   * Id of the freelist page. If undefined, the file has no freelist and every unreachable page is
   * free.
   */
  readonly freelistPage: number | undefined;
  /** The high-water mark: one more than the highest page id in use. */
  readonly pageEnd: number;
  readonly transactionId: bigint;
}

/** Returns the error for a corrupt page. */
export function damaged(page: number, problem: string): StatusError {
  return new StatusError(Status.DATA_LOSS, `database file is damaged at page ${page}: ${problem}`);
}

/** Returns the error for corruption that is not specific to one page. */
export function damagedFile(problem: string): StatusError {
  return new StatusError(Status.DATA_LOSS, `not an intact database file: ${problem}`);
}

/**
 * Encodes a complete meta page. The page id is the parity of the transaction id, as bbolt expects.
 */
export function encodeMetaPage(meta: Meta): Buffer {
  const page = Buffer.alloc(meta.pageSizeBytes);
  writePageHeader(page, 0, Number(meta.transactionId % 2n), PageKind.meta, 0, 0);
  const at = pageHeaderBytes;
  page.writeUInt32LE(magic, at);
  page.writeUInt32LE(formatVersion, at + 4);
  page.writeUInt32LE(meta.pageSizeBytes, at + 8);
  writeUint64Le(page, at + 16, meta.rootPage);
  if (meta.freelistPage === undefined) page.writeBigUInt64LE(noFreelist, at + 32);
  else writeUint64Le(page, at + 32, meta.freelistPage);
  writeUint64Le(page, at + 40, meta.pageEnd);
  page.writeBigUInt64LE(meta.transactionId, at + 48);
  page.writeBigUInt64LE(fnv1a(page, at, at + checkedBytes), at + checkedBytes);
  return page;
}

/**
 * Decodes the meta page at the start of `page`. Returns a description of the problem if it is
 * invalid.
 */
export function decodeMetaPage(page: Buffer): Meta | string {
  const at = pageHeaderBytes;
  if (page.length < at + metaBytes) return "the file ends inside the page";
  if (page.readUInt32LE(at) !== magic) return "the magic number is wrong";
  const version = page.readUInt32LE(at + 4);
  if (version !== formatVersion) return `format version ${version} is unknown`;
  if (page.readBigUInt64LE(at + checkedBytes) !== fnv1a(page, at, at + checkedBytes)) {
    return "the checksum is wrong";
  }
  const size = page.readUInt32LE(at + 8);
  const isPower = (size & (size - 1)) === 0;
  if (size < minPageSize || size > maxPageSize || !isPower) return `page size ${size} is unknown`;
  const freelist = page.readBigUInt64LE(at + 32);
  return {
    pageSizeBytes: size,
    rootPage: readUint64Le(page, at + 16),
    freelistPage: freelist === noFreelist ? undefined : Number(freelist),
    pageEnd: readUint64Le(page, at + 40),
    transactionId: page.readBigUInt64LE(at + 48),
  };
}

export function writePageHeader(
  target: Buffer,
  at: number,
  pageId: number,
  kind: number,
  count: number,
  overflow: number,
): void {
  writeUint64Le(target, at, pageId);
  target.writeUInt16LE(kind, at + 8);
  target.writeUInt16LE(count, at + 10);
  target.writeUInt32LE(overflow, at + 12);
}

export function writeUint64Le(target: Buffer, at: number, value: number): void {
  target.writeUInt32LE(value >>> 0, at);
  target.writeUInt32LE(Math.floor(value / 2 ** 32), at + 4);
}

/**
 * Reads a 64-bit integer. Values above 2^53 are rounded, which is safe because callers compare the
 * result with much smaller limits.
 */
export function readUint64Le(source: Buffer, at: number): number {
  return source.readUInt32LE(at) + source.readUInt32LE(at + 4) * 2 ** 32;
}

/** Computes the 64-bit FNV-1a hash. */
function fnv1a(source: Uint8Array, start: number, end: number): bigint {
  let hash = 0xcbf2_9ce4_8422_2325n;
  for (let i = start; i < end; i++) {
    hash = BigInt.asUintN(64, (hash ^ BigInt(source[i] as number)) * 0x100_0000_01b3n);
  }
  return hash;
}
