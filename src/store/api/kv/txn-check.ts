// Validates a transaction before it is proposed. The number of operations is limited, keys must not
// be empty, and no key may be put twice or both put and deleted.
//
// The rules, their order and their errors match etcd's, with one addition. etcd misses conflicts
// with an open-ended delete, and with a nested delete that follows a nested put. Portal rejects
// those too, because they can crash an etcd member.

import { runSteps, StepCounter, type Steps } from "../../../base/async/steps.ts";
import { asBuffer, latin1Key } from "../../../base/bytes.ts";
import { afterAllKeys, IntervalSet } from "../../../base/collections/interval-set.ts";
import { FieldReader, WireType } from "../../../base/encoding/varint.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import type {
  DeleteRangeRequest,
  PutRequest,
  RequestOp,
  TxnRequest,
} from "../../../wire/generated/rpc.ts";

/** Returns the error for the first rule that `request` breaks, or undefined if it is valid. */
export function checkTxn(request: TxnRequest, maxOperations: number): EtcdError | undefined {
  // Most transactions have one operation in each branch, so they cannot contain conflicting writes.
  if (isSingle(request.success) && isSingle(request.failure))
    return checkOperations(request, maxOperations);
  return runSteps(checkTxnInSteps(request, maxOperations));
}

export function* checkTxnInSteps(
  request: TxnRequest,
  maxOperations: number,
): Steps<EtcdError | undefined> {
  const work = new StepCounter(keysPerStep);
  return (
    checkOperations(request, maxOperations) ??
    (yield* collectWrites(request.success, work)).error ??
    (yield* collectWrites(request.failure, work)).error
  );
}

function isSingle(operations: readonly RequestOp[]): boolean {
  return operations.length <= 1 && operations[0]?.request?.$case !== "requestTxn";
}

const keysPerStep = 2048;
const nestedTxnField = 4;
const maxCountedDepth = 128;

/**
 * Counts the operations of an encoded TxnRequest without decoding it. One request can hold a
 * million empty operations, which would be expensive to decode.
 */
export function hasFarTooManyOperations(
  source: Uint8Array,
  start: number,
  end: number,
  maxOperations: number,
  depth = 0,
): boolean {
  const txn = new FieldReader(source, start, end);
  const op = new FieldReader(source);
  for (let fields = 1; depth < maxCountedDepth && txn.next(); fields++) {
    // The limit applies separately to the comparisons and to each of the two branches.
    if (fields > 3 * maxOperations) return true;
    if (txn.wireType !== WireType.bytes || (txn.field !== 2 && txn.field !== 3)) continue;
    for (op.reset(source, txn.valueStart, txn.valueEnd); op.next(); ) {
      if (op.field !== nestedTxnField || op.wireType !== WireType.bytes) continue;
      if (hasFarTooManyOperations(source, op.valueStart, op.valueEnd, maxOperations, depth + 1))
        return true;
    }
  }
  return false;
}

/** Returns true if both branches contain only ranges. Such a transaction is served as a read. */
export function isReadOnlyTxn(request: TxnRequest): boolean {
  return everyOperation(request, (op) => op.request?.$case === "requestRange");
}

/** Returns true if every operation is a serializable range. */
export function isSerializableTxn(request: TxnRequest): boolean {
  return everyOperation(
    request,
    (op) => op.request?.$case === "requestRange" && op.request.value.serializable,
  );
}

export function checkPut(
  keyLength: number,
  valueLength: number,
  lease: bigint,
  ignoreValue: boolean,
  ignoreLease: boolean,
): EtcdError | undefined {
  if (keyLength === 0) return EtcdErrors.emptyKey;
  if (ignoreValue && valueLength !== 0) return EtcdErrors.valueProvided;
  if (ignoreLease && lease !== 0n) return EtcdErrors.leaseProvided;
  return undefined;
}

export function checkRange(
  keyLength: number,
  sortOrder: number,
  sortTarget: number,
): EtcdError | undefined {
  if (keyLength === 0) return EtcdErrors.emptyKey;
  if (sortOrder < 0 || sortOrder > 2) return EtcdErrors.invalidSortOption;
  if (sortTarget < 0 || sortTarget > 4) return EtcdErrors.invalidSortOption;
  return undefined;
}

