// Finds out what an earlier agent has run in a slot that this agent inherits.

import { keys } from "../../shared/model/keys.ts";
import {
  type OrderRecord,
  revisionRecordSchema,
  setbackRecordSchema,
} from "../../shared/model/records.ts";
import { restartPolicy } from "../../shared/model/worker-spec.ts";
import { parseKnownPart, recordOf } from "../../shared/store/record.ts";
import type { Store } from "../../shared/store/store.ts";
import type { AgentDirectory } from "../directory/agent-directory.ts";

/** Returns the version of a service's order that its process was started with, if that is another. */
export async function findPreviousOrder(
  order: OrderRecord,
  createRevision: number,
  { folder, store }: { readonly folder: AgentDirectory; readonly store: Pick<Store, "readKeys"> },
): Promise<OrderRecord | undefined> {
  const run = await folder.findRun(order, createRevision);
  if (!run || run.generation === order.generation || run.isReloading) return undefined;
  const [entry] = (await store.readKeys([keys.revision(order.worker, run.generation)])).entries;
  const spec = entry && parseKnownPart(revisionRecordSchema, entry)?.spec;
  return spec?.kind === "service" ? { ...order, spec, generation: run.generation } : undefined;
}

/**
 * Whether the planner has recorded a final exit of this order. An agent that returns with an empty
 * data directory inherits its orders, but has no record of its own that a program has already run.
 */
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
