// Compares and writes the batches of an import with a client of the store. Transactions stay within
// the default limits of etcd and Portal, and shrink if the server's limits are lower.

import { latin1, latin1Bytes } from "../../base/bytes.ts";
import { batchesOf } from "../../base/collections/batches.ts";
import { Status, type StatusCode } from "../../base/status.ts";
import type { Client } from "../../client/client.ts";
import { hasReason, PortalError } from "../../client/errors.ts";
import { compare } from "../../client/kv/compare.ts";
import type { KeyValue } from "../../client/kv/key-value.ts";
import { op } from "../../client/kv/operation.ts";
import { displayText, excerpt } from "./byte-string.ts";
import {
  type CompareReply,
  type Comparison,
  type ImportTarget,
  type Outcome,
  type Pair,
  pairLimits,
  type Write,
  type WriteReply,
} from "./key-import.ts";

export const maxTxnOperations = 128;
/** gRPC's limit is this much above the store's request limit. */
const minMessageLimitBytes = 512 * 1024;

/** After a failure with one of these codes, the write may still be committed later. */
export const indefiniteCodes: ReadonlySet<StatusCode> = new Set([
  Status.CANCELLED,
  Status.UNKNOWN,
  Status.DEADLINE_EXCEEDED,
  Status.INTERNAL,
  Status.UNAVAILABLE,
]);

export class StoreTarget implements ImportTarget<PortalError> {
  readonly #client: Client;
  #maxOperations = maxTxnOperations;

  constructor(client: Client) {
    this.#client = client;
  }

  /** Reads single keys instead of ranges, so the user needs permission only for those keys. */
  async compare(pairs: readonly Pair[]): Promise<CompareReply> {
    const comparisons: Comparison[] = [];
    let revision = 0;
    await this.#inTransactions(pairs, async (part) => {
      const reads = part.map(({ key }) => op.get(latin1Bytes(key)));
      const reply = await this.#client
        .txn()
        .do(...reads)
        .commit();
      revision ||= reply.revision;
      comparisons.push(...part.map((pair, index) => comparisonOf(pair, reply.results[index])));
    });
    return { revision, comparisons };
  }

  async write(writes: readonly Write[]): Promise<WriteReply<PortalError>> {
    const known = new Map<Write, Outcome>();
    const outcomes = () => writes.map((write) => known.get(write) ?? "unwritten");
    let inFlight: readonly Write[] = [];
    try {
      await this.#inTransactions(writes, async (part) => {
        for (;;) {
          inFlight = part.filter((write) => !known.has(write));
          if (inFlight.length === 0) return;
          await this.#commit(inFlight, known);
        }
      });
      return { outcomes: outcomes() };
    } catch (error) {
      if (!(error instanceof PortalError)) throw error;
      await this.#findOutcomes(inFlight, error, known);
      return { outcomes: outcomes(), failure: withKeyName(error, inFlight) };
    }
  }

  /** Sends one transaction, and records an outcome for at least one of the writes. */
  async #commit(writes: readonly Write[], outcomes: Map<Write, Outcome>): Promise<void> {
    const rows = writes.map((write) => ({ write, key: latin1Bytes(write.key) }));
    const reply = await this.#client
      .txn()
      .when(...rows.map(({ write, key }) => compare.modRevision(key, "=", write.expected)))
      .do(
        // An existing key keeps its lease, as it does in the editor.
        ...rows.map(({ write, key }) =>
          op.put(key, latin1Bytes(write.value), { ignoreLease: write.expected > 0 }),
        ),
      )
      .otherwise(...rows.map(({ key }) => op.get(key)))
      // If an earlier attempt was committed, the repetition fails its conditions and finds the
      // values that it was going to write. Only an existing key defeats a late copy, because new keys
      // can be deleted again.
      .commit({ repeatable: writes.some(({ expected }) => expected > 0) });
    for (const [index, write] of writes.entries()) {
      const current = reply.succeeded ? undefined : reply.results[index];
      if (reply.succeeded || (current && latin1(current.value) === write.value)) {
        outcomes.set(write, "written");
      } else if ((current?.modRevision ?? 0) !== write.expected) {
        outcomes.set(write, "conflict");
      }
    }
  }

  /**
   * Reads back the keys of a failed transaction. Even a refusal is not proof that nothing was
   * written, because etcd applies the transaction that exceeds its quota and then reports an error.
   */
  async #findOutcomes(
    writes: readonly Write[],
    error: PortalError,
    outcomes: Map<Write, Outcome>,
  ): Promise<void> {
    const reply = await this.compare(writes).catch(() => undefined);
    const isUnknown = indefiniteCodes.has(error.code) || (!reply && error.reason === "noSpace");
    for (const [index, write] of writes.entries()) {
      const found = reply?.comparisons[index];
      if (found && found.modRevision > 0 && !found.difference) outcomes.set(write, "written");
      else if (isUnknown) outcomes.set(write, "unknown");
    }
  }

  /** Passes consecutive parts of `items` to `send`, and splits a part that the server refuses. */
  async #inTransactions<Item extends Pair>(
    items: readonly Item[],
    send: (part: readonly Item[]) => Promise<void>,
    maxItems = this.#maxOperations,
  ): Promise<void> {
    const limits = { ...pairLimits, maxItems: Math.min(maxItems, this.#maxOperations) };
    for await (const part of batchesOf(items, limits)) {
      try {
        await send(part);
      } catch (error) {
        const half = Math.ceil(part.length / 2);
        const hasTooMany = hasReason(error, "tooManyOperations");
        if (part.length === 1 || !(hasTooMany || isTooLarge(error))) throw error;
        if (hasTooMany) this.#maxOperations = Math.min(this.#maxOperations, half);
        await this.#inTransactions(part, send, half);
      }
    }
  }
}

/** gRPC rejects a message that is far above the limit before the store sees it. */
function isTooLarge(error: unknown): boolean {
  return hasReason(error, "requestTooLarge") || hasReason(error, "resourceExhausted");
}

function withKeyName(error: PortalError, [write, other]: readonly Write[]): PortalError {
  if (!write || other || !isTooLarge(error)) return error;
  // Rate limits and quotas have the same status code as gRPC's size limit.
  if (error.reason !== "requestTooLarge" && write.value.length < minMessageLimitBytes) return error;
  const size = write.value.length.toLocaleString("en");
  const message = `${error.message} (key "${displayText(write.key.slice(0, 500))}" has a value of ${size} bytes; see the server's --max-request-bytes)`;
  return new PortalError(error.code, message, { cause: error, reason: error.reason });
}

function comparisonOf({ value }: Pair, current: KeyValue | undefined): Comparison {
  if (!current) return { modRevision: 0 };
  const { modRevision } = current;
  const before = latin1(current.value);
  if (before === value) return { modRevision };
  let at = 0;
  while (before[at] === value[at]) at++;
  // The excerpt is copied, because V8 keeps a whole string in memory for as long as a slice of it.
  const copy = Buffer.from(excerpt(before, at)).toString();
  return { modRevision, difference: { before: copy, after: excerpt(value, at) } };
}
