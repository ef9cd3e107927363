// Runs several caches in one process over loopback, to test loading, ownership and invalidation.

import { Registry } from "prom-client";
import { afterEach, describe, expect, it, vi } from "vitest";
import { Status } from "../base/status.ts";
import { patience } from "../base/testing/patience.ts";
import { Channel } from "../rpc/grpc/client/channel.ts";
import { createClient } from "../rpc/grpc/client/client.ts";
import { GroupCacheDefinition, GroupCachePeerDefinition } from "../wire/generated/groupcache.ts";
import type { Eviction } from "./cache/byte-cache.ts";
import type { GroupOptions } from "./group.ts";
import { GroupCache, type GroupCacheOptions } from "./group-cache.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (value: Uint8Array | undefined) => value && new TextDecoder().decode(value);

const caches: GroupCache[] = [];
afterEach(async () => {
  await Promise.all(caches.splice(0).map((cache) => cache.close()));
});

async function start(options: GroupCacheOptions = {}): Promise<GroupCache> {
  // Use long timeouts, because these tests are not about slow peers and the machine may be busy.
  const cache = await GroupCache.start({ peerTimeoutMs: 15_000, stalenessMs: 60_000, ...options });
  caches.push(cache);
  return cache;
}

/** Starts caches that are peers of each other, each with the group "g". */
async function startCluster(count: number, options: (place: number) => GroupOptions) {
  const all = await Promise.all(Array.from({ length: count }, () => start()));
  const addresses = all.map((cache) => cache.address);
  await Promise.all(all.map((cache) => cache.setPeers(addresses)));
  return all.map((cache, place) => ({ cache, group: cache.group("g", options(place)) }));
}

