// Commits changes to a store in one transaction, and splits it if the server's limits are lower
// than the defaults. Committing is idempotent.

import { orderedWrite } from "../../client/call-options.ts";
import type { Client } from "../../client/client.ts";
import { hasReason } from "../../client/errors.ts";
import { op } from "../../client/kv/operation.ts";
import type { Change } from "./change-batch.ts";
import { onSide, SideError } from "./retry-transient.ts";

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
