// Rebuilds the `counts` and `leaseKeys` tables if they are damaged. A member cannot start without
// them, but they hold nothing that the `current` table does not.

import { LeaseKeyRows } from "../../../lease/lease-key-rows.ts";
import { Reader } from "../../../mvcc/state/reader.ts";
import { CountsBuilder } from "../../../mvcc/tables/key-counts.ts";
import { type Backend, WriteBatch } from "../../../storage/backend.ts";
import { DatabaseDamagedError } from "../../../storage/errors.ts";
import type { MemberDependencies } from "../../replica/member-options.ts";

const derivedTables = ["counts", "leaseKeys"] as const;

/** Must run before the backend's first commit. Rejects with the damage if it cannot be repaired. */
export async function rebuildDerivedTables(
  backend: Backend,
  { logger, repairStatus }: MemberDependencies,
): Promise<void> {
  try {
    for (const table of derivedTables) backend.scanRows?.(table, {}, () => true);
  } catch (error) {
    if (!(error instanceof DatabaseDamagedError) || !backend.replaceTables) throw error;
    await backend
      .replaceTables(derivedTables, derivedRows(backend))
      .catch(() => Promise.reject(error));
    repairStatus?.onRepairedAtOnce("database");
    const text = "rebuilt a damaged table from the keys; check the disk";
    logger?.named("repair/derived-tables").warn(text, { finding: error.finding });
  }
}

function derivedRows(backend: Backend): WriteBatch {
  const [batch, counts, leaseKeys] = [new WriteBatch(), new CountsBuilder(), new LeaseKeyRows()];
  const reader = new Reader(backend, Number.POSITIVE_INFINITY, 0);
  reader.walk("", undefined, (key, found) => {
    const { lease } = reader.metaOf(found);
    const row = lease === 0n ? undefined : leaseKeys.add(lease, key);
    if (row) batch.put("leaseKeys", row.name, row.value);
    counts.add(key);
    return true;
  });
  for (const { key, value } of counts.finish()) batch.put("counts", key, value as Uint8Array);
  return batch;
}
