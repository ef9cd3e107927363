// /debug/vars: what etcd publishes there, for scripts that read it. Of a command line only the names of the flags are
// shown when their values may be secret.

import { getHeapSpaceStatistics, getHeapStatistics } from "node:v8";
import type { ProcessStats } from "../../../io/runtime/process-stats.ts";
import { getOnly, type Page, reply } from "./endpoint.ts";

export const debugVarsPath = "/debug/vars";

export interface DebugVarsDependencies {
  readonly commandLine: readonly string[];
  readonly facts: () => ProcessStats;
  /** In the form of etcd's raft.status. */
  readonly raft: () => {
    readonly id: bigint;
    readonly term: number;
    readonly leader: bigint;
    readonly committed: number;
    readonly applied: number;
  };
}

export function debugVarsPage({ commandLine, facts, raft }: DebugVarsDependencies): Page {
  return getOnly(() => {
    const { id, term, leader, committed, applied } = raft();
    const memory = getHeapStatistics();
    const values = {
      cmdline: commandLine.map(withoutSecret),
      file_descriptor_limit: facts().maxDescriptors ?? 0,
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
        Sys: facts().residentBytes,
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

/** `--auth-token=jwt,priv-key=...` and the like name files, not secrets; addresses may carry a password. */
function withoutSecret(argument: string): string {
  return argument.replaceAll(/\/\/[^/@\s]*@/g, "//***@");
}
