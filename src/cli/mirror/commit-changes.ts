// Sends changes to a store in one transaction, or in smaller ones when its limits are below what is usual. Doing it
// again does no harm.

import type { Client } from "../../client/client.ts";
import { hasReason } from "../../client/errors.ts";
import { op } from "../../client/kv/operation.ts";
import type { Change } from "./change-batch.ts";
import { at, SideError } from "./persist.ts";

/** `leaseFor` says which lease a key hangs on there; undefined: none. Rejects with a SideError. */
export async function commitChanges(
  destination: Client,
  changes: readonly Change[],
  leaseFor: (lease: bigint) => bigint | undefined = () => undefined,
): Promise<void> {
  const [only] = changes;
  try {
    await at("destination", () =>
      // Alone, and not in a transaction: a value may be just as large as a request can be.
      changes.length === 1 && only
        ? commitOne(destination, only, leaseFor)
        : destination
            .txn()
            .do(...changes.map((change) => step(change, leaseFor)))
            .commit({ repeatable: true }),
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
  if (change.kind === "delete") return destination.delete(change.key, { repeatable: true });
  const lease = leaseFor(change.lease);
  const options = { repeatable: true, ...(lease !== undefined && { lease }) };
  return destination.put(change.key, change.value, options);
}

function step(change: Change, leaseFor: (lease: bigint) => bigint | undefined) {
  if (change.kind === "delete") return op.delete(change.key);
  const lease = leaseFor(change.lease);
  return op.put(change.key, change.value, lease === undefined ? {} : { lease });
}

/** --max-txn-ops and --max-request-bytes can be lower than is usual. */
function isOverLimit(error: unknown): boolean {
  if (!(error instanceof SideError)) return false;
  return hasReason(error.cause, "tooManyOperations") || hasReason(error.cause, "requestTooLarge");
}
