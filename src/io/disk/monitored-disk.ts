// A Disk that reports every operation to a DiskMonitor.

import type { Disk, DiskFile } from "./disk.ts";
import type { DiskMonitor } from "./disk-monitor.ts";

/** An operation may take as long as a disk with 20 MB/s needs for its bytes. */
const bytesPerMs = 20_000;
/** One removal can free gigabytes. */
const removalAllowanceMs = 5000;

/** Returns a view of `disk` whose operations `monitor` watches. */
export function monitoredDisk(disk: Disk, monitor: DiskMonitor): Disk {
  const removal = (path: string, result: Promise<void>) =>
    monitor.track("a removal", path, result, removalAllowanceMs);
  const { freeBytes, link } = disk;
  return {
    ...disk,
    async open(path, mode) {
      const file = await monitor.track("opening a file", path, disk.open(path, mode));
      return monitoredFile(file, path, mode.endsWith("durable"), monitor);
    },
    list: (folder) => monitor.track("listing a directory", folder, disk.list(folder)),
    exists: (path) => monitor.track("a file lookup", path, disk.exists(path)),
    makeFolder: (folder) => monitor.track("creating a directory", folder, disk.makeFolder(folder)),
    rename: (from, to) => monitor.track("a rename", to, disk.rename(from, to)),
    link: link && ((from, to) => monitor.track("creating a link", to, link(from, to))),
    remove: (path) => removal(path, disk.remove(path)),
    removeGently: (path) => removal(path, disk.removeGently?.(path) ?? disk.remove(path)),
    freeBytes: freeBytes && ((at) => monitor.track("a check of free space", at, freeBytes(at))),
    syncFolder: (folder) => monitor.track("a directory sync", folder, disk.syncFolder(folder)),
    createdAt: async (path) =>
      disk.createdAt && monitor.track("a file lookup", path, disk.createdAt(path)),
    modifiedAt: async (path) =>
      disk.modifiedAt && monitor.track("a file lookup", path, disk.modifiedAt(path)),
  };
}

function monitoredFile(
  file: DiskFile,
  path: string,
  isDurable: boolean,
  monitor: DiskMonitor,
): DiskFile {
  let unsyncedBytes = 0;
  return {
    read: (buffer, position) =>
      monitor.track("a read", path, file.read(buffer, position), buffer.length / bytesPerMs),
    readNow: (buffer, length, position) =>
      monitor.trackBlocking("a read", path, () => file.readNow(buffer, length, position)),
    write(source, start, end, position, mayBlock) {
      const write = () => file.write(source, start, end, position, mayBlock);
      const allowanceMs = (end - start) / bytesPerMs;
      const onSuccess = isDurable ? monitor.onSynced : undefined;
      if (!isDurable) unsyncedBytes += end - start;
      if (!mayBlock) return monitor.track("a write", path, write(), allowanceMs, onSuccess);
      const written = monitor.trackBlocking("a write", path, write, allowanceMs);
      written.then(onSuccess, ignore);
      return written;
    },
    datasync() {
      const allowanceMs = unsyncedBytes / bytesPerMs;
      unsyncedBytes = 0;
      return monitor.track("a sync", path, file.datasync(), allowanceMs);
    },
    truncate: (sizeBytes) => monitor.track("resizing a file", path, file.truncate(sizeBytes)),
    size: () => monitor.track("a file lookup", path, file.size()),
    hasName: async () => file.hasName && monitor.track("a file lookup", path, file.hasName()),
    // Closing the last descriptor of a removed file frees its blocks.
    close: () => monitor.track("closing a file", path, file.close(), removalAllowanceMs),
  };
}

/** The caller of the operation handles its failure. */
function ignore(): void {}
