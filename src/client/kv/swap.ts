// Writes the result of an update with a compare-and-swap on every key's revision.
//
// Invariant: a conflict is reported only if no request of this attempt has been applied or can still
// be applied, so the caller may then compute the change again.
//
// A request without an answer is in doubt. If it writes a key that existed, the same transaction is
// sent again: that key's revision never returns, so at most one copy succeeds, however late it
// arrives. A missing key gives no such guarantee, because it can be created and deleted in between.
//
// If a copy fails its comparison while another is in doubt, either that copy or another writer
// changed the keys. Finding our value proves nothing, since two increments write equal values. Only
// a different value in the very next version proves a conflict. Anything else is reported as
// "outcomeUnknown". A receipt key would settle every case, but it would need a permission of its
// own and would appear in the application's ranges and watches.

import { StatusError } from "../../base/status.ts";
import { toText } from "../bytes.ts";
import type { CallOptions } from "../call-options.ts";
import type { Turn } from "../connection/call-order.ts";
import { hasReason, isFinalFailure, OutcomeUnknownError, toPortalError } from "../errors.ts";
import { type Comparison, compare } from "./compare.ts";
import type { KeyValue } from "./key-value.ts";
import { op } from "./operation.ts";
import type { Txn } from "./txn.ts";

export type Pairs = readonly (KeyValue | undefined)[];

export interface Step {
  readonly key: Uint8Array;
  /** The stored pair. */
  readonly before: KeyValue | undefined;
  /** The pair to store. The key is only compared if this is `before`. */
  readonly after: KeyValue | undefined;
  /** The key's new lease. By default, it keeps its lease. */
  readonly lease: bigint | undefined;
}

export interface SwapResult {
  readonly revision: number;
  /** After a conflict, the pairs that are stored instead. */
  readonly found?: Pairs;
}

/** Commits `steps`. `doubt` counts the copies of a write that may take or have taken effect. */
export async function swap(
  txn: Txn,
  steps: readonly Step[],
  options: CallOptions,
  turn: Turn,
  doubt: { copies: number },
): Promise<SwapResult> {
  const writes = steps.filter(({ before, after }) => after !== before);
  const operations = writes.map(({ key, before, after, lease }) =>
    after
      ? op.put(key, after.value, lease === undefined ? { ignoreLease: Boolean(before) } : { lease })
      : op.delete(key),
  );
  const names = () => namesOf(writes.map(({ key }) => key));
  const result = await txn
    .when(...steps.map(comparisonOf))
    .do(...operations)
    .otherwise(...steps.map(({ key }) => op.get(key)))
    .commitInTurn({ ...options, repeatable: writes.some(({ before }) => before) }, turn, (sent) => {
      if (writes.length === 0) return;
      doubt.copies++;
      sent.then(
        ({ succeeded }) => {
          if (!succeeded) doubt.copies--;
        },
        (error: StatusError) => {
          // etcd applies the write that exhausts its quota, and then reports this error.
          if (isFinalFailure(error) && !hasReason(toPortalError(error), "noSpace")) doubt.copies--;
        },
      );
    })
    .catch(async (error: unknown) => {
      const isRefused = doubt.copies === 1 && hasReason(error, "noSpace");
      if (isRefused && (await isUnchanged(txn, writes, options))) doubt.copies = 0;
      if (doubt.copies === 0 || !(error instanceof StatusError)) throw error;
      throw new OutcomeUnknownError(names(), error);
    });
  if (result.succeeded) return { revision: result.revision };
  if (doubt.copies === 0 || steps.some((step, at) => wasOvertaken(step, result.results[at])))
    return { revision: result.revision, found: result.results };
  throw new OutcomeUnknownError(names());
}

/** Resolves to true if the keys are certainly as they were read. */
function isUnchanged(txn: Txn, steps: readonly Step[], options: CallOptions): Promise<boolean> {
  const result = txn.when(...steps.map(comparisonOf)).commitInTurn(options);
  return result.then(({ succeeded }) => succeeded).catch(() => false);
}

function comparisonOf({ key, before }: Step): Comparison {
  return compare.modRevision(key, "=", before?.modRevision ?? 0);
}

/** Reports whether `now` is the version that directly followed the read, and is not our write. */
function wasOvertaken({ before, after }: Step, now: KeyValue | undefined): boolean {
  if (!before || after === before || now?.createRevision !== before.createRevision) return false;
  const mayBeOurs = after && Buffer.compare(now.value, after.value) === 0;
  return now.version === before.version + 1 && !mayBeOurs;
}

export function namesOf(keys: readonly Uint8Array[]): string {
  return keys.map((key) => JSON.stringify(toText(key))).join(", ");
}
