// Packs one version of a database into a single file or stream, for another member or a backup.
// docs/internals/storage-format.md describes the format.
//
// Files are copied block by block without decoding any rows. Both the writer and the reader verify
// every block's checksum, so corruption does not spread to other members. An archive that does not
// come from a member of the cluster must also pass `inspectArchive`.

import { join } from "node:path";
import { readUint32, writeUint32 } from "../../../base/bytes.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";
import type { HeldBytes, Tables } from "../backend.ts";
import { DatabaseDamagedError, readError } from "../errors.ts";
import { rowKey, rowValue } from "../row.ts";
import { checkSSTables } from "./check-sstables.ts";
import { blockHeaderBytes, isValidBlock, seedOf } from "./format/block.ts";
import { decodeManifest, ManifestEncoder, maxManifestBytes } from "./format/manifest.ts";
import { allRuns, filesOf, type Version } from "./format/version.ts";
import { OpenFiles } from "./read/open-files.ts";
import { TableReader } from "./read/table-reader.ts";
import { defaultTuning } from "./tuning.ts";
import { tablesFolderOf } from "./version-set.ts";

export interface ArchiveLocation {
  readonly disk: Disk;
  readonly path: string;
  readonly signal?: AbortSignal | undefined;
}

/**
 * The bytes of one database file. They begin at offset `start` of the file at `path`, which is
 * either an archive or the database file itself.
 */
interface FileExtent {
  readonly name: string;
  readonly bytes: number;
  readonly path: string;
  readonly handle: Pick<DiskFile, "read">;
  readonly start: number;
  /** A buffer to read into, which files that are read in turn can share. */
  readonly buffer?: Buffer;
}

export const streamName = "the received database";
const magicLine = "Portal archive\n";
const headerBytes = magicLine.length + 4;
/** A write request on the donor can wait behind one chunk. */
const deltaChunkBytes = 1024 * 1024;
const stampBytes = 8;
const copyBufferBytes = 2 * 1024 * 1024;
/**
 * An archive is padded to a multiple of this size, like an etcd snapshot. A client detects an
 * appended SHA-256 from the remainder.
 */
const sectorBytes = 512;

/**
 * Returns whether the file starts like an archive. Returns false for an unreadable file, since the
 * caller's attempt to open it reports the cause.
 */
export function isArchive(disk: Disk, path: string): Promise<boolean> {
  return withFile(disk, path, "read", (file) => readAt(file, 0, magicLine.length)).then(
    (head) => String(head) === magicLine,
    () => false,
  );
}

/** Writes `version` as an archive and resolves to its size. Does not sync the archive to disk. */
export function writeArchive(
  version: Version,
  files: OpenFiles,
  { disk, path, signal }: ArchiveLocation,
): Promise<number> {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield headOf(version);
    for (const [name, bytes] of filesOf(allRuns(version))) {
      const { path, handle } = files.get(name);
      yield* verifiedChunks({ name, bytes, path, handle, start: 0 }, signal);
    }
  }
  return withFile(disk, path, "create-exclusive", async (archive) => {
    const end = await writeChunks(archive, chunks());
    const sizeBytes = Math.ceil(end / sectorBytes) * sectorBytes;
    await archive.truncate(sizeBytes);
    return sizeBytes;
  });
}

/**
 * Yields a delta, which is an archive without the bytes in `held`. Its manifest is followed by the
 * time at which each file was written. That time is part of the file's id, because a member can
 * reuse a name after a restart or a repair.
 */
