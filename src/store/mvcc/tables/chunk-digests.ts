// The stored digests of compacted history chunks. etcd's hash is one CRC of all history, and CRCs
// can be concatenated, so a hash reads only the chunks that have changed since the last compaction.
//
// The digests are rows of the `meta` table. A page lists consecutive chunks, each as its key
// (12 bytes), its CRC, its hashed and its stored length (4 bytes each) and its number of changes
// (2 bytes). A second row summarizes the page with its number of chunks (4 bytes), its CRC (4 bytes)
// and its hashed length (8 bytes). The keys of both rows end with the last revision that the page
// covers.
//
// Invariant: if `digestCompactRev` is the revision of the last compaction that has begun, the pages
// match exactly the chunks whose changes are all at or before that revision. A compaction writes that
// row in its last commit. The pages are therefore never trusted after a compaction that was
// interrupted, or that was run by a release that does not maintain them.

import {
  latin1Bytes,
  readUint32,
  readUint64,
  writeUint32,
  writeUint64,
} from "../../../base/bytes.ts";
import { concatCrc32c } from "../../../base/encoding/crc32c.ts";
import {
  type Backend,
  type ReadableTables,
  scanRows,
  type WriteBatch,
} from "../../storage/backend.ts";
import { metaKeys } from "./meta-table.ts";
import {
  type Location,
  mainOfKey,
  type Revision,
  revisionKeyBytes,
  subOfKey,
  writeRevisionKey,
} from "./row-codec.ts";

/** The CRC-32C and the length of a part of the hash's input. */
export interface Digest {
  readonly crc: number;
  readonly bytes: number;
}

/** These sizes let a compaction delete a whole chunk without reading it. */
export interface ChunkSize {
  readonly storedBytes: number;
  readonly changes: number;
}

export interface PageSummary extends Digest, Revision {
  readonly chunks: number;
}

export const maxPageChunks = 128;
const entryBytes = revisionKeyBytes + 14;
const summaryBytes = 16;
const rowsPerScan = 256;
const pagePrefix = latin1Bytes("digestPage/");
const summaryPrefix = latin1Bytes("digestSummary/");
const endOfHistory: Revision = { main: Number.MAX_SAFE_INTEGER, sub: 0 };

export function concatDigests(a: Digest, b: Digest): Digest {
  return { crc: concatCrc32c(a.crc, b.crc, b.bytes), bytes: a.bytes + b.bytes };
}

/** Returns whether the digests were completed by the compaction at `revision`. */
export function hasDigestsAt(backend: ReadableTables, revision: number): boolean {
  const row = backend.get("meta", metaKeys.digestedCompaction);
  return row !== undefined && readUint64(row, 0) === revision;
}

/** Yields the summaries of all pages in revision order, a few hundred at a time. */
export function* readSummaries(backend: ReadableTables): Generator<readonly PageSummary[]> {
  const end = keyOf(summaryPrefix, endOfHistory);
  for (let [main, sub, rows] = [0, 0, rowsPerScan]; rows === rowsPerScan; sub++) {
    const summaries: PageSummary[] = [];
    const range = { start: keyOf(summaryPrefix, { main, sub }), end, limit: rowsPerScan };
    rows = 0;
    scanRows(backend, "meta", range, ({ key, isTombstone, source, valueStart: at }) => {
      rows++;
      main = mainOfKey(key, summaryPrefix.length);
      sub = subOfKey(key, summaryPrefix.length);
      if (isTombstone) return;
      const [chunks, crc] = [readUint32(source, at), readUint32(source, at + 4)];
      summaries.push({ main, sub, chunks, crc, bytes: readUint64(source, at + 8) });
    });
    yield summaries;
  }
}

/**
 * Deletes some pages and summaries, and returns the key to continue from. It decodes nothing, because
 * the rows of a restored archive have not been checked.
 */
export function deleteDigests(
  backend: Backend,
  batch: WriteBatch,
  start: Buffer = pagePrefix,
): Buffer | undefined {
  let rows = 0;
  let next: Buffer | undefined;
  scanRows(backend, "meta", { start, end: keyOf(summaryPrefix, endOfHistory) }, (row) => {
    const key = row.key.subarray(0, row.keyLength);
    if (++rows > rowsPerScan) next = Buffer.from(key);
    else if (!row.isTombstone) batch.delete("meta", key, row.valueEnd - row.valueStart);
    return next === undefined;
  });
  return next;
}

export function deletePage(batch: WriteBatch, page: Revision & { chunks: number }): void {
  batch.delete("meta", keyOf(pagePrefix, page), page.chunks * entryBytes);
  batch.delete("meta", keyOf(summaryPrefix, page), summaryBytes);
}

