// Tests the two range results in which Portal deliberately differs from etcd 3.7, on every path to
// the store.

import { afterAll, beforeAll, expect, test } from "vitest";
import { Portal } from "../../portal.ts";
import { NativeClient } from "../../rpc/native/native-client.ts";
import type { RangeRequest } from "../../wire/generated/rpc.ts";
import { connectTransport, type Transport } from "../connection/grpc-transport.ts";

type Found = { readonly key: Uint8Array; readonly value?: Uint8Array; readonly lease?: bigint };
type Request = Partial<RangeRequest> & Pick<RangeRequest, "key" | "rangeEnd">;

const span = { key: Buffer.from("k/"), rangeEnd: Buffer.from("k0") };
let portal: Portal;
let transport: Transport;
let native: NativeClient;
let lease: bigint;
let leasedRevision: number;

beforeAll(async () => {
  portal = await Portal.start({ memory: true, flags: { "listen-native-urls": "127.0.0.1:0" } });
  const { client, endpoints, nativeEndpoints } = portal;
  const limits = { connectTimeoutMs: 60_000, maxReceiveMessageBytes: 1024 * 1024 };
  transport = connectTransport({ endpoints, tls: undefined, ...limits });
  native = await NativeClient.connect({ address: nativeEndpoints });
  lease = (await client.lease({ ttlMs: 600_000, keepAlive: false })).id;
  await client.put("k/c", "1", { lease });
  await client.put("k/b", "2");
  leasedRevision = (await client.put("k/a", "3", { lease })).revision;
  await client.put("k/a", "4");
});

afterAll(async () => {
  await Promise.all([transport.close(), native.close()]);
  await portal.close();
});

async function readInTxn(value: Request, writes: boolean): Promise<readonly Found[]> {
  const put = { request: { $case: "requestPut", value: { key: Buffer.from("other") } } } as const;
  const read = { request: { $case: "requestRange", value } } as const;
  const { responses } = await transport.kv.txn({ success: writes ? [read, put] : [read] });
  const response = responses[0]?.response;
  return response?.$case === "responseRange" ? response.value.kvs : [];
}

const paths: Record<string, (request: Request) => Promise<readonly Found[]>> = {
  Range: async (request) => (await transport.kv.range(request)).kvs,
  "a read-only transaction": (request) => readInTxn(request, false),
  "a transaction that writes": (request) => readInTxn(request, true),
  RangeStream: async (request) => {
    const kvs: Found[] = [];
    for await (const { rangeResponse } of transport.kv.rangeStream(request))
      kvs.push(...(rangeResponse?.kvs ?? []));
    return kvs;
  },
  "the native protocol": async (request) => (await native.range(request as never)).kvs,
  "the JSON gateway": async (request) => {
    const [key, rangeEnd] = [request.key, request.rangeEnd].map((one) => btoa(String(one)));
    const body = JSON.stringify({ ...request, key, rangeEnd });
    const response = await fetch(`${portal.endpoints[0]}/v3/kv/range`, { method: "POST", body });
    const { kvs } = (await response.json()) as { kvs: Record<string, string>[] };
    return kvs.map(({ key = "", value = "", lease = 0 }) => ({
      key: Buffer.from(key, "base64"),
      value: Buffer.from(value, "base64"),
      lease: BigInt(lease),
    }));
  },
};

test.each(Object.entries(paths))("a keys-only read reports leases: %s", async (_, read) => {
  const leasesOf = async (more: Partial<RangeRequest>) => {
    const kvs = await read({ ...span, keysOnly: true, ...more });
    expect(kvs.filter(({ value }) => value?.length)).toEqual([]);
    return kvs.map((kv) => kv.lease);
  };
  expect(await leasesOf({})).toEqual([0n, 0n, lease]);
  expect(await leasesOf({ revision: leasedRevision })).toEqual([lease, 0n, lease]);
  expect(await leasesOf({ sortTarget: 2, limit: 2 })).toEqual([lease, 0n]);
  expect(await leasesOf({ key: Buffer.from("k/c"), rangeEnd: Buffer.alloc(0) })).toEqual([lease]);
});

test.each(Object.entries(paths))(
  "a sort target without an order sorts all keys before the limit applies: %s",
  async (_, read) => {
    for (const sortTarget of [2, 3, 4] as const) {
      const kvs = await read({ ...span, sortTarget, limit: 1 });
      expect(kvs.map(({ key }) => String(Buffer.from(key)))).toEqual(["k/c"]);
    }
  },
);

test("RangeStream returns values of mixed sizes in chunks that span several buffers", async () => {
  const sizes = [0, 100, 9000, 255, 70_000];
  const values = Array.from({ length: 60 }, (_, i) => "".padEnd(sizes[i % 5] as number, `${i};`));
  await Promise.all(values.map((value, i) => portal.client.put(`~mixed/${100 + i}`, value)));
  const chunks = [];
  for await (const chunk of portal.client.kv.stream({ prefix: "~mixed/" })) chunks.push(chunk);
  expect(chunks.flatMap(({ kvs }) => kvs.map((kv) => kv.text))).toEqual(values);
  expect(chunks.map(({ kvs }) => kvs.length)).toEqual([10, 20, 30]);
  expect(chunks.map(({ count }) => count)).toEqual([0, 0, 60]);
});
