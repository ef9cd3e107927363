// Runs the gRPC proxy between real clients and a real member, and checks its caching, watch
// coalescing and forwarding.

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { silentLogger } from "../src/base/log/logger.ts";
import { runCommandLine } from "../src/cli/cli.ts";
import { testIo } from "../src/cli/testing/test-io.ts";
import { Client } from "../src/client/client.ts";
import { prefix } from "../src/index.ts";
import { ManualClock } from "../src/io/testing/manual-clock.ts";
import { Portal } from "../src/portal.ts";
import { Channel } from "../src/rpc/grpc/client/channel.ts";
import { GrpcServer } from "../src/rpc/grpc/server/server.ts";
import { GrpcProxy, type GrpcProxyOptions } from "../src/store/proxy/grpc-proxy.ts";
import { EtcdErrors } from "../src/wire/errors.ts";
import { type WatchCreateRequest, WatchRequest, WatchResponse } from "../src/wire/generated/rpc.ts";
import { connect } from "./support/etcd-client.mjs";
import { freePorts } from "./support/free-ports.mjs";

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).reverse()) await close();
});

async function start(options: Partial<GrpcProxyOptions> = {}, flags = {}) {
  const portal = await Portal.start({ memory: true, flags });
  cleanups.push(() => portal.close());
  const cacheClock = new ManualClock();
  const proxy = new GrpcProxy(
    {
      listen: { host: "127.0.0.1", port: 0 },
      metrics: undefined,
      tls: undefined,
      endpoints: portal.endpoints.map((url) => url.replace("http://", "")),
      syncIntervalMs: 0,
      channel: {},
      selfTls: undefined,
      namespace: "",
      ordersReads: false,
      logsCalls: false,
      keepalive: undefined,
      keepaliveMinTimeMs: 5_000,
      maxConcurrentStreams: 1_000,
      advertised: "proxy.example:2379",
      resolverPrefix: "",
      resolverTtlSeconds: 0,
      ...options,
    },
    silentLogger,
    cacheClock,
  );
  await proxy.open();
  cleanups.push(() => proxy.close());
  const url = `http://127.0.0.1:${proxy.port}`;
  const clientOf = (name?: string) => {
    const auth = name === undefined ? {} : { auth: { name, password: name } };
    const client = new Client({ endpoints: [url], ...auth });
    cleanups.push(() => client.close());
    return client;
  };
  const metric = async (name: string) => {
    const page = await (await fetch(`${url}/proxy/metrics`)).text();
    return Number(new RegExp(`^etcd_grpc_proxy_${name} (\\S+)$`, "m").exec(page)?.[1]);
  };
  return { portal, url, clientOf, metric, cacheClock };
}

test("caches serializable reads until it forwards a write to the key", async () => {
  const { portal, clientOf, metric } = await start();
  const client = clientOf();
  await client.put("k", "1");
  expect((await client.get("k"))?.text).toBe("1");
  await portal.client.put("k", "2");
  expect((await client.get("k", { serializable: true }))?.text).toBe("1");
  expect(await metric("cache_hits_total")).toBe(1);
  expect((await client.get("k"))?.text).toBe("2");
  await client.put("k", "3");
  expect((await client.get("k", { serializable: true }))?.text).toBe("3");
});

test("relays the party that a call is made for", async () => {
  const folder = mkdtempSync(join(tmpdir(), "portal-proxy-"));
  cleanups.push(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "audit.log");
  const { clientOf } = await start({}, { "audit-log": file });
  await clientOf().onBehalfOf({ name: "REST user bob", address: "10.0.0.1:5" }).put("k", "1");
  await expect
    .poll(() => readFileSync(file, "utf8"))
    .toContain('"onBehalfOf":"REST user bob","onBehalfOfAddress":"10.0.0.1:5"');
});

test.each([
  ["du", /a\/ +\(9\d% in b\/\).*other keys, history and overhead/s],
  ["cluster top", /the endpoint is a gRPC proxy/],
])("%s allows for what a proxy hides", async (command, expected) => {
  const client = (await start({ namespace: "ns/" })).clientOf();
  for (const key of ["a/a/1", "a/c"]) await client.put(key, "");
  for (const key of ["a/b/1", "a/b/2"]) await client.put(key, "v".repeat(100));
  const { io, out, err } = testIo({ env: { PORTAL_ENDPOINTS: client.endpoints.join() } });
  await runCommandLine(command.split(" "), io);
  expect(out() + err()).toMatch(expected);
});

