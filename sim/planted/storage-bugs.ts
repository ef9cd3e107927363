// Bugs in compaction, the manifest and the block cache that sim/storage.ts must find. Each function
// plants a bug and returns a function that removes it.

import { MemoryDisk } from "../../src/io/testing/memory-disk.ts";
import { Merge } from "../../src/store/storage/lsm/compaction/merge-runs.ts";
import { ManifestEncoder } from "../../src/store/storage/lsm/format/manifest.ts";
import { versionOf } from "../../src/store/storage/lsm/format/version.ts";
import { BlockCache } from "../../src/store/storage/lsm/read/block-cache.ts";
import { MergingIterator } from "../../src/store/storage/lsm/read/merging-iterator.ts";
import { SSTableFilter } from "../../src/store/storage/lsm/read/sstable-filter.ts";
import { VersionSet } from "../../src/store/storage/lsm/version-set.ts";
import { replaceMethod } from "./patch.ts";

export const storageBugs: Readonly<Record<string, () => () => void>> = {
  "a compaction drops tombstones that shadow older runs": () =>
    replaceMethod(
      Merge,
      "run",
      (run) =>
        function (this: Merge, input) {
          return run.call(this, { ...input, isOldest: true });
        },
    ),
  "a compaction keeps the older version of a row": () =>
    replaceMethod(
      Merge,
      "run",
      (run) =>
        function (this: Merge, input) {
          return run.call(this, { ...input, runs: input.runs.toReversed() });
        },
    ),
  "a compaction reuses an SSTable that overlaps another run": () =>
    replaceMethod(MergingIterator, "isSSTableDisjoint", () => () => true),
  "a compaction deletes files that a snapshot still reads": () =>
    replaceMethod(VersionSet, "hold", () => () => () => {}),
  "the manifest lists runs in reverse order": () =>
    replaceMethod(
      ManifestEncoder,
      "encode",
      (encode) =>
        function (this: ManifestEncoder, { id, version }) {
          return encode.call(this, {
            id,
            version: versionOf((table) => version[table].toReversed()),
          });
        },
    ),
  "the manifest is renamed before it is durable": () =>
    replaceMethod(
      MemoryDisk,
      "open",
      (open) =>
        function (this: MemoryDisk, path, mode) {
          return open.call(this, path, path.endsWith("manifest") ? "create-exclusive" : mode);
        },
    ),
  "the manifest's rename is not made durable": () => skipSyncOf(/member$/),
  "the manifest lists files whose directory entries are not durable": () =>
    skipSyncOf(/tables\/\d+$/),
  "the block cache returns a slot that it has reused": () => {
    const known = new WeakMap<object, Buffer>();
    return replaceMethod(
      BlockCache,
      "get",
      (get) =>
        function (this: BlockCache, file, offset, length) {
          if (offset !== 0) return get.call(this, file, offset, length);
          if (!known.has(file)) known.set(file, get.call(this, file, offset, length));
          return known.get(file) as Buffer;
        },
    );
  },
  "a filter keeps reading a slot that the block cache has evicted": () =>
    replaceMethod(SSTableFilter, "delete", () => () => {}),
  "the block cache returns a block of another file": () => {
    const known = new Map<string, Buffer>();
    return replaceMethod(
      BlockCache,
      "get",
      (get) =>
        function (this: BlockCache, file, offset, length) {
          const place = `${offset}+${length}`;
          if (!known.has(place))
            known.set(place, Buffer.from(get.call(this, file, offset, length)));
          return known.get(place) as Buffer;
        },
    );
  },
};

function skipSyncOf(pattern: RegExp): () => void {
  return replaceMethod(
    MemoryDisk,
    "syncFolder",
    (sync) =>
      async function (this: MemoryDisk, folder) {
        if (!pattern.test(folder)) await sync.call(this, folder);
      },
  );
}
