// Adds the keys of a KV request to the open audit record.
//
// Each request is parsed by the same view or decoder that executes it. A parser of its own could read
// an unusual encoding differently, and a client could then hide a write from the log.

import { asBuffer, emptyBytes, latin1 } from "../../../base/bytes.ts";
import { FieldReader } from "../../../base/encoding/varint.ts";
import { decodeRequest } from "../../../wire/decode-request.ts";
import { type FlatList, type FlatOperation, FlatTxnView } from "../../../wire/flat-txn.ts";
import { DeleteRangeRequest, type RequestOp, TxnRequest } from "../../../wire/generated/rpc.ts";
import { PutView, RangeView } from "../../../wire/kv-requests.ts";
import { maxInlineTxnBytes } from "../../member/apply/decode-txn.ts";
import { hasFarTooManyOperations } from "../kv/txn-check.ts";
import { touches } from "../limits/key-uses.ts";
import type { RecordWriter } from "./record-writer.ts";

export interface RequestKeysOptions {
  /** The prefixes whose reads are recorded. */
  readonly readPrefixes: readonly string[];
  readonly maxTxnOps: number;
}

/** The fields of TxnResponse and DeleteRangeResponse, which a member writes in ascending order. */
const ReplyField = { succeeded: 2, deleted: 2, responses: 3 } as const;

export class RequestKeys {
  readonly #prefixes: readonly string[];
  readonly #maxTxnOps: number;
  readonly #writer: RecordWriter;
  readonly #put = new PutView();
  readonly #range = new RangeView();
  readonly #flat = new FlatTxnView();
  #listsAllReads = false;

  constructor(options: RequestKeysOptions, writer: RecordWriter) {
    this.#prefixes = options.readPrefixes.map((prefix) => latin1(Buffer.from(prefix)));
    this.#maxTxnOps = options.maxTxnOps;
    this.#writer = writer;
  }

  /** Reports whether a key or a range touches a prefix whose reads are recorded. */
  isAudited(key: Uint8Array, rangeEnd: Uint8Array): boolean {
    if (this.#prefixes.length === 0) return false;
    const use = { isWrite: false, key: latin1(key), end: latin1(rangeEnd) };
    return this.#prefixes.some((prefix) => touches(use, prefix));
  }

  /**
   * Adds the writes and the audited reads, and returns false if there are none. Without a `reply`,
   * these are the operations of all branches. Throws a StatusError for a malformed request.
   */
  write(
    kind: "put" | "delete" | "range" | "txn",
    source: Buffer,
    start: number,
    end: number,
    reply: FieldReader | undefined,
    listsAllReads: boolean,
  ): boolean {
    this.#listsAllReads = listsAllReads;
    if (kind === "put") {
      const { keyStart, keyEnd, lease } = this.#put.read(source, start, end);
      this.#writer.key("put", source, keyStart, keyEnd);
      this.#writer.keyLease(lease);
    } else if (kind === "delete") {
      this.#delete(decodeRequest(DeleteRangeRequest, source, start, end), reply);
    } else if (kind === "range") {
      const { keyStart, keyEnd, rangeEndStart, rangeEndEnd } = this.#range.read(source, start, end);
      this.#read(source.subarray(keyStart, keyEnd), source.subarray(rangeEndStart, rangeEndEnd));
    } else if (this.#flat.read(source, start, end)) {
      const hasSucceeded = reply && readSucceeded(reply);
      if (hasSucceeded !== false) this.#flatBranch(this.#flat.success, source, reply);
      if (hasSucceeded !== true) this.#flatBranch(this.#flat.failure, source, reply);
    } else if (
      end - start <= maxInlineTxnBytes ||
      !hasFarTooManyOperations(source, start, end, this.#maxTxnOps)
    ) {
      this.#txn(decodeRequest(TxnRequest, source, start, end), reply);
    }
    return this.#writer.hasKeys;
  }

  #flatBranch(operations: FlatList<FlatOperation>, source: Buffer, reply?: FieldReader): void {
    for (let at = 0; at < operations.length; at++) {
      const { kind, keyStart, keyEnd, lease } = operations.at(at);
      if (kind === "get") this.#read(source.subarray(keyStart, keyEnd), emptyBytes);
      else this.#writer.key(kind, source, keyStart, keyEnd);
      if (kind === "put") this.#writer.keyLease(lease);
      if (kind === "delete" && reply) this.#writer.keyDeleted(readDeleted(responseAt(reply)));
      reply?.next();
    }
  }

  #txn({ compare, success, failure }: TxnRequest, reply: FieldReader | undefined): void {
    // A comparison with a value discloses something about that value.
    for (const { key, rangeEnd, targetUnion } of compare)
      if (targetUnion?.$case === "value") this.#read(key, rangeEnd);
    const hasSucceeded = reply && readSucceeded(reply);
    if (hasSucceeded !== false) this.#branch(success, reply);
    if (hasSucceeded !== true) this.#branch(failure, reply);
  }

  #branch(operations: readonly RequestOp[], reply: FieldReader | undefined): void {
    for (const { request } of operations) {
      if (request?.$case === "requestPut") {
        const { key, lease } = request.value;
        this.#writer.key("put", asBuffer(key), 0, key.length);
        this.#writer.keyLease(lease);
      } else if (request?.$case === "requestRange") {
        this.#read(request.value.key, request.value.rangeEnd);
      } else if (request?.$case === "requestTxn") {
        this.#txn(request.value, reply && responseAt(reply));
      } else if (request) {
        this.#delete(request.value, reply && responseAt(reply));
      }
      reply?.next();
    }
  }

  #delete({ key, rangeEnd }: DeleteRangeRequest, reply: FieldReader | undefined): void {
    this.#writer.range("delete", asBuffer(key), asBuffer(rangeEnd));
    if (reply) this.#writer.keyDeleted(readDeleted(reply));
  }

  #read(key: Uint8Array, rangeEnd: Uint8Array): void {
    if (this.#listsAllReads || this.isAudited(key, rangeEnd))
      this.#writer.range("read", asBuffer(key), asBuffer(rangeEnd));
  }
}

/** Reads a TxnResponse up to its first response. */
function readSucceeded(reply: FieldReader): boolean {
  let hasSucceeded = false;
  while (reply.next() && reply.field !== ReplyField.responses)
    if (reply.field === ReplyField.succeeded) hasSucceeded = reply.bool();
  return hasSucceeded;
}

/** Returns a reader of the message inside the ResponseOp at which `reply` stands. */
function responseAt({ source, valueStart, valueEnd }: FieldReader): FieldReader {
  const response = new FieldReader(source, valueStart, valueEnd);
  return response.next()
    ? response.reset(source, response.valueStart, response.valueEnd)
    : response;
}

function readDeleted(reply: FieldReader): number {
  while (reply.next()) if (reply.field === ReplyField.deleted) return reply.int64();
  return 0;
}