test("ends shared watches and cached reads when their credentials lose access", async () => {
  const { portal, clientOf, cacheClock } = await start();
  const anonymous = clientOf();
  await anonymous.put("k", "1");
  await anonymous.get("k");
  const eve = clientOf("eve");
  const [first, second, kept] = [anonymous.watch("k"), clientOf().watch("k"), eve.watch("k")];
  await Promise.all([first.ready, second.ready, kept.ready]);
  const { auth } = portal.client;
  for (const name of ["root", "eve"]) {
    await auth.userAdd(name, { password: name });
    await auth.userGrantRole(name, "root");
  }
  await auth.enable();
  const root = clientOf("root");
  await root.put("other", "1");
  cacheClock.advance(1000);
  await expect(anonymous.get("k", { serializable: true })).rejects.toThrow("user name is empty");
  await root.put("k", "2");
  const next = (watcher: typeof kept) => watcher[Symbol.asyncIterator]().next();
  for (const watcher of [first, second])
    await expect(next(watcher)).rejects.toThrow("user name is empty");
  // A client with a password logs in and misses nothing.
  const events = kept[Symbol.asyncIterator]();
  expect((await events.next()).value?.kv.text).toBe("2");
  await root.auth.userRevokeRole("eve", "root");
  await root.put("k", "3");
  await expect(events.next()).rejects.toThrow("permission denied");
});

test("coalesces watches of one range into one upstream watch, and delivers every event to each", async () => {
  const { clientOf, metric } = await start();
  const clients = [clientOf(), clientOf(), clientOf()];
  const watchers = clients.map((client) => client.watch("w"));
  const [writer] = clients;
  const seen = watchers.map(async (watcher) => {
    const values: string[] = [];
    for await (const { events } of watcher.batches()) {
      values.push(...events.map(({ type, kv }) => (type === "put" ? kv.text : "-")));
      if (values.length >= 3) return values;
    }
    return values;
  });
  await expect.poll(() => metric("watchers_coalescing_total")).toBe(2);
  await writer?.put("w", "a");
  await writer?.put("w", "b");
  await writer?.delete("w");
  expect(await Promise.all(seen)).toEqual([
    ["a", "b", "-"],
    ["a", "b", "-"],
    ["a", "b", "-"],
  ]);
  expect(await metric("events_coalescing_total")).toBe(6);
});

test("a compacted previous value cancels no watch", async () => {
  const { portal, clientOf } = await start();
  await portal.client.put("p", "1");
  const startRevision = (await portal.client.put("p", "2")).header.revision;
  await portal.client.kv.compact(startRevision, { physical: true });
  const first = async (prevKv: boolean) => {
    for await (const { events } of clientOf().watch("p", { startRevision, prevKv }).batches()) {
      if (events[0]) return events[0].kv.text;
    }
    return undefined;
  };
  expect(await first(false)).toBe("2");
  expect(await first(true)).toBe("2");
});

test("a watch from an old revision receives the history and then new events", async () => {
  const { portal, clientOf } = await start();
  const first = await portal.client.put("h", "1");
  await portal.client.put("h", "2");
  const watcher = clientOf().watch("h", { startRevision: first.header.revision });
  const values: string[] = [];
  for await (const { events } of watcher.batches()) {
    values.push(...events.map(({ kv }) => kv.text));
    if (values.length === 2) await portal.client.put("h", "3");
    if (values.length === 3) break;
  }
  expect(values).toEqual(["1", "2", "3"]);
});

test("does not serve one user's cached reads to another user", async () => {
  const { portal, clientOf } = await start();
  const { auth } = portal.client;
  for (const name of ["root", "eve"]) {
    await auth.userAdd(name, { password: name });
  }
  await auth.roleAdd("root");
  await auth.userGrantRole("root", "root");
  await portal.client.put("secret", "x");
  await auth.enable();
  const [root, eve] = [clientOf("root"), clientOf("eve")];
  expect((await root.get("secret"))?.text).toBe("x");
  expect((await root.get("secret", { serializable: true }))?.text).toBe("x");
  await expect(eve.get("secret", { serializable: true })).rejects.toThrow("permission denied");
  const watcher = eve.watch("secret");
  const iterate = async () => {
    for await (const _ of watcher) return;
  };
  await expect(iterate()).rejects.toThrow("permission denied");
});

