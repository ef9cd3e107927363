// Divides the size of a member's database into the parts that etcd's API can distinguish. The
// remainder that the measured live data does not explain holds the history, the storage overhead and
// the keys outside the prefix. Those keys are never read, because they can be secrets.

import type { Client } from "../../client/client.ts";
import { hasReason, isCompacted } from "../../client/errors.ts";
import type { KeyWalk } from "./key-walk.ts";
import type { Usage } from "./measure-level.ts";

export interface DatabaseSpace {
  readonly sizeBytes: number;
  /** Undefined if the member has no quota or does not report it. */
  readonly quotaBytes: number | undefined;
  /** 0 if the walk has covered the whole store, and otherwise undefined. */
  readonly otherLiveBytes: number | undefined;
  readonly remainderBytes: number;
  /** Space that a defragmentation returns to the file system. */
  readonly reclaimableBytes: number;
  /** Whether earlier revisions are retained, or undefined if the user may not find out. */
  readonly hasHistory: boolean | undefined;
  /** The alarms and other errors in the member's status. */
  readonly errors: readonly string[];
}

/** A database without history exceeds its live data by about this much. */
const overheadBytes = { fixed: 256 * 1024, perKey: 100 };

/**
 * `live` is the total of the finished `walk`. Returns undefined if the user may not read the
 * member's status.
 */
export async function readDatabaseSpace(
  client: Client,
  walk: KeyWalk,
  live: Usage,
): Promise<DatabaseSpace | undefined> {
  const status = await client.maintenance.status().catch(ignoreDenial);
  if (!status) return undefined;
  const { dbSizeBytes, dbSizeInUseBytes, dbQuotaBytes, errors } = status;
  const [isWhole, hasHistory] = walk.isRestricted
    ? []
    : await Promise.all([coversAllKeys(client, walk), retainsHistory(client, walk)]);
  return {
    sizeBytes: dbSizeBytes,
    quotaBytes: dbQuotaBytes > 0 ? dbQuotaBytes : undefined,
    otherLiveBytes: isWhole ? 0 : undefined,
    // The member reports its size at another moment, and Portal compresses the prefixes of keys.
    remainderBytes: Math.max(0, dbSizeInUseBytes - live.bytes),
    reclaimableBytes: Math.max(0, dbSizeBytes - dbSizeInUseBytes),
    hasHistory,
    errors,
  };
}

/** Returns true if the store has history, and either is full or may have more of it than `live`. */
export function mayBeFilledByHistory(space: DatabaseSpace, live: Usage): boolean {
  if (space.hasHistory === false) return false;
  const overhead = overheadBytes.fixed + overheadBytes.perKey * live.keys;
  return hasNoSpaceAlarm(space) || space.remainderBytes - overhead > live.bytes;
}

export function hasNoSpaceAlarm({ errors }: DatabaseSpace): boolean {
  return errors.some((error) => error.includes("NOSPACE"));
}

/** A gRPC proxy's member list has no cluster ID. Resolves to undefined if the list is denied. */
export async function isProxy(client: Client): Promise<boolean | undefined> {
  const list = await client.cluster.memberList({ serializable: true }).catch(ignoreDenial);
  return list && list.header.clusterId === 0n;
}

/** A proxy may hide all keys outside its namespace. */
async function coversAllKeys(client: Client, walk: KeyWalk): Promise<boolean> {
  return walk.prefix.length === 0 && (await isProxy(client)) === false;
}

async function retainsHistory(client: Client, { prefix, revision }: KeyWalk): Promise<boolean> {
  if (revision <= 1) return false;
  try {
    await client.kv.count(prefix.length > 0 ? prefix : "\0", { revision: revision - 1 });
    return true;
  } catch (error) {
    if (!isCompacted(error)) throw error;
    return false;
  }
}

function ignoreDenial(error: unknown): undefined {
  if (!hasReason(error, "permissionDenied")) throw error;
}
