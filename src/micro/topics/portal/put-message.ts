// Stores a message, also across a failover. Readers ignore a second write to a message's key, but a
// late copy must not bring back a message that has been removed since.
//
// The put therefore requires that a marker is missing. If the put was sent twice, the marker is
// created before the message is acknowledged. Both have the same lease, so a copy that arrives after
// the marker has expired fails too.

import { compare, hasReason, type KeyspaceClient, op } from "../../../client/index.ts";

export interface MessageWrite {
  readonly key: string;
  readonly marker: string;
  readonly value: Uint8Array;
  readonly lease: bigint;
}

export async function putMessage(
  client: KeyspaceClient,
  { key, marker, value, lease }: MessageWrite,
): Promise<void> {
  let isResent = false;
  const onResend = () => {
    isResent = true;
  };
  try {
    const txn = client.txn().when(compare.missing(marker));
    await txn.do(op.put(key, value, { lease })).commit({ repeatable: true, onResend });
  } catch (error) {
    if (!hasReason(error, "permissionDenied")) throw error;
    // The publisher may have access only to the messages. Its put is then sent only once.
    await client.put(key, value, { lease });
    return;
  }
  if (isResent) await client.put(marker, "", { lease, repeatable: true });
}