test("adds and strips the namespace prefix in puts and watches", async () => {
  const { portal, clientOf } = await start({ namespace: "app/" });
  const client = clientOf();
  await portal.client.put("other", "x");
  await client.put("k", "v");
  expect((await portal.client.get("app/k"))?.text).toBe("v");
  const watcher = client.watch("k");
  const next = (async () => {
    for await (const { kv } of watcher) return Buffer.from(kv.key).toString();
    return undefined;
  })();
  await watcher.ready;
  await portal.client.put("app/k", "w");
  expect(await next).toBe("k");
});

test("lists itself as the only member, forwards lease calls and reports its health", async () => {
  const { portal, url, clientOf } = await start();
  const client = clientOf();
  const { members } = await client.cluster.memberList();
  expect(members.map(({ clientUrls }) => clientUrls)).toEqual([["proxy.example:2379"]]);
  const lease = await client.leases.grant(60);
  await client.put("leased", "x", { lease: lease.id });
  expect((await portal.client.get("leased"))?.lease).toBe(lease.id);
  await lease.revoke();
  expect(await portal.client.get("leased")).toBeUndefined();
  const health = await fetch(`${url}/health`);
  expect(await health.json()).toEqual({ health: "true", reason: "" });
});

test("forwards the cause that a member attaches to a failure", async () => {
  const { code, message } = EtcdErrors.noSpace;
  const member = new GrpcServer({ causeOfFailure: () => "the disk is full" });
  for (const method of ["KV/Put", "Lease/LeaseGrant"]) {
    member.addRawUnary(`/etcdserverpb.${method}`, (call) => call.fail(code, message));
  }
  const { port } = await member.listen({ host: "127.0.0.1", port: 0 });
  cleanups.push(() => member.close());
  const client = (await start({ endpoints: [`127.0.0.1:${port}`] })).clientOf();
  const expected = { reason: "noSpace", message: `${message} (the disk is full)` };
  await expect(client.put("k", "v")).rejects.toMatchObject(expected);
  await expect(client.lease({ ttlMs: 9_000 })).rejects.toMatchObject(expected);
});

test("lists all proxies that are registered under the resolver prefix", async () => {
  const { portal, clientOf } = await start({ resolverPrefix: "proxies", resolverTtlSeconds: 60 });
  const { cluster } = clientOf();
  await portal.client.put("proxies/other:1", JSON.stringify({ Addr: "other:1", Metadata: "{}" }));
  const urls = async () =>
    (await cluster.memberList()).members.flatMap(({ clientUrls }) => clientUrls);
  await expect.poll(urls).toEqual(["other:1", "proxy.example:2379"]);
});

test("serves gzipped metrics, from the next member if the first is down", async () => {
  const down = `127.0.0.1:${(await freePorts(1))[0]}`;
  const alone = await start({ endpoints: [down] });
  const failed = await fetch(`${alone.url}/metrics`);
  expect([failed.status, await failed.text()]).toEqual([500, expect.stringContaining(down)]);
  const { url } = await start({ endpoints: [down, ...alone.portal.endpoints] });
  for (const [path, series] of [
    ["//metrics", "etcd_server_has_leader 1"],
    ["/proxy/metrics", 'grpc_code="Unavailable"'],
  ]) {
    const page = await fetch(url + path);
    expect(page.headers.get("content-encoding")).toBe("gzip");
    expect(await page.text()).toContain(series);
  }
});

test("keeps a half-closed watch stream open while it has watches", async () => {
  const { portal, url } = await start();
  const client = connect(new URL(url).host);
  cleanups.push(() => client.close());
  const [watching, done] = [client.open("watch"), client.open("watch")];
  for (const stream of [watching, done]) {
    stream.send({ requestUnion: { $case: "createRequest", value: { key: Buffer.from("w") } } });
    await stream.next();
  }
  watching.end();
  done.send({ requestUnion: { $case: "cancelRequest", value: {} } });
  done.end();
  expect(await done.next()).toMatchObject({ canceled: true });
  await expect(done.next()).rejects.toThrow("the stream has ended");
  await portal.client.put("w", "v");
  expect(await watching.next()).toMatchObject({ events: [{ kv: { version: 1 } }] });
  watching.cancel();
});

