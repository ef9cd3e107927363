// Streams the response of Maintenance.Snapshot: the database file in chunks, followed by the
// SHA-256 of the whole file. The file is read only as fast as the client receives it, so no chunks
// accumulate in memory.

import { createHash } from "node:crypto";
import type { ResponseHeader, SnapshotResponse } from "../../../wire/generated/rpc.ts";
import type { SnapshotReader } from "../../member/snapshot/snapshot-files.ts";

/**
 * etcd sends 32 KiB chunks. Larger chunks cost both sides less CPU time, and every client accepts
 * this size.
 */
const chunkBytes = 128 * 1024;

/**
 * Yields the responses of a snapshot stream and always closes `reader`. The first response's header
 * carries the snapshot's revision.
 */
export async function* snapshotChunks(
  reader: SnapshotReader,
  header: ResponseHeader,
  version: string,
): AsyncGenerator<SnapshotResponse> {
  try {
    const { sizeBytes, revision } = reader;
    const hash = createHash("sha256");
    for (let at = 0; at < sizeBytes; ) {
      // Each chunk needs its own buffer because the transport does not copy it.
      const blob = Buffer.allocUnsafe(Math.min(chunkBytes, sizeBytes - at));
      const count = await reader.read(blob, at);
      if (count !== blob.length)
        throw new Error("the snapshot file is shorter than its reported size");
      hash.update(blob);
      const first = at === 0 ? { ...header, revision } : undefined;
      at += count;
      yield { header: first, remainingBytes: sizeBytes - at, blob, version };
    }
    yield { header: undefined, remainingBytes: 0, blob: hash.digest(), version };
  } finally {
    await reader.close();
  }
}
