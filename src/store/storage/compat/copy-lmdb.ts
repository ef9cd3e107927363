// Copies a format 1 (LMDB) database into a Backend. Its tables and rows are valid in format 2
// without conversion.

import type { Disk } from "../../../io/disk/disk.ts";
import { withFile } from "../../../io/disk/with-file.ts";
import { type Backend, tableNames, WriteBatch } from "../backend.ts";
import { DatabaseDamagedError } from "../errors.ts";
import { LmdbFile } from "./lmdb-file.ts";

const batchBytes = 8 * 1024 * 1024;
const batchRows = 32_768;

/** Copies every table of the LMDB file at `path`. Does not modify that file. */
export function copyLmdb(disk: Disk, path: string, backend: Backend): Promise<void> {
  return withFile(disk, path, "read", async (file) => {
    let batch = new WriteBatch();
    for (const [name, rows] of new LmdbFile(path, await file.size(), file).tables()) {
      const table = tableNames.find((one) => one === name);
      if (table === undefined)
        throw new DatabaseDamagedError(path, 0, "it contains an unknown table");
      for (const [key, value] of rows) {
        batch.put(table, key, value);
        if (batch.bytes < batchBytes && batch.rows < batchRows) continue;
        await backend.commit(batch);
        batch = new WriteBatch();
      }
    }
    await backend.commit(batch);
  });
}
