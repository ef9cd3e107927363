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

test("peers never write among existing records, and are found after those are deleted", async () => {
  await client.put("users/ann", "{}");
  const first = await join("users", a);
  expect(await keysOf("users")).toEqual(["ann"]);
  await client.delete({ prefix: "users/" });
  expect((await join("users", b)).peers).toEqual([a, b]);
  await expect.poll(() => first.peers, patience).toEqual([a, b]);
  expect(first.onGap).not.toHaveBeenCalled();
});

test("peers move when the first record appears, and a typed view never fails on them", async () => {
  const [first] = await Promise.all([join("items", a), join("items", b)]);
  const items = client.typed("items/", z.object({ price: z.number() }));
  expect(await items.list()).toEqual([]);
  await items.put("tea", { price: 3 });
  await expect.poll(() => keysOf("items"), patience).toEqual(["tea"]);
  await expect.poll(() => first.peers, patience).toEqual([a, b]);
  expect(first.onGap).not.toHaveBeenCalled();
  await client.put("items/home", '{"address":"home"}');
  await expect(items.list()).rejects.toThrow("items/home");
});

test("a peer returns to the service's prefix for as long as an earlier release is there", async () => {
  await client.put("mixed/x", "1");
  const current = await join("mixed", a);
  await client.put(`mixed/${b}`, JSON.stringify({ address: b }));
  await vi.waitFor(() => expect(current.onGap).toHaveBeenCalled(), patience);
  expect(await keysOf("mixed")).toEqual([a, b, "x"]);
  expect(current.peers).toEqual([a, b]);
  await client.delete(`mixed/${b}`);
  await expect.poll(() => keysOf("mixed"), patience).toEqual(["x"]);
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
