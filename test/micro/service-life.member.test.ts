// Tests the effect on callers when instances start, stop and fail. Services register in a real
// Portal member and are called over the network.

import { setTimeout } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { z } from "zod";
import { patience } from "../../src/base/testing/patience.ts";
import { createClient, type OwnClient } from "../../src/micro/client/create-client.ts";
import { defineService } from "../../src/micro/contract/contract.ts";
import { PortalRegistry } from "../../src/micro/registry/portal-registry.ts";
import { Service, type ServiceOptions } from "../../src/micro/service/service.ts";
import { Portal } from "../../src/portal.ts";
import { ignoreStalls } from "../support/ignore-stalls.ts";

ignoreStalls();

const contract = defineService("greeter", {
  hello: { request: z.object({ name: z.string() }), response: z.string() },
});

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal.close());

const cleanups: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end();
});

function openRegistry(): PortalRegistry {
  const registry = new PortalRegistry(portal.client);
  cleanups.push(() => registry.close());
  return registry;
}

async function startInstance(id: string, options: ServiceOptions = {}) {
  const hello = async ({ name }: { name: string }) => {
    await setTimeout(2);
    return `${id}: hello ${name}`;
  };
  const service = new Service(contract, { hello }, { registry: openRegistry(), id, ...options });
  await service.start();
  cleanups.push(() => service.stop());
  return service;
}

/**
 * Makes calls until it is stopped, with short pauses to limit CPU use. The calls are not
 * idempotent, and none may fail.
 */
function callUnderLoad(client: OwnClient<NonNullable<(typeof contract)["types"]>>, loops: number) {
  let isOver = false;
  const answers = new Map<string, number>();
  const failures: unknown[] = [];
  const running = Array.from({ length: loops }, async () => {
    while (!isOver) {
      try {
        const [id = ""] = (await client.hello({ name: "Ann" })).split(":");
        answers.set(id, (answers.get(id) ?? 0) + 1);
      } catch (error) {
        failures.push(error);
      }
      await setTimeout(5);
    }
  });
  return {
    answers,
    failures,
    async stop() {
      isOver = true;
      await Promise.all(running);
    },
  };
}

test("replaces five instances under load without a failed call", async () => {
  const ids = ["a", "b", "c", "d", "e"];
  const services = new Map<string, Awaited<ReturnType<typeof startInstance>>>();
  for (const id of ids) services.set(id, await startInstance(`${id}1`));
  const client = createClient(contract, { registry: openRegistry() });
  cleanups.push(() => client.close());
  const load = callUnderLoad(client, 20);
  cleanups.push(() => load.stop());
  await vi.waitFor(() => expect(load.answers.size).toBe(5), patience);
  for (const id of ids) {
    await services.get(id)?.stop();
    await startInstance(`${id}2`);
    await vi.waitFor(() => expect(load.answers.get(`${id}2`)).toBeGreaterThan(3), patience);
  }
  await load.stop();
  expect(load.failures).toEqual([]);
  expect(load.answers.size).toBe(10);
});

test("registers an instance again after it loses its lease", async () => {
  await startInstance("a");
  const registry = openRegistry();
  const found = async () => (await registry.getService("greeter")).length;
  expect(await found()).toBe(1);
  const { ids: leases } = await portal.client.leases.list();
  for (const id of leases) await portal.client.leases.revoke(id);
  await vi.waitFor(async () => expect(await found()).toBe(1), patience);
  const [kv] = (await portal.client.getAll({ prefix: "/micro/registry/greeter/" })).kvs;
  expect(leases).not.toContain(kv?.lease);
});

test("deregisters an unhealthy instance until it recovers", async () => {
  let isHealthy = true;
  await startInstance("a", { check: () => isHealthy, checkMs: 20 });
  const registry = openRegistry();
  const found = async () => (await registry.getService("greeter")).length;
  expect(await found()).toBe(1);
  isHealthy = false;
  await vi.waitFor(async () => expect(await found()).toBe(0), patience);
  isHealthy = true;
  await vi.waitFor(async () => expect(await found()).toBe(1), patience);
});
