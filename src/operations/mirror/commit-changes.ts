// Commits changes to a store in one transaction, and splits it if the server's limits are lower
// than the defaults. Committing is idempotent.

import { latin1 } from "../../base/bytes.ts";
import type { BatchLimits } from "../../base/collections/batches.ts";
import { orderedWrite } from "../../client/call-options.ts";
import type { Client } from "../../client/client.ts";
import { hasReason } from "../../client/errors.ts";
import { op } from "../../client/kv/operation.ts";
import type { WatchEvent } from "../../client/watch/watch-event.ts";
import { onSide, SideError } from "./retry-transient.ts";

export type Change =
  | {
      readonly kind: "put";
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly lease: bigint;
    }
  | { readonly kind: "delete"; readonly key: Uint8Array };

/** Approximate overhead of an operation, in addition to its key and value. */
const operationBytes = 32;

/** What etcd and Portal accept by default. A transaction also cannot change a key twice. */
export const changeLimits: BatchLimits<Change> = {
  maxItems: 128,
  maxBytes: 1024 * 1024,
  sizeOf: (change) =>
    change.key.length + (change.kind === "put" ? change.value.length : 0) + operationBytes,
  keyOf: ({ key }) => latin1(key),
};

/**
 * Commits the changes. `leaseFor` maps a source lease to the destination's lease, or to undefined
 * for none. Rejects with a SideError.
 */
export async function commitChanges(
  destination: Client,
  changes: readonly Change[],
  leaseFor: (lease: bigint) => bigint | undefined = () => undefined,
): Promise<void> {
  const [only] = changes;
  try {
    await onSide("destination", () =>
      // Send a single change without a transaction, whose overhead could push a maximum-size value
      // over the request limit.
      changes.length === 1 && only
        ? commitOne(destination, only, leaseFor)
        : destination
            .txn()
            .do(...changes.map((change) => step(change, leaseFor)))
            .commit(orderedWrite),
    );
  } catch (error) {
    if (changes.length === 1 || !isOverLimit(error)) throw error;
    const half = Math.ceil(changes.length / 2);
    await commitChanges(destination, changes.slice(0, half), leaseFor);
    await commitChanges(destination, changes.slice(half), leaseFor);
  }
}

function commitOne(
  destination: Client,
  change: Change,
  leaseFor: (lease: bigint) => bigint | undefined,
): Promise<unknown> {
  if (change.kind === "delete") return destination.delete(change.key, orderedWrite);
  const lease = leaseFor(change.lease);
  const options = { ...orderedWrite, ...(lease !== undefined && { lease }) };
  return destination.put(change.key, change.value, options);
}

function step(change: Change, leaseFor: (lease: bigint) => bigint | undefined) {
  if (change.kind === "delete") return op.delete(change.key);
  const lease = leaseFor(change.lease);
  return op.put(change.key, change.value, lease === undefined ? {} : { lease });
}

/** Reports whether the request exceeded the server's --max-txn-ops or --max-request-bytes. */
function isOverLimit(error: unknown): boolean {
  if (!(error instanceof SideError)) return false;
  return hasReason(error.cause, "tooManyOperations") || hasReason(error.cause, "requestTooLarge");
}

/** Converts an event into a change. Pass `key` if the key differs at the destination. */
export function changeOf(event: WatchEvent, key: Uint8Array = event.kv.key): Change {
  if (event.type === "delete") return { kind: "delete", key };
  return { kind: "put", key, value: event.kv.value, lease: event.kv.lease };
}