/** Opens a plain gRPC Watch stream and creates a watch of the prefix `k/` for each of `watches`. */
async function openWatches(url: string, ...watches: Partial<WatchCreateRequest>[]) {
  const client = connect(new URL(url).host);
  cleanups.push(() => client.close());
  const stream = client.open("watch");
  cleanups.push(() => stream.cancel());
  for (const watch of watches) {
    const value = { key: Buffer.from("k/"), rangeEnd: Buffer.from("k0"), prevKv: true, ...watch };
    stream.send({ requestUnion: { $case: "createRequest", value } });
    await stream.next();
  }
  return () => stream.next() as Promise<WatchResponse>;
}

/**
 * Writes eighteen 1 MiB values. Their delete events are too large for the proxy's shared stream.
 */
async function fill({ client }: Portal): Promise<void> {
  for (let i = 0; i < 18; i++) await client.put(`k/${i}`, Buffer.alloc(1 << 20));
}

test("delivers a large revision to each watch whole or in fragments as requested, without interleaving", async () => {
  const { portal, url, metric } = await start();
  await fill(portal);
  const next = await openWatches(url, { fragment: true }, {});
  await portal.client.delete(prefix("k/"));
  await portal.client.put("k/after", "v");
  const responses: WatchResponse[] = [];
  const eventsOf = (id: number) =>
    responses.flatMap((one) => (one.watchId === id ? one.events : []));
  while (eventsOf(0).length + eventsOf(1).length < 38) responses.push(await next());
  for (const id of [0, 1]) {
    expect(eventsOf(id).map(({ prevKv }) => prevKv?.value.length)).toEqual([
      ...Array(18).fill(1 << 20),
      undefined,
    ]);
  }
  expect(responses.find(({ watchId }) => watchId === 1)?.events.length).toBeGreaterThanOrEqual(18);
  const afterFragments = responses.filter((_, i) => responses[i - 1]?.fragment);
  expect(new Set(afterFragments.map(({ watchId }) => watchId))).toEqual(new Set([0]));
  await portal.client.put("k/again", "v");
  await expect.poll(() => metric("watchers_coalescing_total")).toBe(1);
});

test("a response over the proxy's limit cancels only the watch that does not allow fragments", async () => {
  const { portal, url } = await start({ maxJoinedBytes: 6 << 20 });
  await fill(portal);
  const next = await openWatches(url, {}, { prevKv: false });
  await portal.client.delete(prefix("k/"));
  const responses = [await next(), await next()].sort((a, b) => a.watchId - b.watchId);
  expect(responses).toMatchObject([
    { canceled: true, cancelReason: expect.stringContaining("fragment option") },
    { canceled: false, events: { length: 18 } },
  ]);
});

test("a client that stops reading blocks no other client, and misses no events when it resumes", async () => {
  const { portal, url, metric } = await start();
  const channel = new Channel([new URL(url).host]);
  cleanups.push(() => channel.close());
  const versions: unknown[] = [];
  const slow = channel.rawStream("/etcdserverpb.Watch/Watch", {
    onHeaders() {},
    onMessage(message, from, to) {
      for (const { kv } of WatchResponse.decode(message.subarray(from, to)).events)
        versions.push(kv?.version);
    },
    onDrain() {},
    onEnd: (_, text) => versions.push(text),
  });
  cleanups.push(() => slow.cancel());
  const value = { key: Buffer.from("k") };
  const create = WatchRequest.encode(
    WatchRequest.fromPartial({ requestUnion: { $case: "createRequest", value } }),
  ).finish();
  slow.write(create, 0, create.length);
  slow.pause();
  const next = await openWatches(url, { ...value, rangeEnd: Buffer.alloc(0), prevKv: false });
  await expect.poll(() => metric("watchers_coalescing_total")).toBe(1);
  for (let i = 0; i < 32; i++) {
    await portal.client.put("k", Buffer.alloc(1 << 20));
    await next();
  }
  expect(await metric("watchers_coalescing_total")).toBe(0);
  slow.resume();
  await expect.poll(() => versions).toEqual(Array.from({ length: 32 }, (_, i) => i + 1));
});

test("grants no CORS preflight, without which a web page cannot send gRPC", async () => {
  const { url } = await start();
  const headers = { origin: "http://other.example" };
  const preflight = await fetch(`${url}/etcdserverpb.KV/Put`, { method: "OPTIONS", headers });
  expect(preflight.headers.get("access-control-allow-origin")).toBeNull();
  expect((await fetch(`${url}/v3/kv/put`, { method: "POST", headers })).status).toBe(404);
});
