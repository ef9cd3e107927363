// Implements `--namespace` on decoded messages. It adds a prefix to the keys in requests and strips
// it from responses, so clients never see it.

import { prefixEnd } from "../../base/bytes.ts";
import type {
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from "../../wire/generated/rpc.ts";

interface Keys {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export class Namespace {
  readonly #prefix: Buffer;
  /** The first key after all keys that have the prefix. */
  readonly #end: Buffer;

  /** `prefix` must not be empty. */
  constructor(prefix: string) {
    this.#prefix = Buffer.from(prefix, "utf8");
    this.#end = prefixEnd(this.#prefix) ?? Buffer.alloc(1);
  }

  /**
   * Returns the key with the prefix added. Callers must reject an empty key first if it is invalid.
   */
  key(key: Uint8Array): Buffer {
    return Buffer.concat([this.#prefix, key]);
  }

  /** Returns the key without the prefix. */
  strip(key: Uint8Array): Uint8Array {
    return key.subarray(this.#prefix.length);
  }

  has(key: Uint8Array): boolean {
    return Buffer.compare(key.subarray(0, this.#prefix.length), this.#prefix) === 0;
  }

  keys({ key, rangeEnd }: Keys): Keys {
    if (rangeEnd.length === 0) return { key: this.key(key), rangeEnd };
    const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
    return { key: this.key(key), rangeEnd: isOpen ? this.#end : this.key(rangeEnd) };
  }

  range(request: RangeRequest): RangeRequest {
    return { ...request, ...this.keys(request) };
  }

  put(request: PutRequest): PutRequest {
    return { ...request, key: this.key(request.key) };
  }

  deleteRange(request: DeleteRangeRequest): DeleteRangeRequest {
    return { ...request, ...this.keys(request) };
  }

  txn({ compare, success, failure }: TxnRequest): TxnRequest {
    return {
      compare: compare.map((one): Compare => ({ ...one, ...this.keys(one) })),
      success: success.map((one) => this.#operation(one)),
      failure: failure.map((one) => this.#operation(one)),
    };
  }

  rangeReply(reply: RangeResponse): RangeResponse {
    return { ...reply, kvs: reply.kvs.map((kv) => this.stripKv(kv)) };
  }

  putReply(reply: PutResponse): PutResponse {
    return { ...reply, prevKv: reply.prevKv && this.stripKv(reply.prevKv) };
  }

  deleteReply(reply: DeleteRangeResponse): DeleteRangeResponse {
    return { ...reply, prevKvs: reply.prevKvs.map((kv) => this.stripKv(kv)) };
  }

  txnReply(reply: TxnResponse): TxnResponse {
    return { ...reply, responses: reply.responses.map((one) => this.#reply(one)) };
  }

  stripKv<Kv extends { key: Uint8Array }>(kv: Kv): Kv {
    return { ...kv, key: this.strip(kv.key) };
  }

  #operation({ request }: RequestOp): RequestOp {
    switch (request?.$case) {
      case "requestRange":
        return { request: { ...request, value: this.range(request.value) } };
      case "requestPut":
        return { request: { ...request, value: this.put(request.value) } };
      case "requestDeleteRange":
        return { request: { ...request, value: this.deleteRange(request.value) } };
      case "requestTxn":
        return { request: { ...request, value: this.txn(request.value) } };
      default:
        return { request };
    }
  }

  #reply({ response }: ResponseOp): ResponseOp {
    switch (response?.$case) {
      case "responseRange":
        return { response: { ...response, value: this.rangeReply(response.value) } };
      case "responsePut":
        return { response: { ...response, value: this.putReply(response.value) } };
      case "responseDeleteRange":
        return { response: { ...response, value: this.deleteReply(response.value) } };
      case "responseTxn":
        return { response: { ...response, value: this.txnReply(response.value) } };
      default:
        return { response };
    }
  }
}