/** A page in memory. Its changes reach the database through `write`. */
export class DigestPage {
  main = 0;
  sub = 0;
  readonly #entries = Buffer.allocUnsafe(maxPageChunks * entryBytes);
  #length = 0;
  /** The length of the row that `write` replaces. */
  #storedLength: number | undefined;

  /** Reads the page that covers a revision, if there is one. */
  static read(backend: Backend, revision: Revision): DigestPage | undefined {
    const page = new DigestPage();
    page.addStored(backend, revision);
    return page.chunks > 0 ? page : undefined;
  }

  get chunks(): number {
    return this.#length / entryBytes;
  }

  /** Appends the entries of the stored page that covers a revision, and takes that page's place. */
  addStored(backend: Backend, revision: Revision): void {
    const range = { start: keyOf(pagePrefix, revision), end: keyOf(pagePrefix, endOfHistory) };
    backend.scan("meta", range, (key, entries) => {
      this.main = mainOfKey(key, pagePrefix.length);
      this.sub = subOfKey(key, pagePrefix.length);
      this.#storedLength = entries.copy(this.#entries, this.#length);
      this.#length += this.#storedLength;
      return false;
    });
  }

  /** Appends the chunk that ends with the change `last`. */
  add(last: Location, digest: Digest, size: ChunkSize): void {
    ({ main: this.main, sub: this.sub } = last);
    writeRevisionKey(this.#entries, this.#length, last.chunkMain, last.chunkSub);
    this.#set(this.#length, digest, size);
    this.#length += entryBytes;
  }

  /** Returns the size of the chunk that holds a change, if the page lists it. */
  sizeOf(change: Location): ChunkSize | undefined {
    const at = this.#find(change) + revisionKeyBytes;
    if (at > this.#length) return undefined;
    return {
      storedBytes: readUint32(this.#entries, at + 8),
      changes: this.#entries.readUInt16BE(at + 12),
    };
  }

  /** Replaces the entry of the chunk that holds a change. An empty digest removes it. */
  replace(change: Location, digest: Digest, size?: ChunkSize): void {
    const at = this.#find(change);
    if (at === this.#length) return;
    if (digest.bytes > 0) return this.#set(at, digest, size);
    this.#entries.copyWithin(at, at + entryBytes, this.#length);
    this.#length -= entryBytes;
  }

  digest(): Digest {
    let [crc, bytes] = [0, 0];
    for (let at = revisionKeyBytes; at < this.#length; at += entryBytes) {
      const chunkBytes = readUint32(this.#entries, at + 4);
      crc = concatCrc32c(crc, readUint32(this.#entries, at), chunkBytes);
      bytes += chunkBytes;
    }
    return { crc, bytes };
  }

  /** Adds the page and its summary to `batch`. The page must not change afterwards. */
  write(batch: WriteBatch): void {
    const [{ main, sub }, stored] = [this, this.#storedLength];
    if (this.#length === 0)
      return deletePage(batch, { main, sub, chunks: (stored ?? 0) / entryBytes });
    const { crc, bytes } = this.digest();
    const summary = Buffer.allocUnsafe(summaryBytes);
    writeUint32(summary, 0, this.chunks);
    writeUint32(summary, 4, crc);
    writeUint64(summary, 8, bytes);
    batch.put("meta", keyOf(pagePrefix, this), this.#entries.subarray(0, this.#length), stored);
    batch.put("meta", keyOf(summaryPrefix, this), summary, stored && summaryBytes);
  }

  /** Returns the offset of a chunk's entry, or the page's length if there is none. */
  #find({ chunkMain, chunkSub }: Location): number {
    const entries = this.#entries;
    for (let at = 0; at < this.#length; at += entryBytes)
      if (subOfKey(entries, at) === chunkSub && mainOfKey(entries, at) === chunkMain) return at;
    return this.#length;
  }

  #set(entry: number, { crc, bytes }: Digest, size: ChunkSize | undefined): void {
    const entries = this.#entries;
    const at = writeUint32(entries, writeUint32(entries, entry + revisionKeyBytes, crc), bytes);
    if (size) entries.writeUInt16BE(size.changes, writeUint32(entries, at, size.storedBytes));
  }
}

function keyOf(prefix: Buffer, { main, sub }: Revision): Buffer {
  const key = Buffer.allocUnsafe(prefix.length + revisionKeyBytes);
  key.set(prefix);
  writeRevisionKey(key, prefix.length, main, sub);
  return key;
}
