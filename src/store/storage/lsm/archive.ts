// A version of a database as one file, for a member that lags and for a backup; docs/storage.md has the format. No row
// is looked at; every block's sum is, on both sides, so damage does not spread.

import { join } from "node:path";
import { readUint32, writeUint32 } from "../../../base/bytes.ts";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";
import type { Tables } from "../backend.ts";
import { DatabaseDamagedError } from "../errors.ts";
import { keyOf, valueIn } from "../row.ts";
import { blockHeadBytes, isSoundBlock, seedOf } from "./format/block.ts";
import { decodeManifest, ManifestEncoder, maxManifestBytes } from "./format/manifest.ts";
import { allRuns, filesOf, type Version } from "./format/version.ts";
import { OpenFiles } from "./read/open-files.ts";
import { TableReader } from "./read/table-reader.ts";
import { defaultTuning } from "./tuning.ts";

export interface ArchivePlace {
  readonly disk: Disk;
  readonly path: string;
  readonly signal?: AbortSignal | undefined;
}

/** A file of the database, from `start` on in the file at `path`: an archive, or itself. */
interface Span {
  readonly name: string;
  readonly bytes: number;
  readonly path: string;
  readonly handle: DiskFile;
  readonly start: number;
}

const title = "Portal archive\n";
const headBytes = title.length + 4;
const pieceBytes = 2 * 1024 * 1024;
/** As of etcd's snapshots: what is left over tells a client that a SHA-256 follows. */
const sectorBytes = 512;

/** False also for a file that can not be read: whoever goes on to open it says why. */
export function isArchive(disk: Disk, path: string): Promise<boolean> {
  return withFile(disk, path, "read", (file) => readAt(file, 0, title.length)).then(
    (head) => String(head) === title,
    () => false,
  );
}

/** Resolves to its size. It is not made durable. */
export function writeArchive(
  version: Version,
  files: OpenFiles,
  { disk, path, signal }: ArchivePlace,
): Promise<number> {
  return withFile(disk, path, "create-exclusive", async (archive) => {
    const manifest = new ManifestEncoder().encode({ id: 0, version });
    const head = Buffer.concat([Buffer.from(title), Buffer.alloc(4), manifest]);
    writeUint32(head, title.length, manifest.length);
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

/** Puts its files into `folder`, durable but for their names. Rejects with a DatabaseDamagedError that names the archive. */
export function readArchive(
  folder: string,
  { disk, path, signal }: ArchivePlace,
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

/** Checks every block, then lets `look` read the tables where they lie. Rejects as `readArchive`. */
export function inspectArchive<Result>(
  { disk, path, signal }: ArchivePlace,
  look: (tables: Tables) => Result,
): Promise<Result> {
  return withFile(disk, path, "read", async (archive) => {
    const { version, spans } = await contentsOf(archive, path);
    const files = new OpenFiles({ ...defaultTuning, folder: path }, disk);
    for (const span of spans) {
      await checkBlocks(span, signal);
      files.add(span.name, span.bytes, archive, span.start);
    }
    const reader = new TableReader(files);
    return look({
      get(table, key) {
        const view = reader.view(version[table], key);
        return view && Buffer.from(view);
      },
      scan: (table, range, visit) =>
        reader.scan(version[table], range, (row) => visit(keyOf(row), valueIn(row))),
    });
  });
}

async function contentsOf(handle: DiskFile, path: string) {
  const size = await handle.size();
  const length = readUint32(await readAt(handle, title.length, 4), 0);
  const manifest = await readAt(handle, headBytes, Math.min(length, size, maxManifestBytes));
  const { version } = decodeManifest(manifest, path);
  const spans: Span[] = [];
  let start = headBytes + length;
  for (const [name, bytes] of filesOf(allRuns(version))) {
    spans.push({ name, bytes, path, handle, start });
    start += bytes;
  }
  if (start > size) throw new DatabaseDamagedError(path, size, "it was cut short");
  return { version, spans };
}

/** Those that are sound go on to `copy`. */
async function checkBlocks(
  from: Span,
  signal: AbortSignal | undefined,
  copy?: Pick<Span, "handle" | "start">,
): Promise<void> {
  const seed = seedOf(from.name);
  const damaged = (offset: number) =>
    new DatabaseDamagedError(from.path, from.start + offset, "a block's checksum is wrong");
  let buffer = Buffer.allocUnsafe(Math.min(pieceBytes, from.bytes));
  for (let offset = 0; offset < from.bytes; ) {
    signal?.throwIfAborted();
    const count = await from.handle.read(
      buffer.subarray(0, from.bytes - offset),
      from.start + offset,
    );
    let at = 0;
    let length = 0;
    for (; at + blockHeadBytes <= count; at += length) {
      length = readUint32(buffer, at);
      if (at + length > count) break;
      if (!isSoundBlock(buffer, at, at + length, seed, offset + at)) throw damaged(offset + at);
    }
    if (at > 0) await copy?.handle.write(buffer, 0, at, copy.start + offset);
    else if (length > buffer.length && offset + length <= from.bytes)
      buffer = Buffer.allocUnsafe(length);
    else throw damaged(offset);
    offset += at;
  }
}
