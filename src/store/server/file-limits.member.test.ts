// Tests the limits file on a running member: rates, quotas, invalid files and reloading.

import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { Channel } from "../../rpc/grpc/client/channel.ts";
import { createClient } from "../../rpc/grpc/client/client.ts";
import { type DeepPartial, KVDefinition, type RequestOp } from "../../wire/generated/rpc.ts";
import { parseLimits } from "../config/limits-file.ts";
import { buildServerConfig } from "../config/server-config.ts";
import { type RunningServer, startServer } from "./start-server.ts";

let folder: string;
let server: RunningServer | undefined;
let channel: Channel | undefined;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "portal-limits-"));
});

afterEach(async () => {
  await channel?.close();
  await server?.close();
});

afterAll(() => rm(folder, { recursive: true }));

async function start(limits: string) {
  const file = join(folder, "limits.yaml");
  await writeFile(file, limits);
  const texts = new Map([
    ["data-dir", folder],
    ["listen-client-urls", "http://127.0.0.1:0"],
    ["limits-file", file],
  ] as const);
  const { config } = buildServerConfig("portal", texts);
  server = await startServer(config, silentLogger, { memory: true });
  channel = new Channel(server.clientUrls[0] as string);
  const kv = createClient(KVDefinition, channel);
  const put = async (key: string): Promise<string> => {
    const request = { key: Buffer.from(key), value: Buffer.from("v") };
    return kv.put(request).then(
      () => "ok",
      (error: Error) => error.message,
    );
  };
  const change = (text: string): Promise<void> => writeFile(file, text);
  return { kv, put, change };
}

test("applies a prefix's write rate to puts and transactions, and reloads it when the file changes", async () => {
  const { kv, put, change } = await start(
    "rates:\n  - prefix: /slow/\n    writes-per-second: 0.001\n    write-burst: 2\n",
  );
  expect([await put("/slow/1"), await put("/fast/1")]).toEqual(["ok", "ok"]);
  const operation = (key: string) => ({
    request: { $case: "requestPut" as const, value: { key: Buffer.from(key) } },
  });
  await kv.txn({ success: [operation("/slow/2"), operation("/fast/2")] });
  expect(await put("/slow/3")).toContain(
    'exceeded 0.001 writes per second under "/slow/" (see --limits-file)',
  );
  await expect(kv.txn({ success: [operation("/slow/4")] })).rejects.toThrow(
    "limit reached: exceeded",
  );
  expect(await put("/fast/3")).toBe("ok");
  await kv.range({ key: Buffer.from("/slow/1") });
  await change("rates: [");
  await new Promise((resolve) => setTimeout(resolve, 1200));
  expect(await put("/slow/3")).toContain("limit reached: exceeded");
  await change("rates: []\n");
  await expect.poll(() => put("/slow/3")).toBe("ok");
});

test("applies a read rate to both unary and streamed ranges", async () => {
  const { kv } = await start(
    'rates:\n  - client: "*"\n    reads-per-second: 0.001\n    read-burst: 2\n',
  );
  const key = Buffer.from("a");
  const stream = async (): Promise<void> => {
    for await (const _ of kv.rangeStream({ key }));
  };
  await kv.range({ key });
  await stream();
  const text = "exceeded 0.001 reads per second of client 127.0.0.1";
  await expect(kv.range({ key })).rejects.toThrow(text);
  await expect(stream()).rejects.toThrow(text);
});

test("a key quota allows updates to existing keys, and deletions free it up", async () => {
  const { kv, put } = await start("quotas:\n  - prefix: /app/\n    keys: 3\n");
  for (const key of ["/app/1", "/app/2", "/app/3", "/app/1", "/other"]) {
    expect(await put(key), key).toBe("ok");
  }
  const text =
    'portal: limit reached: the quota of 3 keys under "/app/" is used up (see --limits-file)';
  expect(await put("/app/4")).toContain(text);
  const two = ["/app/2", "/app/5"].map((key) => ({
    request: { $case: "requestPut" as const, value: { key: Buffer.from(key) } },
  }));
  await expect(kv.txn({ success: two })).rejects.toThrow(text);
  await kv.deleteRange({ key: Buffer.from("/app/2") });
  expect(await put("/app/4")).toBe("ok");
});

type Operation = DeepPartial<RequestOp>;

function putOp(key: string): Operation {
  return { request: { $case: "requestPut", value: { key: Buffer.from(key) } } };
}

function getOp(key: string): Operation {
  return { request: { $case: "requestRange", value: { key: Buffer.from(key) } } };
}

function txnOp(success: Operation[], failure: Operation[] = []): Operation {
  return { request: { $case: "requestTxn", value: { success, failure } } };
}

function nestedOp(depth: number, operation: Operation): Operation {
  return depth === 0 ? operation : txnOp([nestedOp(depth - 1, operation)]);
}

/**
 * Returns transactions that each execute `operation` in a different way. They have no comparisons,
 * so their success branches run.
 */
function disguises(operation: Operation) {
  const longer = [getOp("x"), putOp("y"), putOp("z")];
  return [
    { success: [operation], failure: longer },
    { success: [txnOp([operation], longer)] },
    { success: [nestedOp(40, operation)] },
  ];
}

test.each([
  ["a quota", "quotas:\n  - prefix: /app/\n    keys: 1\n", putOp],
  ["a write rate", "rates:\n  - prefix: /app/\n    writes-per-second: 0.001\n", putOp],
  ["a read rate", "rates:\n  - prefix: /app/\n    reads-per-second: 0.001\n", getOp],
])(
  "enforces %s next to a longer branch and in nested transactions",
  async (_, limits, operation) => {
    const { kv } = await start(limits);
    await kv.txn({ success: [operation("/app/1")] });
    for (const txn of disguises(operation("/app/2"))) {
      await expect(kv.txn(txn)).rejects.toThrow(/exceeded .* per second|quota .* is used up/);
    }
  },
);

test("charges a transaction for one of its branches, not both", async () => {
  const { kv, put } = await start(
    "quotas:\n  - prefix: /app/\n    keys: 2\nrates:\n  - writes-per-second: 0.001\n    write-burst: 3\n",
  );
  const either = (first: string, second: string) => txnOp([putOp(first)], [putOp(second)]);
  await kv.txn({
    success: [either("/app/1", "/app/2"), either("/app/3", "/app/4")],
    failure: [putOp("/app/5")],
  });
  expect(await put("/app/1")).toBe("ok");
  expect(await put("/app/1")).toContain("writes per second (see --limits-file)");
});

test("reports the location of each mistake in the file", async () => {
  const of = (value: unknown) => () => parseLimits(value, "limits.yaml");
  expect(of({ rate: [] })).toThrow("limits.yaml: unknown key rate");
  expect(of({ rates: [{ prefix: "a" }] })).toThrow("limits.yaml: rates[0] sets no limit");
  expect(of({ rates: [{ "writes-per-sec": 1 }] })).toThrow("unknown key writes-per-sec");
  expect(of({ rates: [{ "reads-per-second": "many" }] })).toThrow("must be a number above 0");
  expect(of({ quotas: [{ prefix: 7, keys: 1 }] })).toThrow("is not text");
  expect(of({ quotas: { prefix: "a" } })).toThrow("is not a list");
  expect(of(null)()).toEqual({ rates: [], quotas: [] });
  await expect(start("rates: [")).rejects.toThrow("is not valid YAML");
  server = undefined;
});
