// Commits changes to a store in one transaction, and splits it if the server's limits are lower
// than the defaults. The caller may repeat a commit that failed with a transient error.
//
// A paused member can execute a failed transaction after later ones, which would undo them for good.
// The destination must get no keys of our own, so one of its existing keys serves as the witness,
// usually the one that was put last. Each transaction requires the witness's mod revision. After an
// attempt with an unknown outcome, the witness is rewritten with its own value and lease, which
// defeats that attempt.
//
// There is no witness if the destination is empty or unreadable, or if a value leaves no room for the
// condition. An unknown outcome is then a permanent failure.

import { latin1 } from "../../base/bytes.ts";
import type { BatchLimits } from "../../base/collections/batches.ts";
import { Status } from "../../base/status.ts";
import type { Client } from "../../client/client.ts";
import { hasReason, isFinalFailure, PortalError } from "../../client/errors.ts";
import { compare } from "../../client/kv/compare.ts";
import { op } from "../../client/kv/operation.ts";
import type { WatchEvent } from "../../client/watch/watch-event.ts";
import { onSide } from "./retry-transient.ts";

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

/** Maps a source lease to the destination's lease, or to undefined for none. */
type LeaseFor = (lease: bigint) => bigint | undefined;

interface Witness {
  readonly key: Uint8Array;
  readonly modRevision: number;
}

export class ChangeWriter {
  readonly #destination: Client;
  readonly #prefix: Uint8Array;
  #witness: Witness | undefined;
  /** The witness of an attempt that a member may still execute. */
  #inDoubt: Witness | undefined;
  #canRead = true;

  /** All changes must be under `prefix`. */
  constructor(destination: Client, prefix: Uint8Array = new Uint8Array()) {
    this.#destination = destination;
    this.#prefix = prefix;
  }

  /** Commits the changes, or rejects with a SideError. Calls must not overlap. */
  commit(changes: readonly Change[], leaseFor: LeaseFor = () => undefined): Promise<void> {
    return onSide("destination", () => this.#commit(changes, leaseFor));
  }

  async #commit(changes: readonly Change[], leaseFor: LeaseFor): Promise<void> {
    try {
      for (;;) {
        await this.#defeatLateCopy();
        this.#witness ??= await this.#findWitness();
        if (!this.#witness) return await this.#sendOnce(changes, leaseFor);
        if (await this.#send(this.#witness, changes, leaseFor)) return await this.#defeatLateCopy();
      }
    } catch (error) {
      if (!isOverLimit(error)) throw error;
      if (changes.length === 1) return this.#sendOnce(changes, leaseFor);
      const half = Math.ceil(changes.length / 2);
      await this.#commit(changes.slice(0, half), leaseFor);
      await this.#commit(changes.slice(half), leaseFor);
    }
  }

  /** Resolves to false, and forgets the witness, if it has changed. */
  async #send(witness: Witness, changes: readonly Change[], leaseFor: LeaseFor): Promise<boolean> {
    const onResend = () => {
      this.#inDoubt = witness;
    };
    const { succeeded, revision } = await this.#whenUnchanged(witness)
      .do(...changes.map((change) => step(change, leaseFor)))
      .commit({ repeatable: true, onResend })
      .catch((error: unknown) => {
        if (!isFinalFailure(error)) this.#inDoubt = witness;
        throw error;
      });
    if (succeeded) this.#chooseWitness(changes, revision);
    else this.#witness = undefined;
    return succeeded;
  }

  async #sendOnce(changes: readonly Change[], leaseFor: LeaseFor): Promise<void> {
    const [only] = changes;
    try {
      // Send a single change without a transaction, whose overhead could push a maximum-size value
      // over the request limit.
      const { revision } = await (changes.length === 1 && only
        ? commitOne(this.#destination, only, leaseFor)
        : this.#destination
            .txn()
            .do(...changes.map((change) => step(change, leaseFor)))
            .commit());
      this.#chooseWitness(changes, revision);
    } catch (error) {
      if (!(error instanceof PortalError) || isFinalFailure(error)) throw error;
      const text = `Cannot repeat a write that a member may still execute: ${error.message}. Run the command again once every member is healthy or stopped`;
      throw new PortalError(Status.ABORTED, text, { cause: error });
    }
  }

  #chooseWitness(committed: readonly Change[], modRevision: number): void {
    const put = committed.findLast(({ kind }) => kind === "put");
    if (put && this.#canRead) this.#witness = { key: put.key, modRevision };
  }

  async #findWitness(): Promise<Witness | undefined> {
    if (!this.#canRead) return undefined;
    try {
      const options = { limit: 1, keysOnly: true };
      return (await this.#destination.getAll({ prefix: this.#prefix }, options)).kvs[0];
    } catch (error) {
      if (!hasReason(error, "permissionDenied")) throw error;
      this.#canRead = false;
      return undefined;
    }
  }

  async #defeatLateCopy(): Promise<void> {
    if (!this.#inDoubt) return;
    const rewrite = op.put(this.#inDoubt.key, "", { ignoreValue: true, ignoreLease: true });
    await this.#whenUnchanged(this.#inDoubt).do(rewrite).commit({ repeatable: true });
    this.#inDoubt = undefined;
  }

  #whenUnchanged({ key, modRevision }: Witness) {
    return this.#destination.txn().when(compare.modRevision(key, "=", modRevision));
  }
}

function commitOne(
  destination: Client,
  change: Change,
  leaseFor: LeaseFor,
): Promise<{ readonly revision: number }> {
  if (change.kind === "delete") return destination.delete(change.key);
  const lease = leaseFor(change.lease);
  return destination.put(change.key, change.value, lease === undefined ? {} : { lease });
}

function step(change: Change, leaseFor: LeaseFor) {
  if (change.kind === "delete") return op.delete(change.key);
  const lease = leaseFor(change.lease);
  return op.put(change.key, change.value, lease === undefined ? {} : { lease });
}

/** Reports whether the request exceeded the server's --max-txn-ops or --max-request-bytes. */
function isOverLimit(error: unknown): boolean {
  return hasReason(error, "tooManyOperations") || hasReason(error, "requestTooLarge");
}

/** Converts an event into a change. Pass `key` if the key differs at the destination. */
export function changeOf(event: WatchEvent, key: Uint8Array = event.kv.key): Change {
  if (event.type === "delete") return { kind: "delete", key };
  return { kind: "put", key, value: event.kv.value, lease: event.kv.lease };
}
