// Reads the whole cluster state at one revision.

import {
  type ClusterState,
  clusterStateOf,
  clusterStatePrefixes,
} from "../planner/cluster-state.ts";
import type { Store } from "../store/store.ts";

export async function readClusterState(store: Store): Promise<ClusterState> {
  return clusterStateOf((await store.read(clusterStatePrefixes)).entries);
}
