// Tests a running member's JSON gateway, locks and elections over real sockets.

import fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { Channel } from "../../rpc/grpc/client/channel.ts";
import { createClient } from "../../rpc/grpc/client/client.ts";
import { ElectionDefinition } from "../../wire/generated/election.ts";
import { LockDefinition } from "../../wire/generated/lock.ts";
import { KVDefinition } from "../../wire/generated/rpc.ts";
import type { FlagName } from "../config/flags/flag-table.ts";
import { buildServerConfig } from "../config/server-config.ts";
import { type RunningServer, startServer } from "./start-server.ts";

let server: RunningServer;
let url: string;
let channel: Channel;

beforeAll(async () => {
  const flags: Partial<Record<FlagName, string>> = {
    "data-dir": "unused",
    "listen-client-urls": "http://127.0.0.1:0",
    "advertise-client-urls": "http://127.0.0.1:0",
    "enable-pprof": "true",
    cors: "http://good.example",
  };
  const texts = new Map(Object.entries(flags) as [FlagName, string][]);
  server = await startServer(buildServerConfig("portal", texts).config, silentLogger, {
    memory: true,
    embedded: true,
  });
  url = server.clientUrls[0] as string;
  channel = new Channel(url.replace("http://", ""));
});

afterAll(async () => {
  await channel.close();
  await server.close();
});

const b64 = (text: string) => Buffer.from(text).toString("base64");

function post(path: string, body: string | Uint8Array, init: RequestInit = {}): Promise<Response> {
  return fetch(url + path, { method: "POST", body: body as string, ...init });
}

async function ask(path: string, body: unknown): Promise<Record<string, unknown>> {
  return (await (await post(path, JSON.stringify(body))).json()) as Record<string, unknown>;
}

test("rejects a write from a foreign origin, even without a CORS preflight", async () => {
  const body = JSON.stringify({ key: b64("page"), value: b64("1") });
  const put = async (origin: string) => {
    const headers = { origin, "content-type": "text/plain" };
    return (await post("/v3/kv/put", body, { headers })).status;
  };
  expect(await put("http://evil.example")).toBe(403);
  expect(await put("null")).toBe(403);
  expect(await ask("/v3/kv/range", { key: b64("page") })).not.toHaveProperty("kvs");
  expect(await put("http://good.example")).toBe(200);
  expect(await put(url)).toBe(200);
});

test("serves put, range and watch in JSON", async () => {
  expect(await ask("/v3/kv/put", { key: b64("a"), value: b64("1") })).toHaveProperty("header");
  const { kvs } = await ask("/v3/kv/range", { key: b64("a") });
  expect(kvs).toMatchObject([{ key: b64("a"), value: b64("1"), version: "1" }]);
  const stop = new AbortController();
  const create = JSON.stringify({ create_request: { key: b64("a"), start_revision: 2 } });
  const watch = await post("/v3/watch", create, { signal: stop.signal });
  expect(watch.headers.get("content-type")).toBe("application/json");
  const lines: string[] = [];
  try {
    for await (const chunk of watch.body as AsyncIterable<Uint8Array>) {
      lines.push(...Buffer.from(chunk).toString().split("\n").filter(Boolean));
      if (lines.length >= 2) break;
    }
  } finally {
    stop.abort();
  }
  expect(JSON.parse(lines[0] as string)).toMatchObject({ result: { created: true } });
  expect(JSON.parse(lines[1] as string).result.events).toHaveLength(1);
});

test("delivers events larger than any buffer to a slow reader", async () => {
  const value = Buffer.alloc(1_000_000, 1).toString("base64");
  const stop = new AbortController();
  const create = JSON.stringify({ create_request: { key: b64("slow") } });
  const watch = await post("/v3/watch", create, { signal: stop.signal });
  const reader = (watch.body as ReadableStream<Uint8Array>).getReader();
  await reader.read();
  for (let i = 0; i < 12; i++) await ask("/v3/kv/put", { key: b64("slow"), value });
  let events = 0;
  // A chunk may end in the middle of the field name.
  for (let rest = ""; events < 12; ) {
    const { value: chunk } = await reader.read();
    const text = rest + Buffer.from(chunk as Uint8Array).toString("latin1");
    events += text.split('"mod_revision"').length - 1;
    rest = text.slice(-13);
  }
  stop.abort();
  expect(events).toBe(12);
});

