// The /debug/vars endpoint, which publishes the same variables as etcd for scripts that read them.
// It needs no login, so the command line must not reveal a secret.

import { getHeapSpaceStatistics, getHeapStatistics } from "node:v8";
import { readProcessStats } from "../../../io/runtime/process-stats.ts";
import type { Replica } from "../../member/replica/replica.ts";
import { type Endpoint, getOnly, reply } from "./endpoint.ts";

export const debugVarsPath = "/debug/vars";

/** `commandLine` returns the arguments of the process, with the values of secret flags masked. */
export function debugVarsEndpoint(replica: Replica, commandLine: () => string[]): Endpoint {
  return getOnly(() => {
    const id = replica.memberId;
    const { leader, raftIndex, raftTerm, appliedIndex } = replica.status();
    const memory = getHeapStatistics();
    const values = {
      cmdline: commandLine().map(withoutSecret),
      file_descriptor_limit: readProcessStats().maxDescriptors ?? 0,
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
        Sys: readProcessStats().residentBytes,
      },
      "raft.status": {
        id: id.toString(16),
        term: raftTerm,
        commit: raftIndex,
        lead: leader.toString(16),
        raftState: leader === id ? "StateLeader" : "StateFollower",
        applied: appliedIndex,
      },
    };
    const lines = Object.entries(values).map(
      ([name, value]) => `"${name}": ${JSON.stringify(value)}`,
    );
    return reply(200, `{\n${lines.join(",\n")}\n}\n`, "application/json; charset=utf-8");
  });
}

/** Masks the credentials in a URL. */
function withoutSecret(argument: string): string {
  return argument.replaceAll(/\/\/[^/@\s]*@/g, "//***@");
}
