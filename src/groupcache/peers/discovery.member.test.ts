import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from "vitest";
import { Status } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { Portal } from "../../portal.ts";
import { GroupCache } from "../group-cache.ts";
import { discover } from "./discovery.ts";

let portal: Portal;
const caches: GroupCache[] = [];

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterEach(async () => {
  await Promise.all(caches.splice(0).map((cache) => cache.close()));
});
afterAll(() => portal.close());

async function start(service: string): Promise<GroupCache> {
  const cache = await GroupCache.start({ peers: discover(portal.client, { service }) });
  caches.push(cache);
  return cache;
}

describe("discover", () => {
  it("connects the caches of one service and drops those that leave", async () => {
    const [a, b, c] = await Promise.all([start("s1"), start("s1"), start("s1")]);
    const other = await start("s2");
    const addresses = [a, b, c].map((cache) => cache?.address).sort();
    await vi.waitFor(() => {
      for (const cache of [a, b, c]) expect(cache?.peers).toEqual(addresses);
    }, patience);
    expect(other.peers).toEqual([other.address]);
    const { kvs } = await portal.client.getAll({ prefix: "s1/" });
    expect(kvs.map((kv) => kv.keyText)).toEqual(addresses.map((address) => `s1/${address}`));
    await b?.close();
    expect((await portal.client.kv.count({ prefix: "s1/" })).count).toBe(2);
    await vi.waitFor(() => expect(a?.peers).toHaveLength(2), patience);
  });

  it("clears the cache after it was missing from the peer list", async () => {
    const cache = await start("s3");
    let loads = 0;
    const group = cache.group("g", { load: () => new Uint8Array([++loads]) });
    expect(await group.get("k")).toEqual(new Uint8Array([1]));
    expect(await group.get("k")).toEqual(new Uint8Array([1]));
    const lease = (await portal.client.get(`s3/${cache.address}`))?.lease as bigint;
    await portal.client.leases.revoke(lease);
    await vi.waitFor(async () => expect(await group.get("k")).not.toEqual(new Uint8Array([1])), {
      ...patience,
    });
    expect(cache.peers).toEqual([cache.address]);
  });

  it("ignores keys that are not records of its peers", async () => {
    await portal.client.put("s4/config", "fast");
    const nested = await start("s4/nested");
    await portal.client.put(`s4/${nested.address}`, "null");
    const cache = await start("s4");
    expect(cache.peers).toEqual([cache.address]);
  });

  it("rejects an invalid service name", () => {
    const discovered = () => discover(portal.client, { service: "a/" });
    expect(discovered).toThrow(expect.objectContaining({ code: Status.INVALID_ARGUMENT }));
  });
});