test("reports an error as an HTTP status and one JSON object", async () => {
  const tell = async (path: string, body: string, init?: RequestInit) => {
    const reply = await post(path, body, init);
    return [reply.status, await reply.json()];
  };
  expect(await tell("/v3/kv/put", "{")).toEqual([400, { code: 3, message: "unexpected EOF" }]);
  expect(await tell("/v3/nothing", "{}")).toEqual([404, { code: 5, message: "Not Found" }]);
  const header = { headers: { "grpc-timeout": "soon" } };
  expect(await tell("/v3/kv/range", "{}", header)).toMatchObject([400, { code: 3 }]);
  const get = await fetch(`${url}/v3/kv/range`);
  expect([get.status, await get.json()]).toEqual([
    501,
    { code: 12, message: "Method Not Allowed" },
  ]);
  const large = await post("/v3/kv/put", Buffer.alloc(9_000_000, 0x20));
  expect(large.status).toBe(413);
});

test("sends CORS headers only to the allowed origins", async () => {
  const from = async (origin: string) =>
    (await post("/v3/kv/range", "{}", { headers: { origin } })).headers.get(
      "access-control-allow-origin",
    );
  expect(await from("http://good.example")).toBe("http://good.example");
  expect(await from("http://bad.example")).toBeNull();
});

test("responds with JSON to arbitrary bodies and headers, and keeps serving", async () => {
  const paths = ["/v3/kv/txn", "/v3/watch", "/v3/lease/keepalive", "/v3/auth/user/add", "/v3/%"];
  const shapes = [
    fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes)),
    fc.json({ maxDepth: 6 }).map((json) => Buffer.from(json)),
    fc
      .bigInt()
      .map((big) => Buffer.from(`{"ID":${big},"key":"YQ==","compare":[{"version":${big}}]}`)),
    fc
      .tuple(fc.constantFrom('{"success":[{"request_txn":', "[", '{"a":'), fc.nat(3000))
      .map(([open, depth]) => Buffer.from(open.repeat(depth))),
  ];
  const header = fc.stringMatching(/^[\x20-\x7e]{0,40}$/);
  await fc.assert(
    fc.asyncProperty(
      fc.constantFrom(...paths),
      fc.oneof(...shapes),
      header,
      async (path, body, text) => {
        const signal = AbortSignal.timeout(200);
        const headers = { authorization: text, "grpc-metadata-x": text, "grpc-timeout": "100m" };
        try {
          const reply = await post(path, body, { signal, headers });
          const lines = (await reply.text()).split("\n").filter(Boolean);
          for (const line of lines) JSON.parse(line);
        } catch (error) {
          // A valid watch request never finishes, so it times out.
          if ((error as Error).name !== "TimeoutError") throw error;
        }
      },
    ),
    { numRuns: 150, seed: 3 },
  );
  expect((await fetch(`${url}/health`)).status).toBe(200);
});

test("grants a lock to waiters in the order of their arrival", async () => {
  const lock = createClient(LockDefinition, channel);
  const name = Buffer.from("order");
  const first = await lock.lock({ name });
  const order: number[] = [];
  const waiting: Promise<unknown>[] = [];
  for (let i = 0; i < 5; i++) {
    const turn = lock.lock({ name }).then(async ({ key }) => {
      order.push(i);
      await lock.unlock({ key });
    });
    waiting.push(turn);
    await expect.poll(() => keysUnder("order/")).toBe(i + 2);
  }
  await lock.unlock({ key: first.key });
  await Promise.all(waiting);
  expect(order).toEqual([0, 1, 2, 3, 4]);
  expect(await keysUnder("order/")).toBe(0);
});

