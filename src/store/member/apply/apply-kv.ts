// Applies the key-value commands: put, delete, transaction and compaction. Each command leaves its
// encoded reply in the writer or returns an error. A command that is rejected changes nothing.

import type { Steps } from "../../../base/async/steps.ts";
import { failpoints } from "../../../base/failpoint.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { decodeRequest, MalformedRequestError } from "../../../wire/decode-request.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import { FlatTxnView } from "../../../wire/flat-txn.ts";
import { CompactionRequest, DeleteRangeRequest, TxnRequest } from "../../../wire/generated/rpc.ts";
import { KeyValueView } from "../../../wire/key-value.ts";
import { PutView } from "../../../wire/kv-requests.ts";
import { bytesFieldSize, type HeaderEncoder, ReplyWriter } from "../../../wire/reply-writer.ts";
import type { Lessor } from "../../lease/lessor.ts";
import type { Store } from "../../mvcc/store.ts";
import type { WriteTxn } from "../../mvcc/write-txn.ts";
import type { AuthGate } from "./auth-gate.ts";
import { decodeTxn, maxInlineTxnBytes } from "./decode-txn.ts";
import { runFlatTxn } from "./flat-txn-run.ts";
import {
  type ApplyResult,
  afterCheck,
  isUnfinished,
  type Outcome,
  type ReplySteps,
} from "./outcome.ts";
import { maxReplyBytes } from "./packed-key-values.ts";
import { type ReplyOverflow, TxnRun } from "./txn.ts";
import { type OperationResult, writeResponse } from "./txn-result.ts";

type TxnResult = Extract<OperationResult, { kind: "txn" }>;

export const appliedWithoutReply: Readonly<Record<ReplyOverflow, EtcdError>> = {
  size: {
    code: Status.RESOURCE_EXHAUSTED,
    message: "portal: the request was carried out, but its reply is over 2 GiB and cannot be sent",
  },
  sort: {
    code: Status.RESOURCE_EXHAUSTED,
    message:
      "portal: the request was carried out, but one of its ranges is too large to sort; give that range a limit",
  },
};

export class KvApplier {
  /** Returns true if the owner can run `lateReply`. */
  takesLateReply = () => false;
  /** Set instead of the writer's message by a transaction that ends in ranges. The owner clears it. */
  lateReply: ReplySteps | undefined;
  readonly #store: Store;
  readonly #lessor: Lessor;
  readonly #gate: AuthGate;
  readonly #header: HeaderEncoder;
  readonly #writer: ReplyWriter;
  /** A paused command may be using `#writer` when a late reply ends. */
  readonly #lateWriter = new ReplyWriter();
  readonly #wantedBytes: () => number;
  readonly #put = new PutView();
  readonly #flatTxn = new FlatTxnView();
  readonly #kv = new KeyValueView();

  constructor(
    store: Store,
    lessor: Lessor,
    gate: AuthGate,
    header: HeaderEncoder,
    writer: ReplyWriter,
    wantedBytes: () => number,
  ) {
    this.#store = store;
    this.#lessor = lessor;
    this.#gate = gate;
    this.#header = header;
    this.#writer = writer;
    this.#wantedBytes = wantedBytes;
  }

