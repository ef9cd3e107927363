// Tests that a member's readers wait for cold data instead of blocking on it. Each test starts the
// member with empty caches, and counts the synchronous reads that would have reached the disk.

import { afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import type { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type { RawUnaryCall, RawUnaryHandler } from "../../../rpc/grpc/server-types.ts";
import {
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from "../../../wire/generated/rpc.ts";
import { bytes, MemberWorld } from "../../member/testing/member-world.ts";
import { SortOrder, SortTarget } from "../../mvcc/range/range.ts";
import { RecordingSink } from "../../mvcc/testing/watch-fakes.ts";
import { type KvSession, NativeKv } from "../../server/native/native-kv.ts";
import { LsmDatabaseFiles } from "../../storage/lsm/lsm-database-files.ts";
import { PageCacheModel } from "../../storage/testing/page-cache-model.ts";
import { anyCaller } from "../testing/any-caller.ts";
import { KvService } from "./kv-service.ts";

type NativeCall = Parameters<NativeKv["get"]>[0];

const keys = 600;
const cache = new PageCacheModel();
const world = new MemberWorld(1, { flushDelayMs: 60_000, flushChanges: 1e6, snapshotCount: 1e6 });
const handlers = new Map<string, RawUnaryHandler>();
const nameOf = (i: number) => `k/${String(i).padStart(3, "0")}`.padEnd(100, "x");
const prefix = { key: bytes("k/"), rangeEnd: bytes("k0") };
/** The revision at which every key has its first value. */
const firstRevision = keys + 1;

async function open(): Promise<void> {
  const tuning = { isAlwaysCold: true, l0CompactionCommits: 100 };
  const replica = await world.open(new LsmDatabaseFiles(tuning, { disk: cache.wrap(world.disk) }));
  const server = {
    addRawUnary: (path: string, handler: RawUnaryHandler) => handlers.set(path, handler),
    addRawStream: () => {},
  };
  const options = { maxTxnOps: 128, maxRequestBytes: world.options.maxRequestBytes };
  new KvService(replica, options, anyCaller).register(server as unknown as GrpcServer);
}

function call(name: string, request: Uint8Array): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const unary = {
      peer: { address: "10.0.0.1:1" },
      reply: (source: Uint8Array, start: number, end: number) =>
        resolve(Buffer.from(source.subarray(start, end))),
      replyParts: (parts: Uint8Array[]) => resolve(Buffer.concat(parts)),
      fail: (_: number, message: string) => reject(new Error(message)),
    };
    const handler = handlers.get(`/etcdserverpb.KV/${name}`) as RawUnaryHandler;
    handler(unary as unknown as RawUnaryCall, Buffer.from(request), 0, request.length);
  });
}

async function range(request: Partial<RangeRequest>): Promise<RangeResponse> {
  const encoded = RangeRequest.encode(RangeRequest.fromPartial(request)).finish();
  return RangeResponse.decode(await call("Range", encoded));
}

async function txn(request: Parameters<typeof TxnRequest.fromPartial>[0]): Promise<TxnResponse> {
  const encoded = TxnRequest.encode(TxnRequest.fromPartial(request)).finish();
  return TxnResponse.decode(await call("Txn", encoded));
}

/** Watches the prefix with previous values, and returns a function that waits for events. */
function watch(startRevision: number): (events: number) => Promise<void> {
  const sink = new RecordingSink();
  world.replica.watchHub.watch({ ...prefix, prevKv: true, startRevision }, sink);
  return async (events) => {
    while (sink.events.length < events) await world.pass(1);
  };
}

beforeAll(async () => {
  await open();
  for (const value of ["first", "second"]) {
    const put = (_: unknown, i: number) => world.put(nameOf((i * 7) % keys), value.padEnd(1000));
    await Promise.all(Array.from({ length: keys }, put));
  }
  await world.close();
});

beforeEach(async () => {
  await open();
  cache.drop();
});

afterEach(async () => {
  const { blockingReads, loads } = cache;
  await world.close();
  expect(blockingReads).toBe(0);
  expect(loads).toBeGreaterThan(0);
});

