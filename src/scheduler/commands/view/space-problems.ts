// Names the full disks that affect workers. A full store cannot record its own condition, so the
// reader asks the member directly.

import type { ClusterState } from "../../planner/state/cluster-state.ts";
import type { Store } from "../../shared/store/store.ts";
import type { WorkerView } from "../api/api.ts";

/** Programs free and take a little space all the time, so a full disk rarely has none at all. */
const minFreeBytes = 8 * 1024 * 1024;
const consequence = "so deploys fail and these states may be out of date";
const shortages = {
  disk: `The store's disk is full, ${consequence}: free space on the member's machine.`,
  quota: `The store has exceeded its quota, ${consequence}: run \`portal du\` on the server for the remedy.`,
};

export async function readSpaceProblems(
  store: Store,
  { agents }: ClusterState,
  workers: readonly WorkerView[],
): Promise<string[]> {
  const shortage = await store.readShortage?.();
  const full = [
    ...new Set(workers.flatMap(({ instances }) => instances.flatMap((it) => it.agent ?? []))),
  ]
    .filter((name) => (agents.get(name)?.record?.diskFreeBytes ?? minFreeBytes) < minFreeBytes)
    .map(
      (name) =>
        `The disk of agent ${name} is full, so programs cannot write files or logs: free space on it.`,
    );
  return shortage ? [...full, shortages[shortage]] : full;
}
