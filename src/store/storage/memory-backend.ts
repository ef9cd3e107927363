// An in-memory Backend, for tests and for members without a data directory. Nothing is durable. A
// batch becomes visible one turn of the event loop after its commit, so commits are asynchronous
// just as they are on disk.

import { SerialQueue } from "../../base/async/serial-queue.ts";
import { latin1, latin1Bytes } from "../../base/bytes.ts";
import { SortedKeys } from "../../base/collections/sorted-keys.ts";
import type {
  Backend,
  BackendSnapshot,
  ScanRange,
  ScanVisitor,
  TableName,
  WriteBatch,
} from "./backend.ts";

/**
 * Number of keys that a scan copies at a time, so that a scan that stops early does not pay for the
 * whole table.
 */
const pageKeys = 64;

class MemoryTable {
  readonly values = new Map<string, Buffer>();
  readonly keys = new SortedKeys();

  copy(): MemoryTable {
    const copy = new MemoryTable();
    for (const [key, value] of this.values) copy.put(key, value);
    return copy;
  }

  put(key: string, value: Buffer): void {
    if (!this.values.has(key)) this.keys.add(key);
    this.values.set(key, value);
  }

  delete(key: string): void {
    if (this.values.delete(key)) this.keys.delete(key);
  }

  scan(range: ScanRange, visit: (key: string) => boolean | undefined): void {
    let start = range.start ? latin1(range.start) : "";
    let end = range.end && latin1(range.end);
    for (let left = range.limit ?? Number.POSITIVE_INFINITY; left > 0; left -= pageKeys) {
      const limit = Math.min(left, pageKeys);
      const keys = range.reverse
        ? this.keys.sliceDescending(start, end, limit)
        : this.keys.slice(start, end, limit);
      for (const key of keys) if (visit(key) === false) return;
      if (keys.length < limit) return;
      if (range.reverse) end = keys.at(-1);
      else start = `${keys.at(-1)}\0`;
    }
  }
}

class MemoryReader {
  protected readonly tables = new Map<TableName, MemoryTable>();

  get(table: TableName, key: Uint8Array): Buffer | undefined {
    const value = this.tables.get(table)?.values.get(latin1(key));
    return value && Buffer.from(value);
  }

  scan(table: TableName, range: ScanRange, visit: ScanVisitor): void {
    const rows = this.tables.get(table);
    rows?.scan(range, (key) => visit(latin1Bytes(key), rows.values.get(key) as Buffer));
  }
}

class MemorySnapshot extends MemoryReader implements BackendSnapshot {
  constructor(tables: ReadonlyMap<TableName, MemoryTable>) {
    super();
    for (const [name, table] of tables) this.tables.set(name, table.copy());
  }

  close(): void {
    this.tables.clear();
  }
}

export class MemoryBackend extends MemoryReader implements Backend {
  #bytes = 0;
  readonly #commits = new SerialQueue();

  view(table: TableName, key: Uint8Array): Buffer | undefined {
    return this.tables.get(table)?.values.get(latin1(key));
  }

  scanKeys(table: TableName, range: ScanRange, visit: (key: Buffer) => boolean | undefined): void {
    this.tables.get(table)?.scan(range, (key) => visit(latin1Bytes(key)));
  }

  commit(batch: WriteBatch, onVisible?: () => void): Promise<void> {
    return this.#commits.run(async () => {
      await new Promise<void>((resolve) => setImmediate(resolve));
      this.#apply(batch);
      onVisible?.();
    });
  }

  snapshot(): BackendSnapshot {
    return new MemorySnapshot(this.tables);
  }

  size(): { readonly totalBytes: number; readonly inUseBytes: number } {
    return { totalBytes: this.#bytes, inUseBytes: this.#bytes };
  }

  /** Does nothing, because deleted rows take no space in memory. */
  async defragment(): Promise<void> {}

  async close(): Promise<void> {
    await this.#commits.whenIdle();
  }

  #apply(batch: WriteBatch): void {
    for (const { table: name, key: bytes, value } of batch.operations) {
      let table = this.tables.get(name);
      if (!table) {
        table = new MemoryTable();
        this.tables.set(name, table);
      }
      const key = latin1(bytes);
      const old = table.values.get(key);
      if (old) this.#bytes -= key.length + old.length;
      if (value) {
        table.put(key, Buffer.from(value));
        this.#bytes += key.length + value.length;
      } else {
        table.delete(key);
      }
    }
  }
}
