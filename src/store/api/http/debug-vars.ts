// The /debug/vars endpoint, which publishes the same variables as etcd for scripts that read them.
// Credentials in URLs on the command line are masked.

import { getHeapSpaceStatistics, getHeapStatistics } from "node:v8";
import type { ProcessStats } from "../../../io/runtime/process-stats.ts";
import { type Endpoint, getOnly, reply } from "./endpoint.ts";

export const debugVarsPath = "/debug/vars";

export interface DebugVarsDependencies {
  readonly commandLine: readonly string[];
  readonly processStats: () => ProcessStats;
  /** Returns the values for the `raft.status` variable. */
  readonly raft: () => {
    readonly id: bigint;
    readonly term: number;
    readonly leader: bigint;
    readonly committed: number;
    readonly applied: number;
  };
}

export function debugVarsEndpoint({
  commandLine,
  processStats,
  raft,
}: DebugVarsDependencies): Endpoint {
  return getOnly(() => {
    const { id, term, leader, committed, applied } = raft();
    const memory = getHeapStatistics();
    const values = {
      cmdline: commandLine.map(withoutSecret),
      file_descriptor_limit: processStats().maxDescriptors ?? 0,
      memstats: {
        Alloc: memory.used_heap_size + memory.external_memory,
        HeapAlloc: memory.used_heap_size,
        HeapSys: memory.total_heap_size,
        HeapLimit: memory.heap_size_limit,
        Spaces: getHeapSpaceStatistics().map((space) => ({
          Name: space.space_name,
          Size: space.space_size,
          Used: space.space_used_size,
        })),
        Sys: processStats().residentBytes,
      },
      "raft.status": {
        id: id.toString(16),
        term,
        commit: committed,
        lead: leader.toString(16),
        raftState: leader === id ? "StateLeader" : "StateFollower",
        applied,
      },
    };
    const lines = Object.entries(values).map(
      ([name, value]) => `"${name}": ${JSON.stringify(value)}`,
    );
    return reply(200, `{\n${lines.join(",\n")}\n}\n`, "application/json; charset=utf-8");
  });
}

/**
 * Masks the credentials in a URL. Other flags, such as `--auth-token=jwt,priv-key=...`, name files
 * and hold no secrets.
 */
function withoutSecret(argument: string): string {
  return argument.replaceAll(/\/\/[^/@\s]*@/g, "//***@");
}
