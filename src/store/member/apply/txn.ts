// Runs one transaction in steps. It has three phases:
//
// 1. Evaluate the compares of every nesting level against the state before the transaction.
// 2. Validate the operations of the selected branches. A rejected transaction therefore changes
//    nothing.
// 3. Execute those operations.
//
// The caller can take over the ranges at the end of a transaction, to read them after its writes.
//
// A read-only transaction sees the state at its start, even if writes are applied between its
// steps.
//
// The writes never depend on the reply. When no client waits for the reply, or once it has outgrown
// a limit, the remaining ranges and previous values are skipped and the writes continue. Members
// therefore reach the same state although their limits differ.

import { assert } from "../../../base/assert.ts";
import type { Steps } from "../../../base/async/steps.ts";
import { asBuffer, latin1 } from "../../../base/bytes.ts";
import { type EtcdError, EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type {
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from "../../../wire/generated/rpc.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import type { Lessor } from "../../lease/lessor.ts";
import type { RangeFailure, RangeOptions, ReadPoint } from "../../mvcc/range/range.ts";
import type { RangeScan } from "../../mvcc/range/range-scan.ts";
import type { Store } from "../../mvcc/store.ts";
import type { WriteTxn } from "../../mvcc/write-txn.ts";
import { isDataLoss } from "../../storage/backend.ts";
import { holdsFor, holdsForMissing, needsValue } from "./compare.ts";
import { KeyValuesTag, maxReplyBytes, PackedKeyValues } from "./packed-key-values.ts";
import { rangeEndOf, rangeErrorOf, rangeOptionsOf } from "./range-options.ts";
import type { OperationResult } from "./txn-result.ts";

/** The branch that a transaction takes, together with the branches of its nested transactions. */
interface Plan {
  readonly succeeded: boolean;
  readonly operations: readonly RequestOp[];
  /** Plans of the nested transactions, indexed by their position in `operations`. */
  readonly nested: readonly (Plan | undefined)[];
}

/**
 * Work is measured in scanned keys. An operation counts as `keysPerOperation` keys, plus one for
 * every `bytesPerKey` bytes that it reads.
 */
export const keysPerOperation = 4;
const bytesPerKey = 512;
/** Upper bound on the bytes that one operation adds to a reply, excluding its KeyValues. */
const responseOverheadBytes = 48;
/**
 * Fraction of the heap that one range may use for sorting. Sorting by anything but the key holds
 * the rows in memory.
 */
const sortHeapShare = 1 / 4;

/** The limit that a reply has outgrown: its size, or the memory for sorting one of its ranges. */
export type ReplyOverflow = "size" | "sort";

export class TxnRun {
  readonly #store: Store;
  readonly #lessor: Lessor;
  readonly #txn: WriteTxn | undefined;
  readonly #start: ReadPoint;
  /** Work done in the current step, measured in keys. */
  #work = 0;
  /** Size of the responses so far, excluding the KeyValues in `#packing`. */
  #packedBytes = 0;
  #packing: PackedKeyValues | undefined;
  #scan: RangeScan | undefined;
  /** Returns the size from which the reply is no longer wanted, which never rises. */
  readonly #wantedBytes: () => number;
  #isSortTooLarge = false;
  /** The ranges at the end of the transaction that `run` has validated, but has left to its caller. */
  lastRanges: readonly RequestOp[] | undefined;

  /**
   * Without `txn`, the transaction must be read-only. Its steps then throw a StatusError if its
   * revision is compacted while it runs.
   */
  constructor(store: Store, lessor: Lessor, txn?: WriteTxn, wantedBytes = () => Infinity) {
    this.#wantedBytes = wantedBytes;
    this.#store = store;
    this.#lessor = lessor;
    this.#txn = txn;
    this.#start = store.point;
  }

  get overflow(): ReplyOverflow | undefined {
    if (this.#isSortTooLarge) return "sort";
    return this.replyBytes > maxReplyBytes ? "size" : undefined;
  }

  /**
   * True while the reply is still being built. If it is false, the result is incomplete and must
   * not be encoded.
   */
  get buildsReply(): boolean {
    return this.replyBytes < this.#wantedBytes() && this.overflow === undefined;
  }

  /** Upper bound on the size of the responses so far, in bytes. */
  get replyBytes(): number {
    return this.#packedBytes + (this.#packing?.bytes ?? 0);
  }

  /** Approximate memory that the transaction holds, in bytes. */
  get heldBytes(): number {
    return this.replyBytes + (this.#scan?.heldBytes ?? 0);
  }

  *run(request: TxnRequest, leavesLastRanges = false): Steps<OperationResult | EtcdError> {
    const plan = yield* this.#plan(request);
    const refusal = this.#check(plan);
    if (refusal) return refusal;
    const { operations } = plan;
    const end = leavesLastRanges ? startOfLastRanges(operations) : operations.length;
    if (end === operations.length) return yield* this.#execute(plan);
    this.lastRanges = operations.slice(end);
    return yield* this.#execute({ ...plan, operations: operations.slice(0, end) });
  }

  *deleteRange({ key, rangeEnd, prevKv }: DeleteRangeRequest): Steps<OperationResult> {
    const txn = this.#txn as WriteTxn;
    if (this.#store.prefetcher.isCold && rangeEnd.length === 0) yield* this.#prefetch(key, prevKv);
    const previous = prevKv && this.buildsReply ? this.#pack(KeyValuesTag.deleted) : undefined;
    const deleted = yield* txn.deleteInSteps(asBuffer(key), rangeEndOf(rangeEnd), previous?.add);
    this.#work += deleted + (previous?.bytes ?? 0) / bytesPerKey;
    return { kind: "delete", revision: txn.revision, deleted, previous };
  }

  *#plan(request: TxnRequest): Steps<Plan> {
    let succeeded = true;
    for (let i = 0; succeeded && i < request.compare.length; i++) {
      const compare = request.compare[i] as Compare;
      if (this.#store.prefetcher.isCold && compare.rangeEnd.length === 0)
        yield* this.#prefetch(compare.key, true);
      const isNewest = this.#store.currentRevision === this.#start.revision;
      const isPlain = isNewest && compare.rangeEnd.length === 0;
      succeeded = isPlain ? this.#holdsNow(compare) : yield* this.#holdsForAll(compare);
      if (this.#endsStep()) yield;
    }
    const operations = succeeded ? request.success : request.failure;
    const nested: Plan[] = [];
    for (let i = 0; i < operations.length; i++) {
      const operation = (operations[i] as RequestOp).request;
      if (operation?.$case !== "requestTxn") continue;
      nested[i] = yield* this.#plan(operation.value);
      if (this.#endsStep()) yield;
    }
    return { succeeded, operations, nested };
  }

  #holdsNow(compare: Compare): boolean {
    const current = this.#readFor(compare);
    if (!current) return holdsForMissing(compare);
    this.#work += current.length / bytesPerKey;
    return holdsFor(compare, new KeyValueView().read(current), current);
  }

  #readFor(compare: Compare): Uint8Array | undefined {
    const key = asBuffer(compare.key);
    try {
      return this.#store.getCurrent(key);
    } catch (error) {
      // A damaged value does not keep a key's revisions from being compared.
      if (needsValue(compare) || !isDataLoss(error)) throw error;
      const result = this.#store.range({ key, keysOnly: true });
      return "kvs" in result ? result.kvs[0] : undefined;
    }
  }

  *#holdsForAll(compare: Compare): Steps<boolean> {
    const [key, rangeEnd] = [asBuffer(compare.key), asBuffer(compare.rangeEnd)];
    const scan = this.#scanOf({ key, rangeEnd, keysOnly: !needsValue(compare) }, this.#start);
    const view = new KeyValueView();
    let holds = true;
    const steps = scan.read((source, start, end) => {
      this.#work += 1 + (end - start) / bytesPerKey;
      holds &&= holdsFor(compare, view.read(source, start, end), source);
    });
    for (let step = steps.next(); holds; step = steps.next()) {
      throwOn(step.value);
      if (step.done) return scan.count > 0 || holdsForMissing(compare);
      yield;
    }
    return false;
  }

  #check({ operations, nested }: Plan): EtcdError | undefined {
    for (let i = 0; i < operations.length; i++) {
      const { request } = operations[i] as RequestOp;
      let error: EtcdError | undefined;
      if (request?.$case === "requestTxn") error = this.#check(nested[i] as Plan);
      else if (request?.$case === "requestRange") error = this.#checkRange(request.value);
      else if (request?.$case === "requestPut") error = this.#checkPut(request.value);
      // The API rejects empty operations. Fail the command instead of asserting, because an entry
      // that crashes the member would crash it again on every replay.
      else if (!request) error = EtcdErrors.keyNotFound;
      if (error) return error;
    }
    return undefined;
  }

  #checkRange({ revision }: RangeRequest): EtcdError | undefined {
    if (revision === 0) return undefined;
    if (revision > this.#start.revision) return EtcdErrors.futureRevision;
    return revision < this.#start.compactRevision ? EtcdErrors.compacted : undefined;
  }

  #checkPut({ key, lease, ignoreValue, ignoreLease }: PutRequest): EtcdError | undefined {
    if (lease !== 0n && !this.#lessor.has(lease)) return EtcdErrors.leaseNotFound;
    if (!ignoreValue && !ignoreLease) return undefined;
    return this.#txn?.has(asBuffer(key)) ? undefined : EtcdErrors.keyNotFound;
  }

  *#execute({ succeeded, operations, nested }: Plan): Steps<OperationResult> {
    const responses: OperationResult[] = [];
    for (let i = 0; i < operations.length; i++) {
      const { request } = operations[i] as RequestOp;
      this.#packedBytes += responseOverheadBytes;
      switch (request?.$case) {
        case "requestPut":
          if (this.#store.prefetcher.isCold) yield* this.#prefetchPut(request.value);
          responses.push(this.#put(request.value));
          break;
        case "requestDeleteRange":
          responses.push(yield* this.deleteRange(request.value));
          break;
        case "requestRange":
          if (this.buildsReply) responses.push(yield* this.#range(request.value));
          break;
        default:
          responses.push(yield* this.#execute(nested[i] as Plan));
      }
      if (this.#endsStep()) yield;
    }
    return { kind: "txn", succeeded, responses };
  }

  #prefetchPut({ key, prevKv, ignoreValue, ignoreLease }: PutRequest): Steps {
    return this.#prefetch(key, prevKv || ignoreValue || ignoreLease);
  }

  #prefetch(key: Uint8Array, needsValue: boolean): Steps {
    const { prefetcher } = this.#store;
    const text = latin1(key);
    return prefetcher.wait(
      this.#txn ? prefetcher.loadForWrite(text, needsValue) : prefetcher.loadForGet(text),
    );
  }

  #put(request: PutRequest): OperationResult {
    const txn = this.#txn as WriteTxn;
    const previous = runPut(txn, request, request.prevKv && this.buildsReply);
    // The put read the old value, which may be large, so end the step here.
    if (request.ignoreValue || request.ignoreLease) this.#work += this.#store.stepKeys;
    if (previous) {
      this.#packedBytes += previous.length;
      this.#work += previous.length / bytesPerKey;
    }
    return { kind: "put", revision: txn.revision, previous };
  }

  *#range(request: RangeRequest): Steps<OperationResult> {
    const point = this.#txn ? this.#store.point : this.#start;
    const scan = this.#scanOf(rangeOptionsOf(request), point);
    const kvs = this.#pack(KeyValuesTag.range);
    const steps = scan.read(kvs.add);
    while (this.buildsReply) {
      const step = steps.next();
      throwOn(step.value);
      if (step.done) break;
      this.#isSortTooLarge = scan.heldBytes > this.#store.heapBytes * sortHeapShare;
      yield;
    }
    this.#work += scan.count + kvs.bytes / bytesPerKey;
    return { kind: "range", revision: point.revision, kvs, more: scan.more, count: scan.count };
  }

  #scanOf(options: RangeOptions, point: ReadPoint): RangeScan {
    const scan = this.#store.scan(options, point);
    assert(!("error" in scan), "a range failed after it was validated");
    this.#scan = scan;
    return scan;
  }

  #pack(tag: number): PackedKeyValues {
    this.#packedBytes = this.replyBytes;
    this.#packing = new PackedKeyValues(tag, maxReplyBytes - this.#packedBytes);
    return this.#packing;
  }

  /** Counts one operation and returns true if the current step has used up its work budget. */
  #endsStep(): boolean {
    this.#work += keysPerOperation;
    if (this.#work < this.#store.stepKeys) return false;
    this.#work = 0;
    return true;
  }
}

/** Returns the position of the first range over several keys that only ranges follow, or the length. */
function startOfLastRanges(operations: readonly RequestOp[]): number {
  let start = operations.length;
  for (let at = start - 1; at >= 0; at--) {
    const { request } = operations[at] as RequestOp;
    if (request?.$case !== "requestRange") break;
    if (request.value.rangeEnd.length > 0) start = at;
  }
  return start;
}

function throwOn(failure: RangeFailure | undefined): void {
  if (failure) throw toStatusError(rangeErrorOf(failure));
}

function runPut(
  txn: WriteTxn,
  request: PutRequest,
  needsPrevious: boolean,
): Uint8Array | undefined {
  const key = asBuffer(request.key);
  let { value, lease } = request;
  if (request.ignoreValue || request.ignoreLease) {
    // `#checkPut` saw the key, so it is missing only if an earlier operation of this transaction
    // deleted it.
    const current = txn.get(key);
    if (current) {
      const old = new KeyValueView().read(current);
      if (request.ignoreValue) value = current.subarray(old.valueStart, old.valueEnd);
      if (request.ignoreLease) lease = old.lease;
    }
  }
  return txn.put(key, value, lease, needsPrevious);
}
