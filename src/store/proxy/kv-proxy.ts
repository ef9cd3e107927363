// The proxy's KV service. Writes and linearizable reads always go to the cluster, and serializable
// reads do so only on a cache miss. With `--namespace`, keys are rewritten in both directions.
// Otherwise messages are forwarded unchanged.

import { Status } from "../../base/status.ts";
import { RpcError } from "../../rpc/grpc/rpc-error.ts";
import type { RawUnaryCall, RawUnaryHandler } from "../../rpc/grpc/server-types.ts";
import { EtcdErrors } from "../../wire/errors.ts";
import {
  CompactionRequest,
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  type ResponseHeader,
  type ResponseOp,
  TxnRequest,
  TxnResponse,
} from "../../wire/generated/rpc.ts";
import { writesOfTxn } from "../../wire/txn-writes.ts";
import type { Namespace } from "./namespace.ts";
import type { CachedRange, PendingRead, RangeCache } from "./range-cache.ts";
import { answerWith, optionsFor } from "./relay.ts";
import {
  type ForwardedMetadata,
  forwardedMetadataKey,
  type UnaryOptions,
  type Upstream,
} from "./upstream.ts";

export interface KvProxyOptions {
  readonly namespace: Namespace | undefined;
  /**
   * Whether serializable reads must never return an older revision than one that the proxy has
   * already returned.
   */
  readonly ordersReads: boolean;
}

export interface KvProxyDependencies {
  readonly upstream: Upstream;
  readonly cache: RangeCache;
}

const service = "/etcdserverpb.KV/";
const none = new Uint8Array(0);
/** Number of retries per endpoint when a read reaches a member that lags behind. */
const maxStaleRetries = 5;

export class KvProxy {
  readonly #options: KvProxyOptions;
  readonly #upstream: Upstream;
  readonly #cache: RangeCache;
  /** The newest revision that a client of this proxy has seen. */
  #seenRevision = 0;

  constructor(options: KvProxyOptions, { upstream, cache }: KvProxyDependencies) {
    this.#options = options;
    this.#upstream = upstream;
    this.#cache = cache;
  }