test("deletes the key of a lock or election waiter that cancels", async () => {
  const lock = createClient(LockDefinition, channel);
  const election = createClient(ElectionDefinition, channel);
  const name = Buffer.from("gone");
  await lock.lock({ name });
  await election.campaign({ name: Buffer.from("seat"), value: Buffer.from("1") });
  const stop = new AbortController();
  const waits = [
    lock.lock({ name }, { signal: stop.signal }),
    election.campaign({ name: Buffer.from("seat") }, { signal: stop.signal }),
  ];
  await expect.poll(() => keysUnder("gone/")).toBe(2);
  await expect.poll(() => keysUnder("seat/")).toBe(2);
  stop.abort();
  const results = await Promise.allSettled(waits);
  expect(results.every(({ status }) => status === "rejected")).toBe(true);
  await expect(lock.lock({ name }, { timeoutMs: 300 })).rejects.toThrow();
  await expect.poll(() => keysUnder("gone/")).toBe(1);
  await expect.poll(() => keysUnder("seat/")).toBe(1);
});

test("an observer sees the leader, its proclamations and its successor", async () => {
  const election = createClient(ElectionDefinition, channel);
  const name = Buffer.from("seen");
  const stop = new AbortController();
  const seen: string[] = [];
  const observing = (async () => {
    for await (const { kv } of election.observe({ name }, { signal: stop.signal })) {
      seen.push(Buffer.from(kv?.value as Uint8Array).toString());
    }
  })().catch(() => {});
  const { leader } = await election.campaign({ name, value: Buffer.from("a") });
  await expect.poll(() => seen).toEqual(["a"]);
  await election.proclaim({ leader, value: Buffer.from("b") });
  await expect.poll(() => seen).toEqual(["a", "b"]);
  const next = election.campaign({ name, value: Buffer.from("c") });
  await election.resign({ leader });
  await next;
  await expect.poll(() => seen).toEqual(["a", "b", "c"]);
  await expect(election.proclaim({ leader, value: Buffer.from("d") })).rejects.toMatchObject({
    code: 2,
    message: "election: not leader",
  });
  stop.abort();
  await observing;
});

test("takes one CPU profile at a time, and serves /debug/vars", async () => {
  const page = (path: string) => fetch(`${url}${path}`);
  const [one, two] = await Promise.all([
    page("/debug/pprof/profile?seconds=0.2"),
    page("/debug/pprof/profile?seconds=0.2"),
  ]);
  expect([one.status, two.status].sort()).toEqual([200, 429]);
  const profile = (await (one.status === 200 ? one : two).json()) as { nodes: unknown[] };
  expect(profile.nodes.length).toBeGreaterThan(0);
  expect((await page("/debug/pprof/profile?seconds=1000")).status).toBe(400);
  const vars = (await (await page("/debug/vars")).json()) as Record<string, unknown>;
  expect(vars).toHaveProperty("memstats.Alloc");
  expect(vars["raft.status"]).toMatchObject({ raftState: "StateLeader" });
});

test("/debug/vars masks the passwords on the command line", async ({ onTestFinished }) => {
  const { argv } = process;
  onTestFinished(() => {
    process.argv = argv;
  });
  const flags = ["--discovery-password", "hunter2", "--discovery-user=ann:hunter2"];
  process.argv = ["portal", ...flags, "--discovery-endpoints=http://ann:hunter2@host"];
  const { cmdline } = (await (await fetch(`${url}/debug/vars`)).json()) as { cmdline: string[] };
  expect(cmdline).toHaveLength(process.argv.length);
  expect(cmdline.join()).not.toContain("hunter2");
});

async function keysUnder(prefix: string): Promise<number> {
  const key = Buffer.from(prefix);
  const rangeEnd = Buffer.from(prefix.replace(/\/$/, "0"));
  const kv = createClient(KVDefinition, channel);
  return (await kv.range({ key, rangeEnd, countOnly: true })).count;
}