describe("GroupCache", () => {
  it("loads a key once across all peers, however many callers request it", async () => {
    const loads = new Map<string, number>();
    const peers = await startCluster(5, () => ({
      load: async (key) => {
        loads.set(key, (loads.get(key) ?? 0) + 1);
        await new Promise((resolve) => setTimeout(resolve, 20));
        return bytes(`value of ${key}`);
      },
    }));
    const keys = Array.from({ length: 10 }, (_, i) => `key ${i}`);
    const gets = keys.flatMap((key) =>
      peers.flatMap(({ group }) => Array.from({ length: 20 }, () => group.get(key))),
    );
    const values = await Promise.all(gets);
    expect(values.map(text)).toEqual(keys.flatMap((key) => Array(100).fill(`value of ${key}`)));
    expect([...loads.values()]).toEqual(keys.map(() => 1));
    const sum = (read: (group: (typeof peers)[0]["group"]) => number) =>
      peers.reduce((total, { group }) => total + read(group), 0);
    expect(sum(({ stats }) => stats.localLoads)).toBe(10);
    expect(sum(({ stats }) => stats.peerLoads)).toBe(40);
    expect(sum(({ stats }) => stats.gets)).toBe(1_040);
    expect(sum(({ stats }) => stats.peerErrors)).toBe(0);
  });

  it.each([5, 13])(
    "returns a value of %i MiB without caching it or keeping the previous value",
    async (mebibytes) => {
      const large = Buffer.alloc(mebibytes * 1024 * 1024, "x");
      const peers = await startCluster(2, () => ({
        load: () => large,
        loadTimeoutMs: Number.POSITIVE_INFINITY,
      }));
      for (const { group } of peers) {
        await group.set("k", "old");
        await expect(group.set("k", large)).rejects.toThrow("valueBytesMax");
        expect(large.equals((await group.get("k")) as Uint8Array)).toBe(true);
        expect(group.stats).toMatchObject({ main: { items: 0 }, copies: { items: 0 } });
      }
      // A value that exceeds the peer message limit is loaded a second time, by the requester.
      const oversized = peers.reduce((sum, { group }) => sum + group.stats.oversized, 0);
      expect(oversized).toBe(mebibytes === 5 ? 2 : 3);
    },
  );

  it("serves copies, and no peer returns an old value after a change resolves", async () => {
    let source: string | undefined = "1";
    const peers = await startCluster(3, () => ({
      load: async () => (source === undefined ? undefined : bytes(source)),
    }));
    const readAll = async () =>
      Promise.all(peers.map(async ({ group }) => text(await group.get("k"))));
    expect(await readAll()).toEqual(["1", "1", "1"]);
    expect(await readAll()).toEqual(["1", "1", "1"]);
    expect(peers.reduce((total, { group }) => total + group.stats.copies.hits, 0)).toBe(2);
    for (const { group } of peers) {
      source = `${source}+`;
      await group.remove("k");
      expect(await readAll()).toEqual([source, source, source]);
    }
    for (const { group } of peers) {
      await group.set("k", bytes(`${source} set`));
      expect(await readAll()).toEqual(Array(3).fill(`${source} set`));
    }
    for (const { group } of peers) {
      source = `${source}!`;
      await group.removeAll();
      expect(await readAll()).toEqual([source, source, source]);
    }
    source = undefined;
    await peers[0]?.group.remove("k");
    expect(await readAll()).toEqual([undefined, undefined, undefined]);
    const loads = peers.map(({ group }) => group.stats.localLoads);
    await readAll();
    expect(peers.map(({ group }) => group.stats.localLoads)).toEqual(loads);
  });

  it("does not cache a value whose load began before a change", async () => {
    const answers: ((value: string) => void)[] = [];
    const [a, b] = await startCluster(2, () => ({
      load: () => new Promise((resolve) => answers.push((value) => resolve(bytes(value)))),
    }));
    const early = [a?.group.get("k"), b?.group.get("k")];
    // Wait until both gets depend on the owner's load. The owner counts the other peer's get a
    // second time.
    const loads = () => (a?.group.stats.loads ?? 0) + (b?.group.stats.loads ?? 0);
    await vi.waitFor(() => expect(loads()).toBe(3), patience);
    expect(answers).toHaveLength(1);
    await a?.group.remove("k");
    const late = [a?.group.get("k"), b?.group.get("k")];
    await vi.waitFor(() => expect(answers).toHaveLength(2), patience);
    answers[0]?.("old");
    expect((await Promise.all(early)).map(text)).toEqual(["old", "old"]);
    answers[1]?.("new");
    expect((await Promise.all(late)).map(text)).toEqual(["new", "new"]);
    expect(text(await a?.group.get("k"))).toBe("new");
    expect(text(await b?.group.get("k"))).toBe("new");
    expect(answers).toHaveLength(2);
  });

  it("propagates an error from load without trying another peer", async () => {
    let loads = 0;
    const peers = await startCluster(3, () => ({
      load: () => {
        loads++;
        throw new Error("the database is away");
      },
    }));
    for (const { group } of peers) {
      await expect(group.get("k")).rejects.toThrow("the database is away");
    }
    expect(loads).toBe(3);
    expect(peers.reduce((total, { group }) => total + group.stats.localLoadErrs, 0)).toBe(3);
  });

  it("loads a key locally when its owner is dead", async () => {
    const [peer] = await startCluster(2, (place) => ({ load: async () => bytes(`by ${place}`) }));
    const gone = await start();
    await gone.close();
    await peer?.cache.setPeers([gone.address]);
    expect(peer?.cache.peers).toHaveLength(2);
    const keys = Array.from({ length: 50 }, (_, i) => `k${i}`);
    for (const key of keys) expect(text(await peer?.group.get(key))).toBe("by 0");
    expect(peer?.group.stats.peerErrors).toBeGreaterThan(0);
    expect(peer?.group.stats.localLoads).toBe(50);
    // A removal must not wait for the dead peer either.
    await peer?.group.remove("k0");
  });

  it("does not deadlock when peers disagree about ownership", async () => {
    const [a, b, c] = await startCluster(3, (place) => ({
      load: async (key) => {
        await new Promise((resolve) => setTimeout(resolve, 5));
        return bytes(`${key} by ${place}`);
      },
    }));
    if (!a || !b || !c) throw new Error("three were started");
    // Each peer considers the next one the owner of about half of the keys, and itself the owner of
    // the rest.
    await a.cache.setPeers([b.cache.address]);
    await b.cache.setPeers([c.cache.address]);
    await c.cache.setPeers([a.cache.address]);
    for (let round = 0; round < 5; round++) {
      const keys = Array.from({ length: 100 }, (_, i) => `${round}/${i}`);
      const gets = keys.flatMap((key) => [a, b, c].map(({ group }) => group.get(key)));
      const values = await Promise.all(gets);
      values.forEach((value, i) => {
        expect(text(value)).toContain(`${keys[Math.floor(i / 3)]} by`);
      });
    }
  });

  it("transfers entries to a joining peer and from a leaving peer", async () => {
    const loads: string[] = [];
    const load = async (key: string) => {
      loads.push(key);
      return bytes(key);
    };
    const [a, b] = await startCluster(2, () => ({ load }));
    const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);
    for (const key of keys) await a?.group.get(key);
    expect(loads).toHaveLength(200);
    const addresses = [a, b].map((peer) => peer?.cache.address as string);
    const newcomer = await start({ peers: addresses });
    const group = newcomer.group("g", { load });
    await Promise.all([a, b].map((peer) => peer?.cache.setPeers([...addresses, newcomer.address])));
    await vi.waitFor(() => expect(group.stats.copies.items).toBeGreaterThan(30), patience);
    // A leaving peer passes on both the entries that it took over and those that it loaded.
    await newcomer.close();
    await b?.cache.close();
    expect(a?.cache.peers).toEqual([a?.cache.address]);
    for (const key of keys) expect(text(await a?.group.get(key))).toBe(key);
    expect(loads.length).toBeLessThan(230);
  });

  it("immediately sends changes to a peer that restarts at the same address", async () => {
    let source = "1";
    const load = async () => bytes(source);
    const [peer] = await startCluster(1, () => ({ load }));
    let other = await start({ peers: [peer?.cache.address as string] });
    const { address } = other;
    await peer?.cache.setPeers([address]);
    for (let round = 0; round < 3; round++) {
      await other.close();
      // The closed peer misses this removal.
      await peer?.group.remove("k");
      other = await start({ listen: address, peers: [peer?.cache.address as string] });
      const group = other.group("g", { load });
      expect(text(await group.get("k"))).toBe(source);
      source = `${source}+`;
      await peer?.group.remove("k");
      expect(text(await group.get("k"))).toBe(source);
      expect(peer?.cache.peers).toHaveLength(2);
    }
  });

  it("serves other programs through GroupCache.Get", async () => {
    const cache = await start();
    cache.group("g", { load: (key) => (key === "k" ? bytes("v") : undefined) });
    const channel = new Channel(cache.address);
    const client = createClient(GroupCacheDefinition, channel);
    expect(text((await client.get({ groupname: "g", key: "k" })).value)).toBe("v");
    for (const request of [{ groupname: "g" }, { groupname: "?", key: "k" }]) {
      await expect(client.get(request)).rejects.toMatchObject({ code: Status.NOT_FOUND });
    }
    const peer = createClient(GroupCachePeerDefinition, channel);
    const { groups } = await peer.statistics({});
    expect(groups).toMatchObject([{ groupname: "g", counters: { gets: 2n, "main.items": 2n } }]);
    await channel.close();
  });

  it("exports its counters to its own Prometheus registry or the application's", async () => {
    const registry = new Registry();
    const cache = await start({ registry });
    const group = cache.group("g", { load: () => bytes("v") });
    await group.get("k");
    await group.get("k");
    const metrics = await registry.metrics();
    expect(await cache.metrics()).toBe(metrics);
    expect(metrics).toContain('groupcache_gets_total{group="g"} 2\n');
    expect(metrics).toContain('groupcache_hits_total{group="g"} 1\n');
    expect(metrics).toContain('groupcache_cache_items{group="g",cache="main"} 1\n');
    expect(cache.stats.g).toMatchObject({ gets: 2, hits: 1 });
    await cache.close();
    expect(await registry.metrics()).toBe("\n");
  });

  it("rejects groups that exceed the cache's memory limit or have invalid options", async () => {
    const cache = await start({ bytesMax: 1024 * 1024 });
    const make = (name: string, maxBytes: number) => () =>
      cache.group(name, { bytesMax: maxBytes, load: () => undefined });
    const withCode = (code: number) => expect.objectContaining({ code });
    make("a", 600_000)();
    expect(make("a", 100_000)).toThrow(withCode(Status.ALREADY_EXISTS));
    expect(make("b", 600_000)).toThrow(withCode(Status.RESOURCE_EXHAUSTED));
    expect(make("b", 10)).toThrow(withCode(Status.INVALID_ARGUMENT));
    const eviction = "fifo" as Eviction;
    const makeOdd = () => cache.group("b", { eviction, bytesMax: 400_000, load: () => undefined });
    expect(makeOdd).toThrow('its eviction is "fifo"; use lru or s3-fifo');
    expect(() => cache.group("b", { bytesMax: 400_000 } as never)).toThrow(
      "its load is undefined; pass a function",
    );
    make("b", 400_000)();
    await expect(start({ listen: "0.0.0.0:0" })).rejects.toThrow("set the option advertise");
  });

  it("rejects invalid keys and loads beyond the concurrency limit", async () => {
    const cache = await start();
    const group = cache.group("g", { load: () => new Promise(() => undefined), loadsMax: 2 });
    await expect(group.get("\ud800")).rejects.toMatchObject({ code: Status.INVALID_ARGUMENT });
    await expect(group.get("k".repeat(40_000))).rejects.toMatchObject({
      code: Status.INVALID_ARGUMENT,
    });
    const waiting = [group.get("a"), group.get("b"), group.get("a")].map((get) =>
      expect(get).rejects.toMatchObject({ code: Status.CANCELLED }),
    );
    await expect(group.get("c")).rejects.toMatchObject({ code: Status.RESOURCE_EXHAUSTED });
    await cache.close();
    await Promise.all(waiting);
  });
});