  put(source: Buffer, start: number, end: number, term: number): ApplyResult {
    const request = this.#put.read(source, start, end);
    const key = source.latin1Slice(request.keyStart, request.keyEnd);
    const check = this.#gate.put(key, request.lease, request.prevKv);
    if (!isUnfinished(check)) return check ?? this.#putPermitted(source, key, term);
    return afterCheck(this.#store, check, this.#putPermitted.bind(this, source, key, term));
  }

  /** Applies the request currently in the `#put` view, once it has passed the permission check. */
  #putPermitted(source: Buffer, key: string, term: number): Outcome {
    const request = this.#put;
    const prevKv = request.prevKv && this.#wantedBytes() > 0;
    if (request.lease !== 0n && !this.#lessor.has(request.lease)) return EtcdErrors.leaseNotFound;
    let { lease, valueStart, valueEnd } = request;
    let values: Uint8Array = source;
    if (request.ignoreValue || request.ignoreLease) {
      const current = this.#store.getCurrent(source.subarray(request.keyStart, request.keyEnd));
      if (!current) return EtcdErrors.keyNotFound;
      const old = this.#kv.read(current);
      if (request.ignoreValue) {
        values = current;
        ({ valueStart, valueEnd } = old);
      }
      if (request.ignoreLease) lease = old.lease;
    }
    const txn = this.#store.begin();
    const previous = txn.putRange(key, values, valueStart, valueEnd, lease, prevKv);
    const revision = endTxn(txn);
    if (request.lease !== 0n) this.#gate.afterPut(request.lease);
    this.#writePutResponse(revision, term, previous);
    return undefined;
  }

  deleteRange(source: Buffer, start: number, end: number, term: number): ApplyResult {
    const request = decodeRequest(DeleteRangeRequest, source, start, end);
    return this.#gate.deleteRange(request) ?? this.#run(request, term);
  }

  txn(source: Buffer, start: number, end: number, term: number): ApplyResult {
    if (end - start > maxInlineTxnBytes) return this.#largeTxn(decodeTxn(source, start, end), term);
    if (
      this.#flatTxn.read(source, start, end) &&
      this.#gate.permitsFlatTxn(this.#flatTxn, source)
    ) {
      const store = this.#store;
      const txn = store.begin();
      const result = runFlatTxn(this.#flatTxn, source, txn, this.#lessor, store.stepKeys);
      if (result) {
        // This reply has no KeyValues, so `writeResponse` completes it without returning steps.
        writeResponse(this.#writer, this.#header, txn.revision, term, result);
        return this.#end(txn);
      }
      txn.end();
    }
    return this.#runIfPermitted(decodeRequest(TxnRequest, source, start, end), term);
  }

  compact(source: Buffer, start: number, end: number, term: number): EtcdError | undefined {
    const request = decodeRequest(CompactionRequest, source, start, end);
    const result = this.#store.compact(request.revision);
    if (result.error === "compacted") return EtcdErrors.compacted;
    if (result.error === "future") return EtcdErrors.futureRevision;
    const revision = this.#store.currentRevision;
    this.#writer.begin(this.#header.size(revision, term));
    this.#header.write(this.#writer, revision, term);
    return undefined;
  }

  *#largeTxn(decoding: Steps<TxnRequest>, term: number): Steps<Outcome> {
    const txn = this.#store.begin();
    let request: TxnRequest;
    try {
      request = yield* decoding;
    } catch (error) {
      if (!(error instanceof MalformedRequestError)) throw error;
      return error;
    } finally {
      txn.end();
    }
    return yield* this.#runIfPermitted(request, term);
  }

  #runIfPermitted(request: TxnRequest, term: number): Steps<Outcome> {
    const check = this.#gate.txn(request);
    return check
      ? afterCheck(this.#store, check, () => this.#run(request, term))
      : this.#run(request, term);
  }

  *#run(request: TxnRequest | DeleteRangeRequest, term: number): Steps<Outcome> {
    const txn = this.#store.begin();
    const run = new TxnRun(this.#store, this.#lessor, txn, this.#wantedBytes);
    const result = yield* "compare" in request
      ? run.run(request, this.takesLateReply())
      : run.deleteRange(request);
    if (!("kind" in result)) {
      txn.end();
      return result;
    }
    const copying =
      run.buildsReply &&
      !run.lastRanges &&
      writeResponse(this.#writer, this.#header, txn.revision, term, result);
    if (copying) yield* copying;
    const finishing = this.#end(txn);
    if (finishing) yield* finishing;
    if (run.lastRanges && run.buildsReply)
      this.lateReply = this.#finishReply(result as TxnResult, run, this.#wantedBytes(), term);
    // An empty message shows that the reply is missing.
    else if (!run.buildsReply) this.#writer.begin(0);
    return run.overflow && appliedWithoutReply[run.overflow];
  }

  /** Reads the last ranges of the transaction that has just ended, and encodes its reply. */
  *#finishReply(
    head: TxnResult,
    { replyBytes: headBytes, lastRanges: ranges = [] }: TxnRun,
    wantedBytes: number,
    term: number,
  ): ReplySteps {
    const store = this.#store;
    const revision = store.currentRevision;
    const run = new TxnRun(store, this.#lessor, undefined, () => wantedBytes);
    const releaseHistory = store.hold(store.compactRevision);
    let tail: TxnResult;
    try {
      tail = (yield* run.run({ compare: [], success: [...ranges], failure: [] })) as TxnResult;
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      return { code: error.code, message: error.message };
    } finally {
      releaseHistory();
    }
    if (run.overflow || headBytes + run.replyBytes > maxReplyBytes)
      return appliedWithoutReply[run.overflow ?? "size"];
    if (!run.buildsReply) {
      this.#lateWriter.begin(0);
      return this.#lateWriter;
    }
    const result = { ...head, responses: [...head.responses, ...tail.responses] };
    const copying = writeResponse(this.#lateWriter, this.#header, revision, term, result);
    const writer = copying ? this.#lateWriter.split() : this.#lateWriter;
    if (copying) yield* copying;
    return writer;
  }

  /**
   * Ends the transaction. Returns steps if there are too many watch events to prepare in one step.
   */
  #end(txn: WriteTxn): Steps<undefined> | undefined {
    const announcing = this.#store.prepareEvents();
    if (announcing) return endAfter(announcing, txn);
    endTxn(txn);
    return undefined;
  }

  #writePutResponse(revision: number, term: number, previous: Uint8Array | undefined): void {
    const writer = this.#writer;
    const size = this.#header.size(revision, term);
    writer.begin(previous ? size + bytesFieldSize(previous.length) : size);
    this.#header.write(writer, revision, term);
    if (previous) writer.bytesField(0x12, previous);
  }
}

function* endAfter(steps: Steps, txn: WriteTxn): Steps<undefined> {
  yield* steps;
  endTxn(txn);
  return undefined;
}

/** Makes a command's changes visible to readers and returns the resulting revision. */
function endTxn(txn: WriteTxn): number {
  failpoints.beforeWritebackBuf?.reachSync();
  const revision = txn.end();
  failpoints.afterWritebackBuf?.reachSync();
  return revision;
}
