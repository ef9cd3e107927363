// Verifies table files and WAL segments as they are on the disk. No file stays open between two
// reads, so a slow pass never keeps an obsolete file's space or, on Windows, its name.

import { basename } from "node:path";
import type { Disk } from "../../../io/disk/disk.ts";
import { damageBehind, readUncached, withFile } from "../../../io/disk/with-file.ts";
import { readError } from "../../storage/errors.ts";
import { verifiedChunks } from "../../storage/lsm/archive.ts";
import { SSTableFile } from "../../storage/lsm/read/sstable-file.ts";
import { WalCorruptError } from "../../wal/errors.ts";
import { SegmentReader } from "../../wal/segment-reader.ts";
import type { WalExtent } from "../../wal/wal.ts";

/** Small records of this total size take about a millisecond to verify. */
const logChunkBytes = 256 * 1024;

/**
 * Verifies a table file of `bytes` from the block at offset `from`, and yields the offset that it
 * has reached after each read. Throws a DatabaseDamagedError at the first damage.
 */
export async function* verifyTableFile(
  disk: Disk,
  path: string,
  bytes: number,
  from: number,
): AsyncGenerator<number> {
  await (await SSTableFile.openHandle(path, bytes, disk)).close();
  let offset = from;
  const read = (buffer: Uint8Array, position: number): Promise<number> =>
    readUncached(disk, path, buffer, position).catch((error: unknown) =>
      Promise.reject(readError(error, path, offset)),
    );
  const extent = { name: basename(path), path, bytes, handle: { read }, start: 0 };
  for await (const chunk of verifiedChunks(extent, undefined, from)) {
    offset += chunk.length;
    yield offset;
  }
}

/**
 * Verifies a segment and resolves to the size of its records. Rejects with a WalCorruptError at the
 * first damage. A completed segment may end in zeros, or be losing them right now, so only the
 * checksum with which `next` begins proves that it has all its records.
 */
export async function verifySegment(
  disk: Disk,
  extent: WalExtent,
  next: WalExtent | undefined,
  beforeRead: () => void,
): Promise<number> {
  const open = async ({ path, bytes }: WalExtent): Promise<SegmentReader> => {
    const failAt = (offset: number) => (error: unknown) => {
      const problem = damageBehind(error);
      throw problem === undefined ? error : new WalCorruptError(path, offset, problem);
    };
    const read = (buffer: Uint8Array, position: number): Promise<number> => {
      beforeRead();
      return readUncached(disk, path, buffer, position).catch(failAt(position));
    };
    bytes ??= await withFile(disk, path, "read", (file) => file.size()).catch(failAt(0));
    return new SegmentReader({ read }, bytes, undefined, logChunkBytes);
  };
  const reader = await open(extent);
  while (await reader.next());
  const { stop, offset, crc } = reader;
  if (stop.kind === "broken") throw new WalCorruptError(extent.path, offset, stop.text);
  const following = next && (await open(next));
  // If the following segment has no valid first record, its own turn reports that.
  const isShort = following
    ? (await following.next()) && following.crc !== crc
    : stop.kind !== "end";
  if (isShort) throw new WalCorruptError(extent.path, offset, "the following records are missing");
  return offset;
}