function everyOperation(request: TxnRequest, holds: (op: RequestOp) => boolean): boolean {
  return request.success.every(holds) && request.failure.every(holds);
}

function checkOperations(request: TxnRequest, maxOperations: number): EtcdError | undefined {
  const operations = Math.max(
    request.compare.length,
    request.success.length,
    request.failure.length,
  );
  if (operations > maxOperations) return EtcdErrors.tooManyOperations;
  for (const compare of request.compare) {
    if (compare.key.length === 0) return EtcdErrors.emptyKey;
  }
  for (const op of request.success) {
    const error = checkOperation(op, maxOperations - operations);
    if (error) return error;
  }
  for (const op of request.failure) {
    const error = checkOperation(op, maxOperations - operations);
    if (error) return error;
  }
  return undefined;
}

function checkOperation(op: RequestOp, maxOperations: number): EtcdError | undefined {
  const request = op.request;
  switch (request?.$case) {
    case "requestRange":
      return checkRange(
        request.value.key.length,
        request.value.sortOrder,
        request.value.sortTarget,
      );
    case "requestPut":
      return checkPutRequest(request.value);
    case "requestDeleteRange":
      return request.value.key.length === 0 ? EtcdErrors.emptyKey : undefined;
    case "requestTxn":
      return checkOperations(request.value, maxOperations);
    case undefined:
      return EtcdErrors.keyNotFound;
  }
}

function checkPutRequest(request: PutRequest): EtcdError | undefined {
  return checkPut(
    request.key.length,
    request.value.length,
    request.lease,
    request.ignoreValue,
    request.ignoreLease,
  );
}

interface Writes {
  readonly puts: Set<string>;
  readonly deletes: IntervalSet;
  readonly error: EtcdError | undefined;
}

/**
 * Collects the keys that a branch puts and deletes, including those of nested transactions. Sets
 * `error` if a key is written twice.
 */
function* collectWrites(operations: readonly RequestOp[], work: StepCounter): Steps<Writes> {
  const deletes = new IntervalSet();
  const puts = new Set<string>();
  const duplicate = { puts, deletes, error: EtcdErrors.duplicateKey };
  for (const { request } of operations) {
    if (request?.$case === "requestDeleteRange") addDelete(deletes, request.value);
    if (work.endsStep()) yield;
  }
  for (const { request } of operations) {
    if (request?.$case !== "requestTxn") continue;
    const onSuccess = yield* collectWrites(request.value.success, work);
    if (onSuccess.error) return onSuccess;
    const onFailure = yield* collectWrites(request.value.failure, work);
    if (onFailure.error) return onFailure;
    if (!onSuccess.deletes.isEmpty || !onFailure.deletes.isEmpty) {
      for (const key of puts) {
        if (onSuccess.deletes.has(key) || onFailure.deletes.has(key)) return duplicate;
        if (work.endsStep()) yield;
      }
    }
    for (const key of onSuccess.puts) {
      if (puts.has(key) || deletes.has(key)) return duplicate;
      puts.add(key);
      if (work.endsStep()) yield;
    }
    for (const key of onFailure.puts) {
      // The same key may be put in both branches, because only one of them runs.
      if (puts.has(key) && !onSuccess.puts.has(key)) return duplicate;
      if (deletes.has(key)) return duplicate;
      puts.add(key);
      if (work.endsStep()) yield;
    }
    deletes.addAll(onSuccess.deletes);
    deletes.addAll(onFailure.deletes);
  }
  for (const { request } of operations) {
    if (request?.$case !== "requestPut") continue;
    const key = keyOf(request.value.key);
    if (puts.has(key) || deletes.has(key)) return duplicate;
    puts.add(key);
    if (work.endsStep()) yield;
  }
  return { puts, deletes, error: undefined };
}

function addDelete(deletes: IntervalSet, request: DeleteRangeRequest): void {
  const begin = keyOf(request.key);
  const end = request.rangeEnd.length === 0 ? `${begin}\0` : keyOf(request.rangeEnd);
  deletes.add(begin, end === "\0" ? afterAllKeys : end);
}

function keyOf(bytes: Uint8Array): string {
  return latin1Key(asBuffer(bytes), 0, bytes.length);
}
