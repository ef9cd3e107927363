// Helpers for long tasks that read a database which may be damaged, or may close meanwhile.

import { type BackendSnapshot, isDataLoss, type ReadableTables, scanRows } from "./backend.ts";

/** Returns a view of `snapshot` whose reads fail once `signal` has aborted. */
export function readable(snapshot: BackendSnapshot, signal: AbortSignal): ReadableTables {
  const open = () => {
    signal.throwIfAborted();
    return snapshot;
  };
  const get: ReadableTables["get"] = (table, key) => open().get(table, key);
  return {
    get,
    view: get,
    scan: (table, range, visit) => open().scan(table, range, visit),
    scanRows: (table, range, visit) => scanRows(open(), table, range, visit),
  };
}

/** Returns undefined if `read` runs into damage. */
export function tryToRead<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (isDataLoss(error)) return undefined;
    throw error;
  }
}
