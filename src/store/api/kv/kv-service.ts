// The KV service, which works on encoded requests. A write is validated and proposed, and the
// replica answers the call when the entry is applied. A read is served here, directly from the
// store.

import { runSteps, type Steps } from "../../../base/async/steps.ts";
import { type StatusCode, StatusError } from "../../../base/status.ts";
import type { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type { RawUnaryCall, RawUnaryHandler } from "../../../rpc/grpc/server-types.ts";
import { decodeRequest } from "../../../wire/decode-request.ts";
import { EtcdErrors } from "../../../wire/errors.ts";
import {
  CompactionRequest,
  DeleteRangeRequest,
  KVDefinition,
  RangeRequest,
  TxnRequest,
} from "../../../wire/generated/rpc.ts";
import { PutView, RangeView } from "../../../wire/kv-requests.ts";
import {
  HeaderEncoder,
  ReplyWriter,
  rangeBodySize,
  writeRangeBody,
} from "../../../wire/reply-writer.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import { checkTxn as checkTxnAuth } from "../../member/apply/auth-gate.ts";
import { CommandField } from "../../member/apply/command-field.ts";
import { decodeTxn, maxInlineTxnBytes } from "../../member/apply/decode-txn.ts";
import { rangeOptionsOf } from "../../member/apply/range-options.ts";
import type { Reader } from "../../member/loop/read-rounds.ts";
import type { Replica } from "../../member/replica/replica.ts";
import { type CallerSource, refuseStale } from "../auth/callers.ts";
import { failCallOnMalformedRequest, failCallOnThrow, failWith, refuse } from "../failed-calls.ts";
import { LongRanges } from "../limits/long-ranges.ts";
import { addRawService } from "../service-handlers.ts";
import { FlatTxnCheck } from "./flat-txn-check.ts";
import { sendRange } from "./range-reply.ts";
import { RangeStream, type RangeStreamDependencies } from "./range-stream.ts";
import {
  checkPut,
  checkRange,
  checkTxn,
  checkTxnInSteps,
  hasFarTooManyOperations,
  isReadOnlyTxn,
  isSerializableTxn,
} from "./txn-check.ts";
import { TxnReads } from "./txn-reads.ts";

export interface KvOptions {
  readonly maxTxnOps: number;
  readonly maxRequestBytes: number;
  /** The resources shared by long ranges. By default the service creates its own. */
  readonly longRanges?: LongRanges;
}

export class KvService {
  readonly #replica: Replica;
  readonly #options: KvOptions;
  readonly #header: HeaderEncoder;
  readonly #writer = new ReplyWriter();
  readonly #put = new PutView();
  readonly #range = new RangeView();
  readonly #flatTxns: FlatTxnCheck;
  readonly #serveLater: RawUnaryHandler;
  readonly #callers: CallerSource;
  readonly #longRanges: LongRanges;
  readonly #txnReads: TxnReads;

  constructor(replica: Replica, options: KvOptions, callers: CallerSource) {
    this.#replica = replica;
    this.#longRanges = options.longRanges ?? new LongRanges();
    this.#callers = callers;
    const serve: RawUnaryHandler = (call, message, start, end) => {
      this.#range.read(message, start, end);
      this.#serve(call, message, start, end);
    };
    this.#serveLater = failCallOnThrow(failCallOnMalformedRequest(serve));
    this.#options = options;
    this.#flatTxns = new FlatTxnCheck(options.maxTxnOps);
    this.#header = new HeaderEncoder(replica.clusterId, replica.memberId);
    this.#txnReads = new TxnReads(replica, this.#header, this.#longRanges);
  }

  register(server: GrpcServer): void {
    const streams: RangeStreamDependencies = {
      replica: this.#replica,
      header: this.#header,
      callers: this.#callers,
      chunkBytes: this.#options.maxRequestBytes,
      turns: this.#longRanges.turns,
    };
    addRawService(server, KVDefinition, {
      put: (call, message, start, end) => this.#onPut(call, message, start, end),
      range: (call, message, start, end) => this.#onRange(call, message, start, end),
      deleteRange: (call, message, start, end) => this.#onDelete(call, message, start, end),
      txn: (call, message, start, end) => this.#onTxn(call, message, start, end),
      compact: (call, message, start, end) => this.#onCompact(call, message, start, end),
      rangeStream: (call) => new RangeStream(call, streams),
    });
  }

  #onPut(call: RawUnaryCall, message: Buffer, start: number, end: number): void {
    const put = this.#put.read(message, start, end);
    const error = checkPut(
      put.keyEnd - put.keyStart,
      put.valueEnd - put.valueStart,
      put.lease,
      put.ignoreValue,
      put.ignoreLease,
    );
    if (error) {
      refuse(call, error);
      return;
    }
    this.#replica.propose(CommandField.put, call, message, start, end, this.#callers.of(call));
  }

  #onDelete(call: RawUnaryCall, message: Buffer, start: number, end: number): void {
    const request = decodeRequest(DeleteRangeRequest, message, start, end);
    if (request.key.length === 0) {
      refuse(call, EtcdErrors.emptyKey);
      return;
    }
    const principal = this.#callers.of(call);
    this.#replica.propose(CommandField.deleteRange, call, message, start, end, principal);
  }

  #onTxn(call: RawUnaryCall, message: Buffer, start: number, end: number): void {
    if (end - start <= maxInlineTxnBytes) {
      if (this.#flatTxns.isValidWrite(message, start, end)) {
        this.#replica.propose(CommandField.txn, call, message, start, end, this.#callers.of(call));
        return;
      }
      const request = decodeRequest(TxnRequest, message, start, end);
      const error = checkTxn(request, this.#options.maxTxnOps);
      if (error) refuse(call, error);
      else this.#dispatchTxn(call, request, message, start, end);
      return;
    }
    if (hasFarTooManyOperations(message, start, end, this.#options.maxTxnOps)) {
      refuse(call, EtcdErrors.tooManyOperations);
      return;
    }
    const steps = this.#dispatchLargeTxn(call, message, start, end);
    const { writeQueues } = this.#replica;
    let hasMore = false;
    const step = failCallOnThrow(
      failCallOnMalformedRequest(() => {
        hasMore = !call.cancelled && !steps.next().done;
      }),
    );
    const resume = (): void => {
      hasMore = false;
      step(call, message, start, end);
      if (hasMore) this.#longRanges.turns.add(resume);
      else writeQueues.release(call);
    };
    writeQueues.hold(call, resume);
  }

  *#dispatchLargeTxn(call: RawUnaryCall, message: Buffer, start: number, end: number): Steps {
    const request = yield* decodeTxn(message, start, end);
    const error = yield* checkTxnInSteps(request, this.#options.maxTxnOps);
    if (error) refuse(call, error);
    else this.#dispatchTxn(call, request, message, start, end);
  }

  #dispatchTxn(
    call: RawUnaryCall,
    request: TxnRequest,
    message: Buffer,
    start: number,
    end: number,
  ): void {
    if (!isReadOnlyTxn(request)) {
      this.#replica.propose(CommandField.txn, call, message, start, end, this.#callers.of(call));
      return;
    }
    this.#whenReadable(call, isSerializableTxn(request), () => this.#serveTxn(call, request));
  }

  #serveTxn(call: RawUnaryCall, request: TxnRequest): void {
    const { lessor, auth } = this.#replica;
    if (auth.enabled) {
      const principal = this.#callers.of(call);
      const refusal =
        runSteps(checkTxnAuth(auth, lessor, principal, request)) ?? refuseStale(auth, principal);
      if (refusal) {
        refuse(call, refusal);
        return;
      }
    }
    this.#txnReads.serve(call, request);
  }

  #onRange(call: RawUnaryCall, message: Buffer, start: number, end: number): void {
    this.#replica.metrics.ranges.value += 1;
    const range = this.#range.read(message, start, end);
    const keyLength = range.keyEnd - range.keyStart;
    const error = checkRange(keyLength, range.sortOrder, range.sortTarget);
    if (error) {
      refuse(call, error);
      return;
    }
    if (!range.serializable && this.#replica.isLearner) {
      refuse(call, EtcdErrors.notSupportedForLearner);
      return;
    }
    if (range.serializable || this.#replica.canReadNow()) this.#serve(call, message, start, end);
    else this.#replica.readIndex(new PendingRead(this.#serveLater, call, message, start, end));
  }

  /** Serves the request that `#range` has just parsed. */
  #serve(call: RawUnaryCall, message: Buffer, start: number, end: number): void {
    const range = this.#range;
    if (range.isPlainGet) this.#serveGet(call, message.latin1Slice(range.keyStart, range.keyEnd));
    else this.#serveRange(call, decodeRequest(RangeRequest, message, start, end));
  }

  /** Returns whether the caller may read the key. If not, fails the call. */
  #mayGet(call: RawUnaryCall, key: string): boolean {
    const { auth } = this.#replica;
    const principal = this.#callers.of(call);
    const refusal = auth.checkRangeText(principal, key) ?? refuseStale(auth, principal);
    if (refusal) refuse(call, refusal);
    return refusal === undefined;
  }

  /**
   * Serves the most common read, one key at the current revision, by copying the stored KeyValue
   * into the response.
   */
  #serveGet(call: RawUnaryCall, key: string, isPrefetched = false): void {
    const { store, auth, raftTerm } = this.#replica;
    if (auth.enabled && !this.#mayGet(call, key)) return;
    if (!isPrefetched && store.prefetcher.isCold && this.#defersGet(call, key)) return;
    const kv = store.viewCurrent(key);
    const body = { kvs: kv ? [kv] : [], more: false, count: kv ? 1 : 0 };
    const writer = this.#writer;
    writer.begin(this.#header.size(store.currentRevision, raftTerm) + rangeBodySize(body));
    this.#header.write(writer, store.currentRevision, raftTerm);
    writeRangeBody(writer, body);
    writer.sendTo(call);
  }

  /** Returns true if the key is cold. The call is then served after the key has been loaded. */
  #defersGet(call: RawUnaryCall, key: string): boolean {
    const load = this.#replica.store.prefetcher.loadForGet(key);
    void load?.then(() => {
      if (this.#replica.isStopped) refuse(call, EtcdErrors.stopped);
      else serveUnlessCancelled(call, () => this.#serveGet(call, key, true));
    });
    return load !== undefined;
  }

  #serveRange(call: RawUnaryCall, request: RangeRequest): void {
    const { store, raftTerm, auth } = this.#replica;
    const principal = this.#callers.of(call);
    const refusal = auth.checkRange(principal, request.key, request.rangeEnd);
    if (refusal) {
      refuse(call, refusal);
      return;
    }
    /** Fails the call and returns true if users or roles changed while the range was being read. */
    const isRefused = () => {
      const stale = refuseStale(auth, principal);
      if (stale) refuse(call, stale);
      return stale !== undefined;
    };
    const options = rangeOptionsOf(request);
    sendRange(
      store,
      this.#header,
      raftTerm,
      options,
      this.#writer,
      call,
      this.#longRanges,
      isRefused,
    );
  }

  #onCompact(call: RawUnaryCall, message: Buffer, start: number, end: number): void {
    const { physical } = decodeRequest(CompactionRequest, message, start, end);
    const principal = this.#callers.of(call);
    if (!physical) {
      this.#replica.propose(CommandField.compaction, call, message, start, end, principal);
      return;
    }
    this.#compactPhysically(message.subarray(start, end), principal).then(
      (reply) => call.reply(reply, 0, reply.length),
      (error: unknown) => failWith(call, error),
    );
  }

  /**
   * Proposes a compaction and resolves only after the compacted revisions have been removed from
   * disk.
   */
  async #compactPhysically(
    message: Uint8Array,
    principal: AuthInfo | undefined,
  ): Promise<Uint8Array> {
    const reply = await this.#replica.proposeAsync(CommandField.compaction, message, principal);
    await this.#replica.whenCompacted();
    return reply;
  }

  #whenReadable(call: RawUnaryCall, isSerializable: boolean, read: () => void): void {
    const long = this.#longRanges;
    const now = () => serveUnlessCancelled(call, read);
    const onReadable = () => (long.isBusy ? long.turns.add(now) : now());
    if (isSerializable) onReadable();
    else
      this.#replica.readIndex({
        headers: call.headers,
        onReadable,
        fail: (code, text) => call.fail(code, text),
      });
  }
}

