// Temporary databases. Salvage keeps whatever grows with the data in them instead of in memory.

import { join } from "node:path";
import { assert } from "../../base/assert.ts";
import { latin1, latin1Bytes } from "../../base/bytes.ts";
import type { Disk } from "../../io/disk/disk.ts";
import {
  type Backend,
  type TableName,
  type Tables,
  WriteBatch,
} from "../../store/storage/backend.ts";
import { LsmDatabaseFiles } from "../../store/storage/lsm/lsm-database-files.ts";
import { endless, everything, type Span } from "./spans.ts";

/** A latin1 key and its value. */
export type Row = readonly [key: string, value: Buffer];
/** A row to write, or to delete if it has no value. */
export type RowEdit = readonly [key: string, value: Uint8Array | undefined];

const batchBytes = 4 * 1024 * 1024;
const pageBytes = 64 * 1024;
const tuning = { indexCacheBytes: 4 * batchBytes, dataCacheBytes: batchBytes };

export class Workspace {
  readonly disk: Disk;
  readonly folder: string;
  readonly #folders = new Map<Backend, string>();
  #count = 0;

  constructor(disk: Disk, folder: string) {
    this.disk = disk;
    this.folder = folder;
  }

  async create(): Promise<Backend> {
    const folder = join(this.folder, `database-${++this.#count}`);
    await this.disk.makeFolder(folder);
    const files = new LsmDatabaseFiles(tuning, { disk: this.disk });
    const backend = await files.open(join(folder, "db"), { isDurable: false });
    this.#folders.set(backend, folder);
    return backend;
  }

  async remove(backend: Backend): Promise<void> {
    const folder = this.#folders.get(backend);
    assert(folder !== undefined, "salvage removes only its own databases, and each only once");
    await backend.close();
    await this.disk.remove(folder);
    this.#folders.delete(backend);
  }

  async clear(except?: Backend): Promise<void> {
    for (const backend of this.#folders.keys()) if (backend !== except) await this.remove(backend);
  }
}

export async function writeRows(
  backend: Backend,
  table: TableName,
  rows: Iterable<RowEdit>,
): Promise<void> {
  let batch = new WriteBatch();
  for (const [key, value] of rows) {
    if (value) batch.put(table, latin1Bytes(key), value);
    else batch.delete(table, latin1Bytes(key));
    if (batch.bytes < batchBytes) continue;
    await backend.commit(batch);
    batch = new WriteBatch();
  }
  if (batch.rows > 0) await backend.commit(batch);
}

/** Yields copies of a table's rows. The caller may read and write the database meanwhile. */
export function* rowsOf(
  tables: Tables,
  table: TableName,
  [start, end]: Span = everything,
): Generator<Row> {
  for (let bytes = pageBytes; bytes >= pageBytes && start < end; ) {
    const page: Row[] = [];
    const range = { start: latin1Bytes(start), ...(end !== endless && { end: latin1Bytes(end) }) };
    bytes = 0;
    tables.scan(table, range, (key, value) => {
      page.push([latin1(key), Buffer.from(value)]);
      bytes += key.length + value.length;
      return bytes < pageBytes;
    });
    yield* page;
    start = `${page.at(-1)?.[0]}\0`;
  }
}
