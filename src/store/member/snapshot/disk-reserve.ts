// Keeps a snapshot that is being written from using up the disk space that the WAL and the database
// need.

import type { SerialQueue } from "../../../base/async/serial-queue.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";

const mebibyte = 1024 * 1024;
/**
 * The reserve is as large as the snapshot, within these bounds. The upper bound is four WAL
 * segments.
 */
const minReservedBytes = 4 * mebibyte;
const maxReservedBytes = 256 * mebibyte;

export interface ReserveOptions {
  readonly folder: string;
  readonly estimatedBytes: number;
  readonly freeBytes: () => Promise<number>;
  /** Orders the writes of all snapshots, so that two of them never count the same free space. */
  readonly queue: SerialQueue;
}

/**
 * Rejects with RESOURCE_EXHAUSTED unless the estimate and a reserve fit. Otherwise resolves to a disk for writing the
 * snapshot, whose writes fail the same way once they would use more than half of the reserve.
 *
 * The estimate alone is not enough. etcd's format can be several times the size of the database, which shares key
 * prefixes and has no partly filled pages, and another snapshot may be using the same free space.
 */
export async function diskWithReserve(disk: Disk, options: ReserveOptions): Promise<Disk> {
  const { folder, estimatedBytes, freeBytes, queue } = options;
  const reservedBytes = Math.min(Math.max(estimatedBytes, minReservedBytes), maxReservedBytes);
  const tooFull = (state: string) =>
    new StatusError(
      Status.RESOURCE_EXHAUSTED,
      `Cannot write a snapshot to ${folder}: the member's disk is too full. ${state}. Free space on it, or ask another member.`,
    );
  const needed = estimatedBytes + reservedBytes;
  const free = await freeBytes();
  if (free < needed) {
    throw tooFull(
      `It has ${Math.floor(free / mebibyte)} MiB left, and needs ${Math.ceil(needed / mebibyte)} MiB`,
    );
  }
  const keptBytes = reservedBytes / 2;
  const shortage = `The snapshot would leave less than ${Math.ceil(keptBytes / mebibyte)} MiB for the log`;
  const guarded = (file: DiskFile): DiskFile => ({
    read: (buffer, position) => file.read(buffer, position),
    readNow: (buffer, length, position) => file.readNow(buffer, length, position),
    datasync: () => file.datasync(),
    truncate: (sizeBytes) => file.truncate(sizeBytes),
    size: () => file.size(),
    close: () => file.close(),
    write: (source, start, end, position) =>
      queue.run(async () => {
        if ((await freeBytes()) - (end - start) < keptBytes) throw tooFull(shortage);
        await file.write(source, start, end, position);
      }),
  });
  return {
    open: async (path, mode) => guarded(await disk.open(path, mode)),
    list: (path) => disk.list(path),
    exists: (path) => disk.exists(path),
    makeFolder: (path) => disk.makeFolder(path),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    syncFolder: (path) => disk.syncFolder(path),
  };
}
