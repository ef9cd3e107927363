// Divides the size of a member's database into the parts that etcd's API can distinguish. The API
// does not report the size of history. It is in the remainder that live data does not explain,
// together with the storage overhead and any keys that were not measured.

import type { Client } from "../../client/client.ts";
import { hasReason, isCompacted } from "../../client/errors.ts";
import { isOpenEnded, prefixEnd } from "../../client/kv/key-range.ts";
import type { KeyWalk } from "./key-walk.ts";
import type { Usage } from "./measure-level.ts";
import { scanKeys } from "./scan-keys.ts";

export interface DatabaseSpace {
  readonly sizeBytes: number;
  /** Undefined if the member has no quota or does not report it. */
  readonly quotaBytes: number | undefined;
  /** Live data outside the prefix, or undefined if it was not measured. */
  readonly otherLiveBytes: number | undefined;
  readonly remainderBytes: number;
  /** Space that a defragmentation returns to the file system. */
  readonly reclaimableBytes: number;
  /** Whether earlier revisions are retained, or undefined if the user may not find out. */
  readonly hasHistory: boolean | undefined;
  /** The alarms and other errors in the member's status. */
  readonly errors: readonly string[];
}

/**
 * Up to this many keys outside the prefix are measured too. Kubernetes, for example, keeps one key
 * outside "/registry/".
 */
const maxOtherKeys = 100;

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
  const [otherLiveBytes, hasHistory] = walk.isRestricted
    ? []
    : await Promise.all([
        measureOutside(client, walk.prefix).catch(ignoreDenial),
        retainsHistory(client, walk),
      ]);
  return {
    sizeBytes: dbSizeBytes,
    quotaBytes: dbQuotaBytes > 0 ? dbQuotaBytes : undefined,
    otherLiveBytes,
    // The member reports its size at another moment, and Portal compresses the prefixes of keys.
    remainderBytes: Math.max(0, dbSizeInUseBytes - live.bytes - (otherLiveBytes ?? 0)),
    reclaimableBytes: Math.max(0, dbSizeBytes - dbSizeInUseBytes),
    hasHistory,
    errors,
  };
}

async function measureOutside(client: Client, prefix: Uint8Array): Promise<number | undefined> {
  // A gRPC proxy, whose member list has no cluster ID, may hide all keys outside its namespace.
  const { header } = await client.cluster.memberList({ serializable: true });
  if (header.clusterId === 0n) return undefined;
  if (prefix.length === 0) return 0;
  const [zero, end] = [Uint8Array.of(0), prefixEnd(prefix)];
  const spans = [
    ...(isOpenEnded(prefix) ? [] : [{ from: zero, to: prefix }]),
    ...(isOpenEnded(end) ? [] : [{ from: end, to: zero }]),
  ];
  let [keys, bytes] = [0, 0];
  for (const span of spans) keys += (await client.kv.count(span)).count;
  if (keys > maxOtherKeys) return undefined;
  for (const span of spans) {
    for await (const kvs of scanKeys(client, span, {})) {
      for (const { key, value } of kvs) bytes += key.length + value.length;
    }
  }
  return bytes;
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