test("a get of a cold key lets a later get of a cached key pass", async () => {
  for (let i = 0; i < 2; i++) await range({ key: bytes(nameOf(0)) });
  const order: number[] = [];
  const get = (i: number) => range({ key: bytes(nameOf(i)) }).then(() => order.push(i));
  await Promise.all([300, 0].map(get));
  expect(order).toEqual([0, 300]);
});

test("a get whose load outlasts the member fails as stopped", async () => {
  const refused = expect(range({ key: bytes(nameOf(300)) })).rejects.toThrow("server stopped");
  await world.close();
  await refused;
});

test("a get of the native protocol", async () => {
  const native = new NativeKv({ replica: world.replica, callers: anyCaller, limits: undefined });
  const source = bytes(nameOf(300));
  const found = await new Promise((replyValue, fail) => {
    const get = { source, keyStart: 0, keyEnd: source.length, isPlain: true, replyValue, fail };
    const session: KvSession = {
      enter: () => undefined,
      onReadable: (waiting: NativeCall) => native.answer(waiting, session),
    } as unknown as KvSession;
    native.get(get as unknown as NativeCall, session);
  });
  expect(found).toEqual(world.replica.store.getCurrent(source));
});

test.each<[string, Partial<RangeRequest>, number]>([
  ["all keys", {}, keys],
  ["a page", { limit: 50 }, 50],
  ["a count", { countOnly: true }, 0],
  ["the last keys", { limit: 50, sortOrder: SortOrder.descend }, 50],
  ["a past revision", { revision: firstRevision }, keys],
  ["keys at a past revision", { revision: firstRevision, keysOnly: true }, keys],
  ["a filter", { minModRevision: 2 * keys - 8 }, 10],
  ["a sort by value", { sortTarget: SortTarget.value, sortOrder: SortOrder.ascend, limit: 5 }, 5],
])("a range: %s", async (_, options, length) => {
  const { kvs, count } = await range({ ...prefix, ...options });
  expect([kvs.length, count]).toEqual([length, keys]);
});

test("one key at a past revision", async () => {
  const { kvs } = await range({ key: bytes(nameOf(77)), revision: firstRevision });
  expect(Buffer.from(kvs[0]?.value ?? []).toString()).toMatch(/^first/);
});

test("a read-only transaction", async () => {
  const compare = [{ key: bytes(nameOf(5)), target: 0 as const, result: 1 as const }];
  const success = [{ request: { $case: "requestRange" as const, value: prefix } }];
  expect((await txn({ compare, success })).succeeded).toBe(true);
});

test("a watcher that catches up with previous values", () => watch(firstRevision + 1)(keys));

test("puts and compare-and-swap transactions, with a watcher of previous values", async () => {
  const received = watch(0);
  const swap = (key: Uint8Array) =>
    txn({
      compare: [{ key, target: 0, result: 1 }],
      success: [{ request: { $case: "requestPut", value: { key, value: key } } }],
    });
  const write = (_: unknown, i: number) =>
    i % 2 === 0 ? world.put(nameOf(3 * i), "third") : swap(bytes(nameOf(3 * i)));
  await Promise.all(Array.from({ length: 200 }, write));
  await received(200);
});

test("a transaction that compares a value and returns previous values", async () => {
  const [compared, put, deleted] = [100, 200, 400].map((i) => bytes(nameOf(i + 1))) as [
    Buffer,
    Buffer,
    Buffer,
  ];
  const { succeeded } = await txn({
    compare: [{ key: compared, target: 3, result: 3 }],
    success: [
      { request: { $case: "requestPut", value: { key: put, prevKv: true } } },
      { request: { $case: "requestDeleteRange", value: { key: deleted, prevKv: true } } },
      {
        request: {
          $case: "requestDeleteRange",
          value: { key: bytes("k/5"), rangeEnd: bytes("k/6"), prevKv: true },
        },
      },
    ],
  });
  expect(succeeded).toBe(true);
});
