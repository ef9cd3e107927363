// Decodes the responses of the KV service for the client. The results equal those of the generated
// decoders, which create a DataView for each message and a bigint for each number. Keys and values
// are views of memory that holds only their own response.

import { unsharedCopy } from "../base/bytes.ts";
import { FieldReader, WireType } from "../base/encoding/varint.ts";
import type { KeyValue } from "./generated/kv.ts";
import {
  KVDefinition,
  type PutResponse,
  type RangeResponse,
  type ResponseHeader,
  ResponseOp,
  type TxnResponse,
} from "./generated/rpc.ts";

/** Returns the KV service with these decoders, for one client. They throw if a response is malformed. */
export function withFastDecoders(): KVDefinition {
  const decoder = new KvResponseDecoder();
  const methods = { ...KVDefinition.methods };
  for (const name of ["range", "put", "txn"] as const) {
    // A response that does not start its buffer lies among the other frames of a socket's read.
    const decode = (bytes: Uint8Array) =>
      decoder[name](new FieldReader(bytes.byteOffset > 0 ? unsharedCopy(bytes) : bytes));
    const responseType = { ...methods[name].responseType, decode };
    Object.assign(methods, { [name]: { ...methods[name], responseType } });
  }
  return { ...KVDefinition, methods };
}

class KvResponseDecoder {
  /** A connection's responses all have the same ids, so each is converted only when it changes. */
  readonly #clusterId = new RepeatedId();
  readonly #memberId = new RepeatedId();

  range(reader: FieldReader): RangeResponse {
    const response: RangeResponse = { header: undefined, kvs: [], more: false, count: 0 };
    while (reader.next()) {
      if (isBytes(reader, 2)) response.kvs.push(keyValueOf(inner(reader)));
      else if (isBytes(reader, 1)) response.header = this.#header(inner(reader));
      else if (isNumber(reader, 3)) response.more = reader.bool();
      else if (isNumber(reader, 4)) response.count = reader.int64();
    }
    return response;
  }

  put(reader: FieldReader): PutResponse {
    const response: PutResponse = { header: undefined, prevKv: undefined };
    while (reader.next()) {
      if (isBytes(reader, 1)) response.header = this.#header(inner(reader));
      else if (isBytes(reader, 2)) response.prevKv = keyValueOf(inner(reader));
    }
    return response;
  }

  txn(reader: FieldReader): TxnResponse {
    const response: TxnResponse = { header: undefined, succeeded: false, responses: [] };
    while (reader.next()) {
      if (isBytes(reader, 1)) response.header = this.#header(inner(reader));
      else if (isNumber(reader, 2)) response.succeeded = reader.bool();
      else if (isBytes(reader, 3)) response.responses.push(this.#operation(reader));
    }
    return response;
  }

  /** Leaves deletes and nested transactions to the generated decoder, which limits their depth. */
  #operation(outer: FieldReader): ResponseOp {
    const reader = inner(outer);
    const hasOneField = reader.next() && reader.position === outer.valueEnd;
    if (hasOneField && isBytes(reader, 1))
      return { response: { $case: "responseRange", value: this.range(inner(reader)) } };
    if (hasOneField && isBytes(reader, 2))
      return { response: { $case: "responsePut", value: this.put(inner(reader)) } };
    return ResponseOp.decode(outer.viewBytes());
  }

  #header(reader: FieldReader): ResponseHeader {
    const header = { clusterId: 0n, memberId: 0n, revision: 0, raftTerm: 0 };
    while (reader.next()) {
      if (isNumber(reader, 1)) header.clusterId = this.#clusterId.read(reader);
      else if (isNumber(reader, 2)) header.memberId = this.#memberId.read(reader);
      else if (isNumber(reader, 3)) header.revision = reader.int64();
      else if (isNumber(reader, 4)) header.raftTerm = reader.uint64();
    }
    return header;
  }
}

class RepeatedId {
  #low = 0;
  #high = 0;
  #id = 0n;

  read(reader: FieldReader): bigint {
    if (reader.low !== this.#low || reader.high !== this.#high) this.#id = reader.uint64Big();
    this.#low = reader.low;
    this.#high = reader.high;
    return this.#id;
  }
}

function keyValueOf(reader: FieldReader): KeyValue {
  let key: Uint8Array | undefined;
  let value: Uint8Array | undefined;
  let createRevision = 0;
  let modRevision = 0;
  let version = 0;
  let lease = 0n;
  while (reader.next()) {
    if (isBytes(reader, 1)) key = reader.viewBytes();
    else if (isNumber(reader, 2)) createRevision = reader.int64();
    else if (isNumber(reader, 3)) modRevision = reader.int64();
    else if (isNumber(reader, 4)) version = reader.int64();
    else if (isBytes(reader, 5)) value = reader.viewBytes();
    else if (isNumber(reader, 6)) lease = reader.int64Big();
  }
  key ??= new Uint8Array(0);
  value ??= new Uint8Array(0);
  return { key, createRevision, modRevision, version, value, lease };
}

function inner({ source, valueStart, valueEnd }: FieldReader): FieldReader {
  return new FieldReader(source, valueStart, valueEnd);
}

function isBytes(reader: FieldReader, field: number): boolean {
  return reader.field === field && reader.wireType === WireType.bytes;
}

function isNumber(reader: FieldReader, field: number): boolean {
  return reader.field === field && reader.wireType === WireType.varint;
}
