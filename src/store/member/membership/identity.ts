// Computes member and cluster ids as etcd does, so that the same flags give the same ids in both.

import { createHash } from "node:crypto";

/**
 * Returns a member id: the first 8 bytes (big-endian) of a SHA-1 hash. The hash covers the sorted
 * peer URLs, the cluster token and, for a member that is added later, the Unix time in seconds as
 * decimal text.
 */
export function memberIdOf(
  peerUrls: readonly string[],
  clusterToken: string,
  addedAtSeconds?: number,
): bigint {
  const hash = createHash("sha1")
    .update([...peerUrls].sort().join(""))
    .update(clusterToken);
  if (addedAtSeconds !== undefined) hash.update(String(addedAtSeconds));
  return hash.digest().readBigUInt64BE(0);
}

/**
 * Returns the cluster id: the first 8 bytes (big-endian) of the SHA-1 hash of the sorted initial
 * member ids.
 */
export function clusterIdOf(memberIds: readonly bigint[]): bigint {
  const bytes = Buffer.alloc(8 * memberIds.length);
  [...memberIds]
    .sort((a, b) => (a < b ? -1 : a > b ? 1 : 0))
    .forEach((id, i) => {
      bytes.writeBigUInt64BE(id, 8 * i);
    });
  return createHash("sha1").update(bytes).digest().readBigUInt64BE(0);
}