  /** Returns the handlers of the unary KV methods, by path. */
  handlers() {
    return {
      "/etcdserverpb.KV/Range": handlerOf((call, bytes) => this.#onRange(call, bytes)),
      "/etcdserverpb.KV/Put": handlerOf((call, bytes) => this.#onPut(call, bytes)),
      "/etcdserverpb.KV/DeleteRange": handlerOf((call, bytes) => this.#onDelete(call, bytes)),
      "/etcdserverpb.KV/Txn": handlerOf((call, bytes) => this.#onTxn(call, bytes)),
      "/etcdserverpb.KV/Compact": handlerOf((call, bytes) => this.#onCompact(call, bytes)),
    };
  }

  async #onRange(call: RawUnaryCall, bytes: Buffer): Promise<Uint8Array> {
    const request = RangeRequest.decode(bytes);
    const options = optionsFor(call, true);
    const cached = cachedRange(request, options.forwarded);
    if (request.serializable) {
      const known = this.#cache.get(cached.id, request.revision);
      if (known === "compacted") throw errorOf(EtcdErrors.compacted);
      if (known !== undefined) return known;
    }
    const read = this.#cache.beginRead(request.key, request.rangeEnd);
    try {
      const reply = await this.#range(request, bytes, options);
      this.#cache.keep(read, cached, reply);
      return reply;
    } finally {
      this.#cache.drop(read);
    }
  }

  async #range(request: RangeRequest, bytes: Buffer, options: UnaryOptions): Promise<Uint8Array> {
    const { namespace, ordersReads } = this.#options;
    if (namespace === undefined && !ordersReads) return this.#send("Range", bytes, options);
    if (request.key.length === 0) throw errorOf(EtcdErrors.emptyKey);
    const rewritten = namespace ? RangeRequest.encode(namespace.range(request)).finish() : bytes;
    for (let attempt = 1; ; attempt += 1) {
      const reply = RangeResponse.decode(await this.#send("Range", rewritten, options));
      if (!this.#isOlderThanSeen(request, reply.header)) {
        return RangeResponse.encode(namespace ? namespace.rangeReply(reply) : reply).finish();
      }
      if (attempt > maxStaleRetries * this.#upstream.endpoints.length) {
        throw new RpcError(
          Status.UNKNOWN,
          "etcdclient: no cluster members have a revision higher than the previously received revision",
        );
      }
    }
  }

  #isOlderThanSeen(request: RangeRequest, header: ResponseHeader | undefined): boolean {
    if (!this.#options.ordersReads) return false;
    const revision = header?.revision ?? 0;
    if (request.serializable && request.revision === 0 && revision < this.#seenRevision) {
      return true;
    }
    this.#seenRevision = Math.max(this.#seenRevision, revision);
    return false;
  }

  async #onPut(call: RawUnaryCall, bytes: Buffer): Promise<Uint8Array> {
    const request = PutRequest.decode(bytes);
    const { namespace } = this.#options;
    const options = optionsFor(call);
    return this.#write([[request.key, none]], async () => {
      if (namespace === undefined) return this.#send("Put", bytes, options);
      if (request.key.length === 0) throw errorOf(EtcdErrors.emptyKey);
      const rewritten = PutRequest.encode(namespace.put(request)).finish();
      const reply = PutResponse.decode(await this.#send("Put", rewritten, options));
      return PutResponse.encode(namespace.putReply(reply)).finish();
    });
  }

  async #onDelete(call: RawUnaryCall, bytes: Buffer): Promise<Uint8Array> {
    const request = DeleteRangeRequest.decode(bytes);
    const { namespace } = this.#options;
    const options = optionsFor(call);
    return this.#write([[request.key, request.rangeEnd]], async () => {
      if (namespace === undefined) return this.#send("DeleteRange", bytes, options);
      if (request.key.length === 0) throw errorOf(EtcdErrors.emptyKey);
      const rewritten = DeleteRangeRequest.encode(namespace.deleteRange(request)).finish();
      const reply = await this.#send("DeleteRange", rewritten, options);
      const decoded = DeleteRangeResponse.decode(reply);
      return DeleteRangeResponse.encode(namespace.deleteReply(decoded)).finish();
    });
  }

  async #onTxn(call: RawUnaryCall, bytes: Buffer): Promise<Uint8Array> {
    const request = TxnRequest.decode(bytes);
    const { namespace } = this.#options;
    const options = optionsFor(call);
    // Invalidate the compared keys too, because a comparison may reveal to the client that a cached
    // value is stale.
    const touched = request.compare.map(({ key, rangeEnd }): Touched => [key, rangeEnd]);
    for (const { key, rangeEnd = none } of writesOfTxn(request)) touched.push([key, rangeEnd]);
    const reads: ReadInTxn[] = [];
    for (const { request: one } of [...request.success, ...request.failure]) {
      if (one?.$case !== "requestRange") continue;
      const read = this.#cache.beginRead(one.value.key, one.value.rangeEnd);
      reads.push({ operation: one.value, read });
    }
    try {
      const reply = await this.#write(touched, async () => {
        if (namespace === undefined) return this.#send("Txn", bytes, options);
        const rewritten = TxnRequest.encode(namespace.txn(request)).finish();
        const answer = TxnResponse.decode(await this.#send("Txn", rewritten, options));
        return TxnResponse.encode(namespace.txnReply(answer)).finish();
      });
      if (reads.length > 0) this.#keepReads(reads, request, reply, options.forwarded);
      return reply;
    } finally {
      for (const { read } of reads) this.#cache.drop(read);
    }
  }

  #keepReads(
    reads: readonly ReadInTxn[],
    request: TxnRequest,
    bytes: Uint8Array,
    forwarded: ForwardedMetadata,
  ): void {
    const { succeeded, responses, header } = TxnResponse.decode(bytes);
    const operations = succeeded ? request.success : request.failure;
    for (const [at, { request: one }] of operations.entries()) {
      const response: ResponseOp["response"] = responses[at]?.response;
      if (one?.$case !== "requestRange" || response?.$case !== "responseRange") continue;
      const found = reads.find(({ operation }) => operation === one.value);
      if (found === undefined) continue;
      const reply = RangeResponse.encode({ ...response.value, header }).finish();
      this.#cache.keep(found.read, cachedRange(one.value, forwarded), reply);
    }
  }

  async #onCompact(call: RawUnaryCall, bytes: Buffer): Promise<Uint8Array> {
    const { revision } = CompactionRequest.decode(bytes);
    const reply = await this.#send("Compact", bytes, optionsFor(call));
    this.#cache.compact(revision);
    return reply;
  }

  /**
   * Sends a write and invalidates its keys both before and after, because a concurrent read may
   * cache the old state.
   */
  async #write(touched: readonly Touched[], send: () => Promise<Uint8Array>): Promise<Uint8Array> {
    const invalidate = () => {
      for (const [key, end] of touched) this.#cache.invalidate(key, end);
    };
    invalidate();
    try {
      return await send();
    } finally {
      invalidate();
    }
  }

  #send(name: string, bytes: Uint8Array, options: UnaryOptions): Promise<Buffer> {
    return this.#upstream.unary(`${service}${name}`, bytes, options);
  }
}

type Touched = readonly [key: Uint8Array, rangeEnd: Uint8Array];

interface ReadInTxn {
  readonly operation: RangeRequest;
  readonly read: PendingRead;
}

/**
 * Returns the cache key of a request. It ignores `serializable`, so linearizable responses also
 * serve serializable reads.
 */
function cachedRange(request: RangeRequest, forwarded: ForwardedMetadata): CachedRange {
  const bytes = RangeRequest.encode({ ...request, serializable: true }).finish();
  const { key, rangeEnd, revision } = request;
  const credentials = forwardedMetadataKey(forwarded);
  return {
    id: `${credentials}\n${Buffer.from(bytes).toString("latin1")}`,
    key,
    rangeEnd,
    revision,
  };
}

function errorOf({ code, message }: (typeof EtcdErrors)["compacted"]): RpcError {
  return new RpcError(code, message);
}

/** Adapts an async function that resolves to the encoded response. */
function handlerOf(
  handle: (call: RawUnaryCall, bytes: Buffer) => Promise<Uint8Array>,
): RawUnaryHandler {
  return (call, message, start, end) =>
    answerWith(call, handle(call, message.subarray(start, end)));
}
