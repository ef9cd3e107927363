// Finds the sites among some workers, and the agents that may have received their requests. Every
// agent serves every site, whether or not it runs an instance.

import type { ClusterState } from "../../planner/state/cluster-state.ts";
import { requestLogFeature } from "../../shared/model/agent-requests.ts";

export interface SiteAgent {
  readonly agent: string;
  /** The reason why the agent cannot respond now, if one is known. */
  readonly problem?: string | undefined;
}

/** Lists the registered agents, and then the lost ones that still have instances. */
export function siteAgents({ agents, accesses }: ClusterState): SiteAgent[] {
  return Array.from(new Set([...agents.keys(), ...accesses.keys()]), (agent) => {
    const features = agents.get(agent)?.features;
    if (features?.includes(requestLogFeature)) return { agent };
    return { agent, problem: features ? "needs an upgrade" : "is offline" };
  });
}

export function sitesAmong(cluster: ClusterState, workers: readonly string[]): string[] {
  return workers.filter((name) => cluster.workers.get(name)?.written?.value.spec.site);
}
