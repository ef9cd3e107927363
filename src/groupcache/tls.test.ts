import { afterEach, expect, it } from "vitest";
import { Status } from "../base/status.ts";
import { Channel } from "../rpc/grpc/client/channel.ts";
import { createClient } from "../rpc/grpc/client/client.ts";
import { TestAuthority } from "../store/config/testing/test-authority.ts";
import { GroupCacheDefinition } from "../wire/generated/groupcache.ts";
import { GroupCache } from "./group-cache.ts";

const caches: GroupCache[] = [];
afterEach(() => Promise.all(caches.splice(0).map((cache) => cache.close())));

it("peers with certificates share keys, and clients without one are rejected", async () => {
  const authority = await TestAuthority.create("cache");
  const start = async () => {
    const { cert, key } = await authority.issue("peer");
    const tls = { ca: authority.cert, cert, key };
    const server = { ...tls, requestCert: true, rejectUnauthorized: true };
    const cache = await GroupCache.start({ tls: { server, client: tls } });
    caches.push(cache);
    return cache;
  };
  const [a, b] = [await start(), await start()];
  await Promise.all([a.setPeers([b.address]), b.setPeers([a.address])]);
  const groups = [a, b].map((cache, i) => cache.group("g", { load: () => new Uint8Array([i]) }));
  for (let i = 0; i < 20; i++) {
    const [first, second] = await Promise.all(groups.map((group) => group.get(`${i}`)));
    expect(first).toEqual(second);
  }
  expect(groups[0]?.stats.peerErrors).toBe(0);
  const channel = new Channel(a.address, { tls: { ca: authority.cert } });
  const stranger = createClient(GroupCacheDefinition, channel);
  await expect(stranger.get({ groupname: "g", key: "0" })).rejects.toMatchObject({
    code: Status.UNAVAILABLE,
  });
  await channel.close();
});