export async function* streamDelta(
  version: Version,
  files: OpenFiles,
  held: HeldBytes,
  { disk, signal }: Omit<ArchiveLocation, "path">,
): AsyncGenerator<Uint8Array> {
  const sizes = filesOf(allRuns(version));
  const stamps = Buffer.alloc(stampBytes * sizes.size);
  const extents: FileExtent[] = [];
  for (const [name, bytes] of sizes) {
    const { path, handle } = files.get(name);
    const stamp = (await disk.modifiedAt?.(path)) ?? (await disk.createdAt?.(path));
    if (stamp === undefined) throw new StatusError(Status.UNAVAILABLE, `cannot stat ${path}`);
    stamps.writeDoubleBE(stamp, stampBytes * extents.length);
    extents.push({ name, bytes, path, handle, start: 0 });
  }
  yield Buffer.concat([headOf(version), stamps]);
  for (const file of withIds(extents, stamps)) {
    const offset = held[file.id];
    try {
      yield* verifiedChunks(file, signal, offset);
    } catch (error) {
      // A wrong offset from the peer must not look like damage to this database.
      if (!offset || (error as DatabaseDamagedError).offsetBytes !== offset) throw error;
      throw new StatusError(
        Status.UNAVAILABLE,
        `no block starts at byte ${offset} of ${file.name}`,
      );
    }
  }
}

/** Reads the head of a delta. The caller must read the missing part of each file, in order. */
export async function openDelta(
  chunks: AsyncIterable<Uint8Array>,
): Promise<{ readonly manifest: Buffer; readonly files: ReturnType<typeof withIds> }> {
  const stream = sequentialReader(chunks);
  const { manifest, spans } = await contentsOf(stream, streamName, Number.POSITIVE_INFINITY);
  const stamps = await readAt(stream, 0, stampBytes * spans.length);
  return { manifest, files: withIds(spans, stamps) };
}

function withIds(files: FileExtent[], stamps: Buffer): (FileExtent & { readonly id: string })[] {
  const stampAt = (i: number) => stamps.toString("hex", stampBytes * i, stampBytes * (i + 1));
  const buffer = Buffer.allocUnsafe(deltaChunkBytes);
  return files.map((file, i) => ({
    ...file,
    buffer,
    id: `${file.name}/${file.bytes}/${stampAt(i)}`,
  }));
}

function headOf(version: Version): Buffer {
  const manifest = new ManifestEncoder().encode({ id: 0, version });
  const head = Buffer.concat([Buffer.from(magicLine), Buffer.alloc(4), manifest]);
  writeUint32(head, magicLine.length, manifest.length);
  return head;
}

/**
 * Extracts an archive into `folder` and syncs the files. The caller must sync the directory. Rejects
 * with a DatabaseDamagedError that names the archive if it is corrupt.
 */
export function readArchive(folder: string, from: ArchiveLocation): Promise<Version> {
  return withFile(from.disk, from.path, "read", async (archive) => {
    const { version, spans } = await contentsOf(archive, from.path, await archive.size());
    for (const span of spans) await extract(span, folder, from);
    return version;
  });
}

/** Like `readArchive` for a closed database. It copies only the files that it cannot link. */
export async function copyDatabase(folder: string, from: ArchiveLocation): Promise<Version> {
  const { disk } = from;
  const { id, version } = await withFile(disk, from.path, "read", async (file) =>
    decodeManifest(await readAt(file, 0, await file.size()), from.path),
  );
  for (const [name, bytes] of filesOf(allRuns(version))) {
    const path = join(tablesFolderOf(from.path, id), name);
    const copy = () =>
      withFile(disk, path, "read", (handle) =>
        extract({ name, bytes, path, handle, start: 0 }, folder, from),
      );
    await (disk.link?.(path, join(folder, name)).catch(copy) ?? copy());
  }
  return version;
}

function extract(span: FileExtent, folder: string, from: ArchiveLocation): Promise<void> {
  return withFile(from.disk, join(folder, span.name), "create-exclusive", async (file) => {
    await writeChunks(file, verifiedChunks(span, from.signal));
    await file.datasync();
  });
}

/**
 * Verifies every block and the structure of every SSTable, then lets `inspect` read the tables
 * directly from the archive. Rejects with a DatabaseDamagedError if the archive is corrupt.
 */