function serveUnlessCancelled(call: RawUnaryCall, serve: () => void): void {
  try {
    if (!call.cancelled) serve();
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    failWith(call, error);
  }
}

/** Serves the request in message[start, end). It must not throw. */
type ServeRead<Call> = (call: Call, message: Buffer, start: number, end: number) => void;

/**
 * A linearizable read that waits for its read index. It holds only the call and the position of the
 * encoded request, which is parsed again later. This avoids a promise, a closure and a decoded
 * request for each read.
 */
class PendingRead<Call extends Pick<RawUnaryCall, "cancelled" | "fail" | "headers">>
  implements Reader
{
  readonly #serve: ServeRead<Call>;
  readonly #call: Call;
  readonly #message: Buffer;
  readonly #start: number;
  readonly #end: number;

  constructor(serve: ServeRead<Call>, call: Call, message: Buffer, start: number, end: number) {
    this.#serve = serve;
    this.#call = call;
    this.#message = message;
    this.#start = start;
    this.#end = end;
  }

  get headers(): Reader["headers"] {
    return this.#call.headers;
  }

  onReadable(): void {
    if (!this.#call.cancelled) this.#serve(this.#call, this.#message, this.#start, this.#end);
  }

  fail(code: StatusCode, message: string): void {
    this.#call.fail(code, message);
  }
}
