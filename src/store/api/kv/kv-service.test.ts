// Tests that the KV service gives a clear response to malformed and extreme requests.

import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { Status } from "../../../base/status.ts";
import type { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type { RawUnaryCall, RawUnaryHandler } from "../../../rpc/grpc/server-types.ts";
import { EtcdErrors } from "../../../wire/errors.ts";
import {
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from "../../../wire/generated/rpc.ts";
import { CommandField } from "../../member/apply/command-field.ts";
import { decodeTxn } from "../../member/apply/decode-txn.ts";
import { MemberWorld } from "../../member/testing/member-world.ts";
import { anyCaller } from "../testing/any-caller.ts";
import { KvService } from "./kv-service.ts";

let world: MemberWorld;
const handlers = new Map<string, RawUnaryHandler>();

beforeEach(async () => {
  world = new MemberWorld();
  const replica = await world.open();
  const server = {
    addRawUnary: (path: string, handler: RawUnaryHandler) => handlers.set(path, handler),
    addRawStream: () => {},
  };
  const options = { maxTxnOps: 128, maxRequestBytes: world.options.maxRequestBytes };
  new KvService(replica, options, anyCaller).register(server as unknown as GrpcServer);
  for (const key of ["a", "b", "c"]) await world.put(key, "1");
});

afterEach(async () => {
  await world.close();
});

type Answer = { readonly reply: Buffer } | { readonly code: number; readonly message: string };

function call(name: string, request: Uint8Array): Promise<Answer> {
  return new Promise((resolve) => {
    const unary = {
      cancelled: false,
      peer: { address: "10.0.0.1:1" },
      reply: (source: Uint8Array, start: number, end: number) =>
        resolve({ reply: Buffer.from(source.slice(start, end)) }),
      fail: (code: number, message: string) => resolve({ code, message }),
    };
    const message = Buffer.from(request);
    const handler = handlers.get(`/etcdserverpb.KV/${name}`) as RawUnaryHandler;
    handler(unary as unknown as RawUnaryCall, message, 0, message.length);
  });
}

/** Returns a transaction nested `depth` levels deep. */
function nested(depth: number): Buffer {
  let inner = Buffer.from([0x12, 0x07, 0x12, 0x05, 0x0a, 0x01, 0x6b, 0x12, 0x00]);
  for (let i = 0; i < depth; i++) inner = field(2, field(4, inner));
  return inner;
}

function field(number: number, bytes: Uint8Array): Buffer<ArrayBuffer> {
  const head = [number * 8 + 2];
  let length = bytes.length;
  for (; length >= 0x80; length >>>= 7) head.push((length & 0x7f) | 0x80);
  return Buffer.concat([Buffer.from([...head, length]), bytes]);
}

const { tooManyOperations, futureRevision, requestTooLarge } = EtcdErrors;

describe("hostile requests", () => {
  it("allows nesting only up to the operation limit", async () => {
    expect(await call("Txn", nested(126))).toHaveProperty("reply");
    expect(await call("Txn", nested(128))).toEqual(tooManyOperations);
    for (const depth of [300, 5000]) {
      expect(await call("Txn", nested(depth))).toMatchObject({ code: Status.INTERNAL });
    }
  });

  it("rejects a transaction with 100,000 operations", async () => {
    const success = Array.from({ length: 100_000 }, () => ({}));
    const txn = TxnRequest.encode(TxnRequest.fromPartial({ success })).finish();
    expect(await call("Txn", txn)).toEqual(tooManyOperations);
  });

  it("handles extreme int64 values", async () => {
    const maxInt64 = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f];
    const minInt64 = [0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x01];
    const all = [0x0a, 0x01, 0x61, 0x12, 0x01, 0x7a];
    for (const limit of [maxInt64, minInt64]) {
      const answer = await call("Range", Buffer.from([...all, 0x18, ...limit]));
      expect("reply" in answer && RangeResponse.decode(answer.reply).kvs).toHaveLength(3);
    }
    expect(await call("Range", Buffer.from([...all, 0x20, ...maxInt64]))).toEqual(futureRevision);
    expect(await call("Range", Buffer.from([...all, 0x20, ...minInt64]))).toHaveProperty("reply");
    expect(await call("Compact", Buffer.from([0x08, ...maxInt64]))).toEqual(futureRevision);
    expect(await call("Compact", Buffer.from([0x08, ...minInt64]))).toEqual(EtcdErrors.compacted);
  });

  it("rejects malformed protobuf in every method", async () => {
    const broken = [[0xff], [0x0a, 0x05, 0x01], [0x0a, ...Array(11).fill(0xff)], [0x80]];
    for (const name of ["Put", "Range", "DeleteRange", "Txn", "Compact"]) {
      for (const request of broken) {
        const answer = await call(name, Buffer.from(request));
        expect(answer).toMatchObject({
          code: Status.INTERNAL,
          message: expect.stringContaining("grpc: error unmarshalling request: "),
        });
      }
    }
  });

  it("rejects a request that is too large", async () => {
    const value = Buffer.alloc(world.options.maxRequestBytes + 1);
    expect(await call("Put", Buffer.concat([field(1, Buffer.from("k")), field(2, value)]))).toEqual(
      requestTooLarge,
    );
  });

  it("accepts keys that are not valid UTF-8", async () => {
    const key = Buffer.from([0xff, 0xc0, 0x00]);
    expect(await call("Put", field(1, key))).toHaveProperty("reply");
    const request = RangeRequest.encode(RangeRequest.fromPartial({ key })).finish();
    const answer = await call("Range", request);
    const kvs = "reply" in answer ? RangeResponse.decode(answer.reply).kvs : [];
    expect(kvs.map((kv) => Buffer.from(kv.key))).toEqual([key]);
  });
});

it("a long read-only transaction yields to other requests and reads the state at its start", async () => {
  const value = "v".repeat(70_000);
  for (let i = 100; i < 200; i++) await world.put(`k/${i}`, value);
  const prefix = { key: Buffer.from("k/"), rangeEnd: Buffer.from("k0") };
  const request = TxnRequest.fromPartial({
    compare: [
      { ...prefix, target: 3, targetUnion: { $case: "value", value: Buffer.from(value) } },
      { key: Buffer.from("k/199"), targetUnion: { $case: "version", value: 1n } },
    ],
    success: [prefix, { key: Buffer.from("k/199") }].map((range) => ({
      request: { $case: "requestRange", value: range },
    })),
  });
  const { revision } = world.replica.header();
  const answer = call("Txn", TxnRequest.encode(request).finish());
  const others = world.delete("k/", "k0").then(() => world.compact(revision + 1));
  expect(await Promise.race([answer, others.then(() => "others")])).toBe("others");
  const { header, responses } = TxnResponse.decode(((await answer) as { reply: Buffer }).reply);
  expect(header?.revision).toBe(revision);
  const kvs = responses.flatMap(({ response }) =>
    response?.$case === "responseRange" ? response.value.kvs : [],
  );
  expect(kvs.filter((kv) => Buffer.from(kv.value).toString() === value).length).toBe(101);
});

it("a transaction with thousands of operations is decoded incrementally, or rejected early if over the limit", async () => {
  const keys = Array.from({ length: 2000 }, (_, i) => Buffer.from(`many/${i}`));
  const success = keys.map((key) => ({
    request: { $case: "requestPut" as const, value: { key } },
  }));
  const request = TxnRequest.fromPartial({ compare: keys.map((key) => ({ key })), success });
  const message = Buffer.from(TxnRequest.encode(request).finish());
  expect(await call("Txn", message)).toEqual(tooManyOperations);
  expect([...decodeTxn(message, 0, message.length)]).toHaveLength(7);
  await expect(
    world.replica.proposeAsync(CommandField.txn, message.subarray(0, -3)),
  ).rejects.toThrow("malformed");
  expect((await world.txn(request)).responses).toHaveLength(2000);
  expect(world.all()).toHaveLength(2003);
});
