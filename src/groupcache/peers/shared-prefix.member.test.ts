import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { silentLogger } from "../../base/log/logger.ts";
import { patience } from "../../base/testing/patience.ts";
import { Client, type KeyspaceClient } from "../../client/index.ts";
import { Portal } from "../../portal.ts";
import { discover } from "./discovery.ts";

const portal = await Portal.start({ memory: true });
afterAll(() => portal.close());
const { client } = portal;
const [a, b] = ["127.0.0.1:1", "127.0.0.1:2"];

async function join(service: string, address: string, store: KeyspaceClient = client) {
  const peer = { peers: [] as string[], onGap: vi.fn(), log: silentLogger };
  const onPeers = async (addresses: readonly string[]) => {
    peer.peers = addresses.toSorted();
  };
  const membership = await discover(store, { service, ttlMs: 600_000 }).register(address, {
    ...peer,
    onPeers,
  });
  onTestFinished(() => membership.leave());
  return peer;
}

async function keysOf(service: string): Promise<string[]> {
  const { kvs } = await client.namespace(`${service}/`).getAll({ prefix: "" });
  return kvs.map((kv) => kv.keyText);
}

// A peer of 0.5.0 reads only this prefix, and its first removal reaches only the peers that it finds.
test("a peer is listed under the service's name even if records are there", async () => {
  await client.put("users/ann", "{}");
  const current = await join("users", a);
  expect(await keysOf("users")).toEqual([a, "ann"]);
  await client.put(`users/${b}`, JSON.stringify({ address: b }));
  await expect.poll(() => current.peers, patience).toEqual([a, b]);
  expect(current.onGap).not.toHaveBeenCalled();
});

test("a typed view skips the peers among its records, but no other invalid value", async () => {
  await Promise.all([join("items", a), join("items", b)]);
  const items = client.typed("items/", z.object({ price: z.number() }));
  await items.put("tea", { price: 3 });
  expect(await items.list()).toMatchObject([{ value: { price: 3 } }]);
  await client.put("items/home", '{"address":"home"}');
  await expect(items.list()).rejects.toThrow("items/home");
});

test("a role that permits only the service's prefix still finds its peers", async () => {
  const secured = await Portal.start({ memory: true, flags: { "bcrypt-cost": "4" } });
  onTestFinished(() => secured.close());
  const { auth } = secured.client;
  for (const name of ["root", "web"]) {
    await auth.userAdd(name, { password: name });
    await auth.roleAdd(name);
    await auth.userGrantRole(name, name);
  }
  await auth.roleGrantPermission("web", "readwrite", { prefix: "web/" });
  await secured.client.put("web/x", "1");
  await auth.enable();
  const as = (name: string) => {
    const one = new Client({
      endpoints: secured.endpoints,
      auth: { name, password: name },
    });
    onTestFinished(() => one.close());
    return one;
  };
  const limited = await join("web", a, as("web"));
  expect((await join("web", b, as("root"))).peers).toEqual([a, b]);
  await expect.poll(() => limited.peers, patience).toEqual([a, b]);
  await expect(join("other", a, as("web"))).rejects.toThrow("permission denied");
});
