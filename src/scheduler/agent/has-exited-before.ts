// An agent that returns under the same name with an empty data directory inherits its orders, but
// has no record of its own that a program has already run. It asks the planner's records instead.

import { keys } from "../model/keys.ts";
import { type OrderRecord, setbackRecordSchema } from "../model/records.ts";
import { restartPolicy } from "../model/worker-spec.ts";
import { recordOf } from "../store/record.ts";
import type { Store } from "../store/store.ts";

/** Whether the planner has recorded a final exit of the order that was created at `createRevision`. */
export async function hasExitedBefore(
  { worker, slot, generation, spec }: OrderRecord,
  createRevision: number,
  store: Pick<Store, "readKeys">,
): Promise<boolean> {
  if (spec.kind === "job" || restartPolicy(spec) === "always") return false;
  const [entry] = (await store.readKeys([keys.setback(worker, slot)])).entries;
  if (!entry || entry.modRevision < createRevision) return false;
  const setback = recordOf(setbackRecordSchema, entry);
  return setback?.final !== undefined && setback.generation === generation;
}
