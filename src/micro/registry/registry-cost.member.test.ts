// Counts the requests, streams and leases that the registry uses, because they determine how many
// instances a member can support. bench/micro/registry.mjs measures the time.

import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { patience, patienceMs } from "../../base/testing/patience.ts";
import { Client } from "../../client/client.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { Portal } from "../../portal.ts";
import { NodeSelector } from "../selector/node-selector.ts";
import { PortalRegistry } from "./portal-registry.ts";
import type { ServiceRecord } from "./registry.ts";
import { countingTransport } from "./testing/counting-transport.ts";

ignoreStalls();

/**
 * The clock is frozen, so that a slow machine causes no extra calls through timeouts, retries or
 * refreshes.
 */
const clock = new ManualClock();
let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal.close());

/** Simulates a process with its own client and registry. */
function openProcess() {
  const { transport, calls } = countingTransport(portal.endpoints);
  const client = new Client({ endpoints: portal.endpoints, timeoutMs: patienceMs }, { transport });
  const registry = new PortalRegistry(client, { ttlMs: patienceMs, clock });
  const close = async () => {
    await registry.close();
    await client.close();
  };
  return { registry, calls, close };
}

function record(name: string, id: string): ServiceRecord {
  const nodes = [{ id, address: "127.0.0.1:9000", metadata: {} }];
  return { name, version: "1", metadata: {}, endpoints: [], nodes };
}

test("uses one lease and one stream for a thousand services", async () => {
  const { registry, calls, close } = openProcess();
  const records = Array.from({ length: 1_000 }, (_, i) => record(`many-${i}`, "a"));
  await Promise.all(records.map((service) => registry.register(service)));
  expect((await portal.client.leases.list()).ids).toHaveLength(1);
  await vi.waitFor(() => expect(calls.leaseKeepAlive).toBe(1), patience);
  expect(calls).toEqual({ leaseGrant: 1, leaseKeepAlive: 1, txn: expect.toSatisfy(atMost(11)) });
  await Promise.all(records.map((service) => registry.deregister(service)));
  expect(calls.txn).toBeLessThanOrEqual(11 + 21);
  expect((await portal.client.kv.count({ prefix: "/micro/registry/many" })).count).toBe(0);
  await close();
  expect((await portal.client.leases.list()).ids).toHaveLength(0);
});

test("reads each service twice and watches it once, however many calls are made", async () => {
  const servers = openProcess();
  const names = Array.from({ length: 20 }, (_, i) => `used-${i}`);
  await Promise.all(names.map((name) => servers.registry.register(record(name, "a"))));
  const { registry, calls, close } = openProcess();
  const selector = new NodeSelector(registry, { clock });
  const callAll = async () => {
    for (let i = 0; i < 50; i++) await Promise.all(names.map((name) => selector.select(name)));
  };
  await callAll();
  expect(calls).toEqual({ range: 2 * names.length, watch: 1 });
  await Promise.all(names.map((name) => servers.registry.register(record(name, "b"))));
  await vi.waitFor(async () => {
    for (const name of names) {
      const next = await selector.select(name);
      expect([next().id, next().id].sort()).toEqual(["a", "b"]);
    }
  }, patience);
  await callAll();
  expect(calls).toEqual({ range: 2 * names.length, watch: 1 });
  await selector.close();
  await Promise.all([close(), servers.close()]);
});

function atMost(limit: number) {
  return (count: number) => count <= limit;
}
