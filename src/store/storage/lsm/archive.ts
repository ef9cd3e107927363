// Packs one version of a database into a single archive file, for a lagging member or a backup.
// docs/internals/storage-format.md describes the format.
//
// Files are copied block by block without decoding any rows. Both the writer and the reader verify
// every block's checksum, so corruption does not spread to other members. An archive that does not
// come from a member of the cluster must also pass `inspectArchive`.

import { join } from "node:path";
import { readUint32, writeUint32 } from "../../../base/bytes.ts";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";
import type { Tables } from "../backend.ts";
import { DatabaseDamagedError } from "../errors.ts";
import { rowKey, rowValue } from "../row.ts";
import { checkSSTables } from "./check-sstables.ts";
import { blockHeaderBytes, isValidBlock, seedOf } from "./format/block.ts";
import { decodeManifest, ManifestEncoder, maxManifestBytes } from "./format/manifest.ts";
import { allRuns, filesOf, type Version } from "./format/version.ts";
import { OpenFiles } from "./read/open-files.ts";
import { TableReader } from "./read/table-reader.ts";
import { defaultTuning } from "./tuning.ts";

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
  readonly handle: DiskFile;
  readonly start: number;
}

const magicLine = "Portal archive\n";
const headerBytes = magicLine.length + 4;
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
  return withFile(disk, path, "create-exclusive", async (archive) => {
    const manifest = new ManifestEncoder().encode({ id: 0, version });
    const head = Buffer.concat([Buffer.from(magicLine), Buffer.alloc(4), manifest]);
    writeUint32(head, magicLine.length, manifest.length);
    await archive.write(head, 0, head.length, 0);
    let end = head.length;
    for (const [name, bytes] of filesOf(allRuns(version))) {
      const file = files.get(name);
      const span = { name, bytes, path: file.path, handle: file.handle, start: 0 };
      await checkBlocks(span, signal, { handle: archive, start: end });
      end += bytes;
    }
    const sizeBytes = Math.ceil(end / sectorBytes) * sectorBytes;
    await archive.truncate(sizeBytes);
    return sizeBytes;
  });
}

/**
 * Extracts the archive's files into `folder` and syncs their contents. The caller must sync the
 * directory. Rejects with a DatabaseDamagedError that names the archive if it is corrupt.
 */
export function readArchive(
  folder: string,
  { disk, path, signal }: ArchiveLocation,
): Promise<Version> {
  return withFile(disk, path, "read", async (archive) => {
    const { version, spans } = await contentsOf(archive, path);
    for (const span of spans) {
      await withFile(disk, join(folder, span.name), "create-exclusive", async (handle) => {
        await checkBlocks(span, signal, { handle, start: 0 });
        await handle.datasync();
      });
    }
    return version;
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
    const { version, spans } = await contentsOf(archive, path);
    const files = new OpenFiles({ ...defaultTuning, folder: path }, disk);
    for (const span of spans) {
      await checkBlocks(span, signal);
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

async function contentsOf(handle: DiskFile, path: string) {
  const size = await handle.size();
  const length = readUint32(await readAt(handle, magicLine.length, 4), 0);
  const manifest = await readAt(handle, headerBytes, Math.min(length, size, maxManifestBytes));
  const { version } = decodeManifest(manifest, path);
  const spans: FileExtent[] = [];
  let start = headerBytes + length;
  for (const [name, bytes] of filesOf(allRuns(version))) {
    spans.push({ name, bytes, path, handle, start });
    start += bytes;
  }
  if (start > size) throw new DatabaseDamagedError(path, size, "the file is truncated");
  return { version, spans };
}

/**
 * Verifies the checksum of every block in `from`, and writes the verified blocks to `copy` if it is
 * given.
 */
async function checkBlocks(
  from: FileExtent,
  signal: AbortSignal | undefined,
  copy?: Pick<FileExtent, "handle" | "start">,
): Promise<void> {
  const seed = seedOf(from.name);
  const damaged = (offset: number) =>
    new DatabaseDamagedError(from.path, from.start + offset, "a block's checksum is wrong");
  let buffer = Buffer.allocUnsafe(Math.min(copyBufferBytes, from.bytes));
  for (let offset = 0; offset < from.bytes; ) {
    signal?.throwIfAborted();
    const count = await from.handle.read(
      buffer.subarray(0, from.bytes - offset),
      from.start + offset,
    );
    let at = 0;
    let length = 0;
    for (; at + blockHeaderBytes <= count; at += length) {
      length = readUint32(buffer, at);
      if (at + length > count) break;
      if (!isValidBlock(buffer, at, at + length, seed, offset + at)) throw damaged(offset + at);
    }
    if (at > 0) await copy?.handle.write(buffer, 0, at, copy.start + offset);
    else if (length > buffer.length && offset + length <= from.bytes)
      buffer = Buffer.allocUnsafe(length);
    else throw damaged(offset);
    offset += at;
  }
}
