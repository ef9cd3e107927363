// Tests partitioned peers: how long they serve stale values, and that they converge afterwards.

import { afterEach, expect, it, vi } from "vitest";
import { ignoreStalls } from "../../test/support/ignore-stalls.ts";
import { patience } from "../base/testing/patience.ts";
import { type Connection, type Network, systemNetwork } from "../io/net/network.ts";
import { systemClock } from "../io/time/clock.ts";
import { GroupCache, type GroupCacheOptions } from "./group-cache.ts";

ignoreStalls();

const text = (value: Uint8Array | undefined) => value && Buffer.from(value).toString();

/** A process's network, in which connections to chosen addresses can be cut. */
class BreakableNetwork implements Network {
  readonly listen = systemNetwork.listen;
  readonly #cut = new Set<string>();
  readonly #connections = new Map<Connection, string>();

  async connect(options: Parameters<Network["connect"]>[0]): Promise<Connection> {
    const address = `${options.host}:${options.port}`;
    if (this.#cut.has(address)) throw new Error("the network is cut");
    const connection = await systemNetwork.connect(options);
    this.#connections.set(connection, address);
    return connection;
  }

  cut(address: string): void {
    this.#cut.add(address);
    for (const [connection, to] of this.#connections) if (to === address) connection.destroy();
  }

  heal(): void {
    this.#cut.clear();
  }
}

const caches: GroupCache[] = [];
afterEach(async () => {
  await Promise.all(caches.splice(0).map((cache) => cache.close()));
});

async function startPeers(count: number, options: GroupCacheOptions, source: { value: string }) {
  const peers = await Promise.all(
    Array.from({ length: count }, async () => {
      const network = new BreakableNetwork();
      const time = { skipMs: 0 };
      const clock = { ...systemClock, now: () => systemClock.now() + time.skipMs };
      const cache = await GroupCache.start(options, { clock, network });
      caches.push(cache);
      return { cache, network, time };
    }),
  );
  await Promise.all(
    peers.map(({ cache }) => cache.setPeers(peers.map((one) => one.cache.address))),
  );
  return peers.map((peer) => ({
    ...peer,
    group: peer.cache.group("g", { load: async () => Buffer.from(source.value) }),
  }));
}

it("a partitioned peer serves a stale value for a bounded time and then catches up", async () => {
  const source = { value: "old" };
  const options = { stalenessMs: 60_000, peerTimeoutMs: 5_000 };
  const [a, b] = await startPeers(2, options, source);
  if (!a || !b) throw new Error("two were started");
  const keys = Array.from({ length: 10 }, (_, i) => `k${i}`);
  const read = (peer: typeof a) =>
    Promise.all(keys.map(async (key) => text(await peer.group.get(key))));
  await read(a);
  await read(b);
  a.network.cut(b.cache.address);
  b.network.cut(a.cache.address);
  source.value = "new";
  await Promise.all(keys.map((key) => a.group.remove(key)));
  expect(new Set(await read(a))).toEqual(new Set(["new"]));
  expect(new Set(await read(b))).toEqual(new Set(["old"]));
  b.time.skipMs += 60_001;
  expect(new Set(await read(b))).toEqual(new Set(["new"]));
  a.network.heal();
  b.network.heal();
  source.value = "newest";
  await vi.waitFor(async () => {
    await a.cache.setPeers([b.cache.address]);
    await a.group.removeAll();
    expect(new Set(await read(b))).toEqual(new Set(["newest"]));
  }, patience);
});

it("a peer eventually drops a stale copy from another peer that missed the change", async () => {
  const source = { value: "old" };
  const [a, b, deaf] = await startPeers(3, { stalenessMs: 1_000, peerTimeoutMs: 500 }, source);
  if (!a || !b || !deaf) throw new Error("three were started");
  const keys = Array.from({ length: 30 }, (_, i) => `k${i}`);
  const read = (peer: typeof a) =>
    Promise.all(keys.map(async (key) => text(await peer.group.get(key))));
  await read(deaf);
  a.network.cut(deaf.cache.address);
  deaf.network.cut(a.cache.address);
  source.value = "new";
  await Promise.all(keys.map((key) => a.group.remove(key)));
  // Some of these values come from the peer that missed the removal.
  await read(b);
  await vi.waitFor(async () => {
    for (const peer of [a, b, deaf]) expect(new Set(await read(peer))).toEqual(new Set(["new"]));
  }, patience);
});

it("does not fetch a value that it removed while the owner was unreachable", async () => {
  const source = { value: "old" };
  const [a, b] = await startPeers(2, { stalenessMs: 600_000 }, source);
  if (!a || !b) throw new Error("two were started");
  const keys = Array.from({ length: 40 }, (_, i) => `k${i}`);
  for (const key of keys) await b.group.get(key);
  a.network.cut(b.cache.address);
  source.value = "new";
  await Promise.all(keys.map((key) => a.group.remove(key)));
  a.network.heal();
  await vi.waitFor(async () => {
    await a.group.get(`other ${a.group.stats.gets}`);
    expect(a.group.stats.peerLoads).toBeGreaterThan(0);
  }, patience);
  for (const key of keys) expect(await a.group.getText(key)).toBe("new");
});
