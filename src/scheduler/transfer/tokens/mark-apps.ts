// Marks the apps to which a deploy token supplies something. See model/token-marks.ts.

import { Machines } from "../../planner/plan/machines.ts";
import { type ClusterState, readClusterState } from "../../planner/state/cluster-state.ts";
import { resourceRequestOf } from "../../planner/state/order-facts.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { appOf } from "../../shared/model/names.ts";
import { markKeyOf } from "../../shared/model/token-marks.ts";
import { type Change, putJson, type Store } from "../../shared/store/store.ts";

/**
 * Returns the writes of the marks that the apps lack. A mark is permanent, so this throws a
 * ControlError if it would leave one of an app's workers without an agent.
 */
export async function markApps(
  { store, by }: { readonly store: Store; readonly by: string },
  apps: readonly string[],
): Promise<Change[]> {
  if (apps.length === 0) return [];
  const { entries } = await store.readKeys(apps.map(markKeyOf));
  const unmarked = apps.filter((app) => !entries.some(({ key }) => key === markKeyOf(app)));
  const stranded = unmarked.length > 0 && findStranded(await readClusterState(store), unmarked);
  if (stranded) {
    const text = `Cannot change ${appOf(stranded)} with a deploy token: the app would then run only isolated, and no agent with --isolate-apps is available for ${stranded}`;
    const hint = "start its agent with --isolate-apps, or make this change on the server";
    throw new ControlError("conflict", text, { hint });
  }
  return unmarked.map((app) => putJson(markKeyOf(app), { by }));
}

/** Names a worker that can run or has been running, but that no agent could isolate. */
function findStranded(cluster: ClusterState, apps: readonly string[]): string | undefined {
  // A drain is temporary, so it does not count.
  const machines = new Machines(cluster.agents, new Map(), cluster.data);
  for (const { name, written, deployment, results } of cluster.workers.values()) {
    if (!written || written.value.spec.isolated || !apps.includes(appOf(name))) continue;
    const { spec, stopped } = written.value;
    const request = { ...spec.placement, ...resourceRequestOf(name, spec), dataOf: spec.dataOf };
    const hasAgent = (features: string[]) =>
      [...machines.all].some((it) => machines.isEligible(it, { ...request, features }));
    // Such a worker's agent may only be restarting.
    const hasRun = deployment?.value.goodGeneration !== undefined || results.size > 0;
    if (!hasAgent(["isolation"]) && (hasAgent([]) || (hasRun && !stopped))) return name;
  }
  return undefined;
}
