import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { patience } from "../../base/testing/patience.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { Portal } from "../../portal.ts";
import { NativeClient } from "../../rpc/native/native-client.ts";
import { Client, KeptKeys, op } from "../index.ts";
import { FaultyLink } from "../testing/faulty-link.ts";
import { unnumbered } from "../testing/unnumbered.ts";
import { connectTransport } from "./grpc-transport.ts";

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true, flags: { "listen-native-urls": "127.0.0.1:0" } });
});
afterAll(() => portal.close());

/**
 * Returns a client that is connected through a link, and that also knows the direct address. Its writes
 * have no numbers, as on etcd. sim/client/exactly-once.test.ts covers those that have.
 */
async function connectThroughLink(dependencies = {}) {
  for (;;) {
    const link = await FaultyLink.to(portal.endpoints[0]);
    const direct = await FaultyLink.to(portal.endpoints[0]);
    const endpoints = [link.address, direct.address];
    const limits = { connectTimeoutMs: 3_000, maxReceiveMessageBytes: 1e6 };
    const transport = unnumbered(connectTransport({ endpoints, tls: undefined, ...limits }));
    const client = new Client({ endpoints, timeoutMs: 60_000 }, { ...dependencies, transport });
    const dispose = async () => {
      await client.close();
      await Promise.all([link, direct].map((one) => one[Symbol.asyncDispose]()));
    };
    await client.get("key");
    if (direct.connections === 0) return { client, link, direct, [Symbol.asyncDispose]: dispose };
    // On a busy machine, the second endpoint can win the race to connect.
    await dispose();
  }
}

test.concurrent("reads, locks and renewals leave a silent member, and a write is not repeated", async () => {
  await using setup = await connectThroughLink();
  const { client, link } = setup;
  const lease = await client.lease({ ttlMs: 60_000 });
  link.freeze();
  const write = client.put("once", "1");
  const [, lock] = await Promise.all([client.get("key"), client.lock("lock"), lease.renew()]);
  await lock.unlock();
  expect(await client.get("once")).toBeUndefined();
  // The member was only slow after all, and still answers the write.
  link.thaw();
  await write;
  expect((await client.get("once"))?.version).toBe(1);
});

test.concurrent("a write on a silent member holds up its key and its lock, but no other key", async () => {
  await using setup = await connectThroughLink();
  const { client, link } = setup;
  const lock = await client.lock("silent/lock");
  link.freeze();
  const guarded = client.txn().when(lock.isOurs).do(op.put("silent/key", "old")).commit();
  await client.get("key");
  const later = [client.put("silent/key", "new"), lock.unlock()];
  await client.put("silent/other", "1");
  link.thaw();
  await Promise.all(later);
  expect([(await guarded).succeeded, (await client.get("silent/key"))?.text]).toEqual([
    true,
    "new",
  ]);
});

test.concurrent("an unlock that left a silent member outlasts the write that it follows", async () => {
  // Only timers that end with the time limit of a call are recorded.
  const limits = new Set<() => void>();
  const setTimer: Clock["setTimer"] = (ms, callback, options) => {
    if (ms > 30_000 && ms <= 60_000) limits.add(callback);
    return systemClock.setTimer(ms, callback, options);
  };
  await using setup = await connectThroughLink({ clock: { ...systemClock, setTimer } });
  const { client, link } = setup;
  const [lock, abort] = [await client.lock("outlasts", { ttlMs: 600_000 }), new AbortController()];
  link.freeze();
  const write = client.put("stranded", "1", { signal: abort.signal }).catch(() => {});
  const unlock = lock.unlock();
  await client.get("key");
  await sleep(100);
  for (const expire of limits) expire();
  abort.abort();
  await Promise.all([write, unlock]);
  expect(await client.get(lock.key)).toBeUndefined();
});

test.concurrent("a member that resumes drops a write that the client has given up", async () => {
  await using link = await FaultyLink.to(portal.endpoints[0]);
  await using client = new Client({ endpoints: link.address, timeoutMs: 60_000 });
  await client.get("key");
  link.freeze();
  const abort = new AbortController();
  const abandoned = client.put("withdrawn", "old", { signal: abort.signal });
  await vi.waitUntil(() => link.sent.includes("withdrawn"), patience);
  abort.abort();
  await expect(abandoned).rejects.toMatchObject({ reason: "canceled" });
  const marker = client.put("marker", "1");
  await portal.client.put("withdrawn", "new");
  await vi.waitUntil(() => link.sent.includes("marker"), patience);
  link.thaw();
  await marker;
  expect((await client.get("withdrawn"))?.text).toBe("new");
});

