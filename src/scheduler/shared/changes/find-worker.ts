// Reads a worker's record, and creates the errors for one that is missing, invalid or has changed.

import { ControlError } from "../model/control-error.ts";
import { keys } from "../model/keys.ts";
import { type WorkerRecord, workerRecordSchema } from "../model/records.ts";
import { recordOf } from "../store/record.ts";
import type { Entry, Store } from "../store/store.ts";

export interface FoundWorker {
  readonly record: WorkerRecord;
  /** Mod revision of the worker's record. */
  readonly revision: number;
}

/** Returns the worker's current record, or undefined if the worker does not exist. */
export async function findWorker(store: Store, name: string): Promise<FoundWorker | undefined> {
  return workerIn((await store.read([keys.worker(name)])).entries, name);
}

/** Like `findWorker`, for entries that have been read already. */
export function workerIn(entries: readonly Entry[], name: string): FoundWorker | undefined {
  const key = keys.worker(name);
  const entry = entries.find((one) => one.key === key);
  if (!entry) return undefined;
  const record = recordOf(workerRecordSchema, entry);
  if (record) return { record, revision: entry.modRevision };
  throw new ControlError("internal", `The value of ${key} is not a valid worker record`, {
    hint: `if a newer Portal wrote it, upgrade this program; otherwise inspect it with \`portal get ${key}\`, and delete it with \`portal del ${key}\``,
  });
}

/** Like `findWorker`, but the worker must exist, and have `expectedRevision` if that is given. */
export async function expectWorker(
  store: Store,
  name: string,
  expectedRevision: number | undefined,
) {
  const found = await findWorker(store, name);
  if (!found) throw noSuchWorker(name);
  if (expectedRevision === undefined || found.revision === expectedRevision) return found;
  const { changedBy } = found.record;
  const message = `"${name}" was changed by ${changedBy} in the meantime: it is at revision ${found.revision}, not ${expectedRevision}`;
  throw new ControlError("conflict", message, {
    hint: "review the current worker, then try again",
  });
}

export function noSuchWorker(name: string): ControlError {
  return new ControlError("not-found", `There is no worker "${name}"`, {
    hint: "`portal worker list` shows all workers",
  });
}

/** Throws the error for a worker that has no view: it does not exist, or its record is invalid. */
export async function rejectMissing(store: Store, name: string): Promise<never> {
  await findWorker(store, name);
  throw noSuchWorker(name);
}
