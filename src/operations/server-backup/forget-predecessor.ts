// Removes from a restored store what was true only of the server that wrote the backup. The restored
// server would otherwise show those failures as its own, and send alerts about them.
//
// The history of the apps stays, such as their deploys, runs and events. So do the records of the
// cluster's other servers, which are still missing after the restore.

import { keys, prefixes } from "../../scheduler/shared/model/keys.ts";
import { jsonOf } from "../../scheduler/shared/store/record.ts";
import { putJson, type Store, unchangedEntry } from "../../scheduler/shared/store/store.ts";

/** Call it before the agent and Transfer start. It is safe to repeat until then. */
export async function forgetPredecessor(store: Store, agent: string, now: number): Promise<void> {
  // The predecessor has delivered the queued alerts, or they are out of date.
  const { entries } = await store.read([prefixes.alerts, prefixes.openAlerts, prefixes.outages]);
  for (const entry of entries) await store.commit([unchangedEntry(entry)], [{ delete: entry.key }]);
  const edits: Record<string, object> = {
    // The record is older than the backup that contains it. The next backup is expected from now on.
    [keys.backup(agent)]: {
      startedAt: now,
      succeededAt: undefined,
      error: undefined,
      isReported: undefined,
    },
    // This server's agent is about to register, so its expired lease needs no alert.
    [keys.access(agent)]: { isReported: true },
    [keys.webhook]: { lastError: undefined },
  };
  for (const entry of (await store.readKeys(Object.keys(edits))).entries) {
    const edited = putJson(entry.key, { ...jsonOf(entry), ...edits[entry.key] });
    await store.commit([unchangedEntry(entry)], [edited]);
  }
}
