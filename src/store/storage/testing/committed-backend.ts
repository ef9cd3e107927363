// A base class for fake backends in tests and the simulator. Reads come from a MemoryBackend. The
// subclass decides when, and whether, each batch is applied to it. Batches are applied one at a
// time.

import type {
  Backend,
  BackendSnapshot,
  ScanRange,
  ScanVisitor,
  TableName,
  WriteBatch,
} from "../backend.ts";
import type { MemoryBackend } from "../memory-backend.ts";

export abstract class CommittedBackend implements Backend {
  protected readonly committed: MemoryBackend;
  #last: Promise<void> = Promise.resolve();

  constructor(committed: MemoryBackend) {
    this.committed = committed;
  }

  /**
   * Applies `batch`, possibly after a delay. It is called once all earlier batches have been
   * applied or have failed.
   */
  protected abstract applyBatch(
    batch: WriteBatch,
    onVisible: (() => void) | undefined,
  ): Promise<void>;

  get(table: TableName, key: Uint8Array): Buffer | undefined {
    return this.committed.get(table, key);
  }

  view(table: TableName, key: Uint8Array): Buffer | undefined {
    return this.committed.view(table, key);
  }

  scan(table: TableName, range: ScanRange, visit: ScanVisitor): void {
    this.committed.scan(table, range, visit);
  }

  scanKeys(table: TableName, range: ScanRange, visit: (key: Buffer) => boolean | undefined): void {
    this.committed.scanKeys(table, range, visit);
  }

  commit(batch: WriteBatch, onVisible?: () => void): Promise<void> {
    const done = this.#last.then(() => this.applyBatch(batch, onVisible));
    this.#last = done.catch(() => {});
    return done;
  }

  snapshot(): BackendSnapshot {
    return this.committed.snapshot();
  }

  size(): { readonly totalBytes: number; readonly inUseBytes: number } {
    return this.committed.size();
  }

  async defragment(): Promise<void> {}

  async close(): Promise<void> {
    await this.#last;
  }
}
