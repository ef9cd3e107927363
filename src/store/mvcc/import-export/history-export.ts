// Exports a database's history in the form of etcd's `key` bucket: one row per retained change, in
// revision order. It reads a backend snapshot in bounded batches, so the store keeps running and
// memory use does not grow with the history.

import { writeUint64 } from "../../../base/bytes.ts";
import type { BackendSnapshot } from "../../storage/backend.ts";
import { walkChunks } from "../tables/history-table.ts";

/**
 * Length of etcd's revision key: main revision, "_", sub-revision. A tombstone's key has one more
 * byte.
 */
export const exportedKeyBytes = 17;
export const underscore = 0x5f;
export const tombstoneMark = 0x74;

/**
 * Receives a row's revision key and its encoded KeyValue at source[start, end). The buffers are
 * valid only during the call.
 */
export type RowVisitor = (key: Buffer, source: Buffer, start: number, end: number) => void;

export class HistoryExport {
  readonly #snapshot: BackendSnapshot;
  readonly #key = Buffer.alloc(exportedKeyBytes);
  readonly #tombstoneKey = Buffer.alloc(exportedKeyBytes + 1, tombstoneMark);
  /** Key from which the next call resumes, or undefined before the first call. */
  #cursor: Buffer | undefined;

  /** The caller remains responsible for closing the snapshot. */
  constructor(snapshot: BackendSnapshot) {
    this.#snapshot = snapshot;
  }

  /**
   * Visits the next rows, about `limitBytes` in total. Returns false once the history is exhausted.
   */
  next(limitBytes: number, visit: RowVisitor): boolean {
    let bytes = 0;
    walkChunks(this.#snapshot, this.#cursor, Number.MAX_SAFE_INTEGER - 1, (chunk, name) => {
      const source = chunk.source as Buffer;
      while (chunk.next()) {
        const key = chunk.isTombstone ? this.#tombstoneKey : this.#key;
        writeUint64(key, 0, chunk.main);
        key[8] = underscore;
        writeUint64(key, 9, chunk.sub);
        visit(key, source, chunk.keyValueStart, chunk.keyValueEnd);
        bytes += chunk.keyValueEnd - chunk.keyValueStart + key.length;
      }
      if (bytes < limitBytes) return undefined;
      this.#cursor = Buffer.concat([name, Buffer.alloc(1)]);
      return false;
    });
    return bytes >= limitBytes;
  }
}
