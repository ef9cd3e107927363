// Turns the `maintenance` field of workers' records into routes. Orders cannot carry that field,
// because a new order restarts the instance, and a stopped app has none.
//
// Each site of the app gets the endpoint record of an instance that never becomes ready. It is not
// stored. It keeps the domains open while the app is stopped, and ranks below every real instance.

import { type EndpointRecord, placeholderRecord } from "../../shared/model/endpoint-records.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { processSpecs } from "../../shared/model/processes.ts";
import { workerRecordSchema } from "../../shared/model/records.ts";
import { recordOf, textOf } from "../../shared/store/record.ts";
import type { KeyChange } from "../../shared/store/store.ts";

/** Applies the change of a worker's record to `records`, and returns the keys that it affects. */
export function applyMaintenance(records: Map<string, EndpointRecord>, { type, entry }: KeyChange) {
  // The keys have no agent, and their slot is the name of the app's main worker.
  const app = entry.key.slice(prefixes.workers.length);
  const ownKeys = () => [...records.keys()].filter((key) => key.endsWith(`/${app}`));
  const before = ownKeys();
  for (const key of before) records.delete(key);
  // Validating every worker's record would be too slow for each agent of a large cluster.
  const isCandidate = type === "put" && textOf(entry).includes('"maintenance"');
  const { spec, maintenance } = (isCandidate && recordOf(workerRecordSchema, entry)) || {};
  if (!spec || maintenance === undefined) return before;
  for (const { name, site } of [spec, ...processSpecs(spec)]) {
    const record = { ...placeholderRecord, state: "unready" as const, site, maintenance };
    if (site) records.set(keys.endpoint("", name, app), record);
  }
  return [...before, ...ownKeys()];
}