test.concurrent("a watch leaves a silent member although the client makes no calls", async () => {
  await using setup = await connectThroughLink();
  const watcher = setup.client.watch("watched");
  await watcher.ready;
  setup.link.freeze();
  await portal.client.put("watched", "1");
  expect((await watcher[Symbol.asyncIterator]().next()).value?.kv.text).toBe("1");
});

test.concurrent("late copies of repeated writes do not undo later writes", async () => {
  await using setup = await connectThroughLink();
  const { client, link } = setup;
  const lease = await client.lease({ ttlMs: 60_000 });
  const leadership = await client.election("late/election").campaign("first", { lease });
  await using keys = new KeptKeys(client, { ttlMs: 60_000 });
  await keys.put("late/stays", "1");
  link.freeze();
  const writes = Promise.all([
    client.lock("late/lock", { lease }),
    leadership.proclaim("second"),
    keys.put("late/leaves", "1"),
  ]);
  const parts = ["late/lock", "second", "late/leaves"];
  await vi.waitUntil(() => parts.every((part) => link.sent.includes(part)), {
    ...patience,
    interval: 1,
  });
  const requestChunks = link.heldChunks;
  const [lock] = await writes;
  await Promise.all([lock.unlock(), leadership.proclaim("third"), keys.delete("late/leaves")]);
  const strayLock = portal.client.watch({ prefix: "late/lock/" });
  await strayLock.ready;
  // Deliver the three requests, but not their cancellations.
  link.thaw(requestChunks);
  const types: string[] = [];
  for await (const { type } of strayLock) if (types.push(type) === 2) break;
  expect(types).toEqual(["put", "delete"]);
  const { kvs } = await client.getAll({ prefix: "late/" });
  expect(kvs.map((kv) => [kv.keyText, kv.text])).toEqual([
    [leadership.key, "third"],
    ["late/stays", "1"],
  ]);
});

test.concurrent("a client without calls sends nothing while one with a watch is probing", async () => {
  await using setup = await connectThroughLink();
  await using other = await connectThroughLink();
  await other.client.watch("idle").ready;
  const nextProbe = async () => {
    const before = other.link.sent.length;
    await vi.waitUntil(() => other.link.sent.length > before, patience);
  };
  await nextProbe();
  const before = setup.link.sent.length;
  await nextProbe();
  expect(setup.link.sent.length).toBe(before);
});

test.concurrent("a call waits until its time limit for a server that is not running", async () => {
  await using link = await FaultyLink.to(portal.endpoints[0]);
  link.isRefusing = true;
  const retry = { minDelayMs: 1, maxDelayMs: 1 };
  await using client = new Client({ endpoints: link.address, retry, timeoutMs: 60_000 });
  const write = client.put("early", "1");
  await expect(client.get("key", { timeoutMs: 500 })).rejects.toMatchObject({ notExecuted: true });
  link.isRefusing = false;
  await write;
});

test.concurrent("the native client skips a member that is silent from the start, and leaves one that goes silent", async () => {
  await using dead = await FaultyLink.to(portal.nativeEndpoints[0]);
  await using first = await FaultyLink.to(portal.nativeEndpoints[0]);
  await using second = await FaultyLink.to(portal.nativeEndpoints[0]);
  dead.freeze();
  second.freeze();
  const address = [dead.address, first.address, second.address];
  await using client = await NativeClient.connect({ address });
  const { lease } = await client.grantLease({ ttlMs: 60_000 });
  const watch = await client.watch("native");
  first.freeze();
  second.thaw();
  const [read, write] = [client.get("native"), client.set("native", "1")];
  expect((await client.keepLeaseAlive(lease)).ttl).toBe(60);
  expect(await read).toBeUndefined();
  first.thaw();
  await write;
  expect(String((await watch.next()).value?.kv?.value)).toBe("1");
  expect((await client.get("native"))?.version).toBe(1);
});
