import { type AddressInfo, createServer } from "node:net";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { Status } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { Client } from "../../client/client.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { Portal } from "../../portal.ts";
import { CachedRegistry } from "./cached-registry.ts";
import { serviceNotFound } from "./not-found.ts";
import { PortalRegistry } from "./portal-registry.ts";
import type { ServiceRecord } from "./registry.ts";

ignoreStalls();

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal.close());

function record(name: string, id: string): ServiceRecord {
  const nodes = [{ id, address: "127.0.0.1:9000", metadata: { protocol: "grpc" } }];
  return { name, version: "1.2", metadata: { a: "b" }, endpoints: [], nodes };
}

test("writes and reads go-micro's keys and JSON", async () => {
  const { client } = portal;
  const registry = new PortalRegistry(client);
  await registry.register(record("team/greeter", "greeter-1"));
  const key = "/micro/registry/team-greeter/greeter-1";
  expect((await client.get(key))?.json()).toEqual(record("team/greeter", "greeter-1"));
  const theirs = `{"name":"gopher","version":"latest","metadata":null,
    "endpoints":[{"name":"Say.Hello","request":{"name":"Request","type":"Request","values":null},
      "response":null,"metadata":{"stream":"false"}}],
    "nodes":[{"metadata":{"transport":"grpc"},"id":"gopher-7","address":"10.0.0.7:41000"}]}`;
  await client.put("/micro/registry/gopher/gopher-7", theirs);
  for (const nonsense of ["", "null", "[]", `{"name":"gopher"}`, `{"name":"gopher","nodes":[7]}`]) {
    await client.put(`/micro/registry/gopher/nonsense${nonsense.length}`, nonsense);
  }
  const request = { name: "Request", type: "Request", values: null };
  expect(await registry.getService("gopher")).toEqual([
    {
      name: "gopher",
      version: "latest",
      metadata: {},
      endpoints: [{ name: "Say.Hello", request, metadata: { stream: "false" } }],
      nodes: [{ id: "gopher-7", address: "10.0.0.7:41000", metadata: { transport: "grpc" } }],
    },
  ]);
  const error = await serviceNotFound(registry, "greter");
  const place = portal.endpoints[0] as string;
  expect(error.message).toContain(`"greter" in the portal registry at ${place}: it lists gopher, `);
  await registry.close();
});

test("registers again after losing its lease, and watchers see the node return", async () => {
  const { client } = portal;
  const registry = new PortalRegistry(client, { ttlMs: 2_000 });
  const cache = new CachedRegistry(new PortalRegistry(client));
  await registry.register(record("lost", "a"));
  const key = "/micro/registry/lost/a";
  const lease = (await client.get(key))?.lease as bigint;
  expect(await cache.getService("lost")).toHaveLength(1);
  await client.leases.revoke(lease);
  await vi.waitFor(async () => {
    const now = (await client.get(key))?.lease;
    expect(now).toBeDefined();
    expect(now).not.toBe(lease);
    expect(await cache.getService("lost")).toHaveLength(1);
  }, patience);
  await Promise.all([registry.close(), cache.close()]);
});

test("removes a killed process's node when its lease expires", async () => {
  const client = new Client({ endpoints: portal.endpoints });
  const killed = new PortalRegistry(client, { ttlMs: 1_000 });
  await killed.register(record("killed", "a"));
  const registry = new PortalRegistry(portal.client);
  const events: string[] = [];
  const watching = (async () => {
    for await (const { type, service } of registry.watch({ service: "killed" })) {
      events.push(`${type} ${service.nodes[0]?.id}`);
    }
  })();
  expect(await registry.getService("killed")).toHaveLength(1);
  await client.close(); // The lease is now neither renewed nor revoked.
  await vi.waitFor(() => expect(events).toEqual(["delete a"]), patience);
  expect(await registry.getService("killed")).toEqual([]);
  await registry.close();
  await watching;
});

test("uses one lease per TTL and moves a node whose TTL changes", async () => {
  const { client } = portal;
  const registry = new PortalRegistry(client);
  const leaseOf = async (id: string) => (await client.get(`/micro/registry/times/${id}`))?.lease;
  for (const id of ["a", "b"]) await registry.register(record("times", id));
  await registry.register(record("times", "c"), { ttlMs: 60_000 });
  const first = await leaseOf("a");
  expect(await leaseOf("b")).toBe(first);
  expect(await leaseOf("c")).not.toBe(first);
  await registry.register(record("times", "b"), { ttlMs: 60_000 });
  expect(await leaseOf("b")).toBe(await leaseOf("c"));
  await registry.close();
  expect(await leaseOf("c")).toBeUndefined();
});

test("names an unreachable store in the error", async () => {
  const client = new Client({
    endpoints: "127.0.0.1:1",
    timeoutMs: 200,
    retry: { attempts: 1 },
  });
  const registry = new PortalRegistry(client);
  await expect(registry.getService("greeter")).rejects.toMatchObject({
    code: expect.toSatisfy((code) => [Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED].includes(code)),
    message: expect.stringContaining("Cannot find greeter in the portal registry at 127.0.0.1:1: "),
  });
  await registry.close();
  await client.close();
});

test("times out when the store accepts connections but never replies", async () => {
  const deaf = createServer(() => {});
  await new Promise<void>((resolve) => deaf.listen(0, "127.0.0.1", resolve));
  const place = `127.0.0.1:${(deaf.address() as AddressInfo).port}`;
  const client = new Client({ endpoints: place });
  const clock = new ManualClock();
  const registry = new PortalRegistry(client, { clock });
  const late = `in the portal registry at ${place}: no answer within 5000 ms`;
  const attempts = [
    expect(registry.getService("greeter")).rejects.toThrow(`Cannot find greeter ${late}`),
    expect(registry.register(record("deaf", "a"))).rejects.toThrow(`Cannot register deaf ${late}`),
  ];
  clock.advance(5_000);
  await Promise.all(attempts);
  const closing = registry.close();
  clock.advance(2_000);
  await closing;
  await client.close();
  deaf.close();
});