export function inspectArchive<Result>(
  { disk, path, signal }: ArchiveLocation,
  inspect: (tables: Tables) => Result,
): Promise<Result> {
  return withFile(disk, path, "read", async (archive) => {
    const { version, spans } = await contentsOf(archive, path, await archive.size());
    const files = new OpenFiles({ ...defaultTuning, folder: path }, disk);
    for (const span of spans) {
      for await (const _ of verifiedChunks(span, signal));
      files.add(span.name, span.bytes, archive, span.start);
    }
    const starts = new Map(spans.map(({ name, start }) => [name, start]));
    checkSSTables(version, (name) => ({
      path,
      start: starts.get(name) as number,
      readBlock: (offset, length, target) => files.get(name).readBlock(offset, length, target),
    }));
    const reader = new TableReader(files);
    return inspect({
      get(table, key) {
        const view = reader.view(version[table], key);
        return view && Buffer.from(view);
      },
      scan: (table, range, visit) =>
        reader.scan(version[table], range, (row) => visit(rowKey(row), rowValue(row))),
    });
  });
}

async function contentsOf(handle: FileExtent["handle"], path: string, size: number) {
  const length = readUint32(await readAt(handle, 0, headerBytes), magicLine.length);
  const manifest = await readAt(handle, headerBytes, Math.min(length, size, maxManifestBytes));
  const { version } = decodeManifest(manifest, path);
  const spans: FileExtent[] = [];
  let start = headerBytes + length;
  for (const [name, bytes] of filesOf(allRuns(version))) {
    spans.push({ name, bytes, path, handle, start });
    start += bytes;
  }
  if (start > size) throw new DatabaseDamagedError(path, size, "the file is truncated");
  return { manifest, version, spans };
}

/** Reads `from` sequentially, and yields whole blocks after verifying their checksums. */
export async function* verifiedChunks(
  from: FileExtent,
  signal: AbortSignal | undefined,
  firstBlockOffset = 0,
): AsyncGenerator<Uint8Array> {
  const seed = seedOf(from.name);
  const damaged = (offset: number) =>
    new DatabaseDamagedError(from.path, from.start + offset, "a block's checksum is wrong");
  let buffer = from.buffer ?? Buffer.allocUnsafe(Math.min(copyBufferBytes, from.bytes));
  for (let offset = firstBlockOffset, count = 0; offset < from.bytes; ) {
    signal?.throwIfAborted();
    count += await from.handle
      .read(buffer.subarray(count, from.bytes - offset), from.start + offset + count)
      .catch((error: unknown) => Promise.reject(readError(error, from.path, from.start + offset)));
    let at = 0;
    let length = 0;
    for (; at + blockHeaderBytes <= count; at += length) {
      length = readUint32(buffer, at);
      if (at + length > count) break;
      if (!isValidBlock(buffer, at, at + length, seed, offset + at)) throw damaged(offset + at);
    }
    if (at > 0) yield buffer.subarray(0, at);
    else if (length > buffer.length && offset + length <= from.bytes)
      buffer = Buffer.concat([buffer], length);
    else throw damaged(offset);
    buffer.copyWithin(0, at, count);
    count -= at;
    offset += at;
  }
}

/** Resolves to the number of bytes written. */
async function writeChunks(file: DiskFile, chunks: AsyncIterable<Uint8Array>): Promise<number> {
  let end = 0;
  for await (const chunk of chunks) {
    await file.write(chunk, 0, chunk.length, end);
    end += chunk.length;
  }
  return end;
}

/** Presents a stream as a file in which each read continues where the previous one ended. */
function sequentialReader(chunks: AsyncIterable<Uint8Array>): FileExtent["handle"] {
  const iterator = chunks[Symbol.asyncIterator]();
  let rest: Uint8Array | undefined;
  return {
    async read(buffer) {
      let count = 0;
      while (count < buffer.length) {
        if (!rest?.length) rest = (await iterator.next()).value;
        if (rest === undefined) break;
        const part = rest.subarray(0, buffer.length - count);
        buffer.set(part, count);
        count += part.length;
        rest = rest.subarray(part.length);
      }
      return count;
    },
  };
}
