// Fast path for a flat transaction (src/wire/flat-txn.ts) whose selected branch only writes. It
// runs in one step, directly from the encoded bytes. The general path allocates a decoded request
// and generators, and that garbage causes unflushed changes to be promoted to V8's old generation.
//
// Invariant: the changes and the result are identical to those of `TxnRun`, so members need not
// agree on which path they use.

import type { FlatCompare, FlatTxnView } from "../../../wire/flat-txn.ts";
import type { Lessor } from "../../lease/lessor.ts";
import type { WriteTxn } from "../../mvcc/write-txn.ts";
import { outcomeHolds } from "./compare.ts";
import { keysPerOperation } from "./txn.ts";
import type { OperationResult } from "./txn-result.ts";

/**
 * Runs the transaction and returns its result. Returns undefined, without changing anything, if it
 * needs `TxnRun` because it reads, would fail, or is too large for one step.
 */
export function runFlatTxn(
  request: FlatTxnView,
  source: Buffer,
  txn: WriteTxn,
  lessor: Lessor,
  stepKeys: number,
): OperationResult | undefined {
  const { compares } = request;
  const maxOperations = compares.length + Math.max(request.success.length, request.failure.length);
  if (maxOperations * keysPerOperation > stepKeys) return undefined;
  let succeeded = true;
  for (let i = 0; succeeded && i < compares.length; i++)
    succeeded = holds(compares.at(i), source, txn);
  const operations = succeeded ? request.success : request.failure;
  let keptLease: bigint | undefined;
  for (let i = 0; i < operations.length; i++) {
    const { kind, keyStart, keyEnd, lease, ignoreLease } = operations.at(i);
    if (kind === "get" || (lease !== 0n && !lessor.has(lease))) return undefined;
    if (!ignoreLease) continue;
    keptLease = txn.meta(source.latin1Slice(keyStart, keyEnd))?.lease;
    // Another operation could change the key first.
    if (keptLease === undefined || operations.length > 1) return undefined;
  }
  const responses = new Array<OperationResult>(operations.length);
  for (let i = 0; i < operations.length; i++) {
    const { kind, keyStart, keyEnd, valueStart, valueEnd, lease } = operations.at(i);
    const key = source.latin1Slice(keyStart, keyEnd);
    if (kind === "put") {
      txn.putRange(key, source, valueStart, valueEnd, keptLease ?? lease, false);
      responses[i] = { kind, revision: txn.revision, previous: undefined };
    } else {
      const deleted = txn.deleteKey(key);
      responses[i] = { kind: "delete", revision: txn.revision, deleted, previous: undefined };
    }
  }
  return { kind: "txn", succeeded, responses };
}

function holds(compare: FlatCompare, source: Buffer, txn: WriteTxn): boolean {
  const { keyStart, keyEnd, target, result, operand: wanted } = compare;
  const meta = txn.meta(source.latin1Slice(keyStart, keyEnd));
  // The version and revisions of a missing key count as 0.
  let actual = 0;
  if (meta) actual = target === 0 ? meta.version : target === 1 ? meta.create : meta.main;
  return outcomeHolds(result, actual - wanted);
}
