// The records of the servers that `portal setup` has joined into a cluster. A server without a
// private address has none.

import { z } from "zod";
import { serverKeys } from "../model/keys.ts";
import { recordsUnder } from "./record.ts";
import type { Entry, Store } from "./store.ts";

const serverRecordSchema = z.object({
  /** A reinstalled server has another id, even if it has the same name and address. */
  id: z.string(),
  /** The name of the server's agent. */
  name: z.string(),
  /** The IP address at which the other servers reach it. */
  address: z.string(),
  /** The "host" or "host:port" at which deploy tokens reach it. */
  publicAddress: z.string(),
  /** The record outlives the removal, so that a server that returns finds out about it. */
  isRemoved: z.boolean().optional(),
  /** The time at which `portal servers recover` removed the server, without a quorum. */
  lostAt: z.number().optional(),
});

export type ServerRecord = z.output<typeof serverRecordSchema>;

/** Returns the servers in the order in which they joined, including those that were removed. */
export async function readServers(store: Pick<Store, "read">): Promise<ServerRecord[]> {
  return serversIn((await store.read([serverKeys.records])).entries);
}

/** Like `readServers`, for entries that have been read already. */
export function serversIn(entries: readonly Entry[]): ServerRecord[] {
  const byAge = entries.toSorted((a, b) => a.createRevision - b.createRevision);
  return recordsUnder(byAge, serverKeys.records, serverRecordSchema);
}

/**
 * Returns true if a recovery had given up the server with this name by then, and no other has taken
 * the name. Such a server can still have run with the old cluster, whose id is the same.
 */
export function wasLostBy(servers: readonly ServerRecord[], name: string, timeMs: number): boolean {
  const lostAt = servers.findLast((server) => server.name === name)?.lostAt;
  return lostAt !== undefined && lostAt < timeMs;
}
