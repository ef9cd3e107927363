// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the agent replaces these placeholders.

import { expect, test, vi } from "vitest";
import type { Connection, Network } from "../../../io/net/network.ts";
import { PortAllocator } from "./port-allocator.ts";
import { InstanceWorld } from "./testing/instance-world.ts";

/** A network that has only a set of bound ports. */
function networkWith(bound: Set<number>): Network {
  return {
    async listen({ port = 0 }) {
      if (bound.has(port)) throw Object.assign(new Error("in use"), { code: "EADDRINUSE" });
      bound.add(port);
      return {
        address: "",
        port,
        setSecureContext() {},
        close: async () => void bound.delete(port),
      };
    },
    async connect({ port = 0 }) {
      if (!bound.has(port)) throw new Error("connection refused");
      return { destroy() {} } as Connection;
    },
  };
}

test("agents on one machine never assign the same port, or one that is in use", async () => {
  const dependencies = { network: networkWith(new Set([102])), random: () => 0 };
  const allocator = () => new PortAllocator({ first: 99, last: 106 }, dependencies);
  const [a, b] = [allocator(), allocator()];
  const assigned = await Promise.all([a.assign(["http"]), b.assign(["http"])]);
  expect(assigned).toEqual([{ http: 100 }, { http: 104 }]);
  await expect(allocator().assign(["http"])).rejects.toThrow("none from 99 to 106 is free");
  a.release();
  expect(await allocator().assign(["http"])).toEqual({ http: 100 });
});

test("a restart keeps the port, unless another program has taken it", async () => {
  const bound = new Set<number>();
  const dependencies = { network: networkWith(bound), random: () => 0 };
  const allocator = new PortAllocator({ first: 100, last: 199 }, dependencies);
  await allocator.reclaim({ http: 150 });
  expect(await allocator.assign(["http"])).toEqual({ http: 150 });
  bound.add(150);
  expect(await allocator.assign(["http"])).toEqual({ http: 100 });
  expect([...bound]).toEqual([150, 101]);
});

test("an instance gets its ports, is ready when it listens, and keeps them under the next agent", async () => {
  const world = new InstanceWorld();
  const bound = new Set<number>();
  world.network = networkWith(bound);
  const spawn = vi.spyOn(world.processes, "spawn");
  const run = { command: ["web", "--admin=${PORT_WEB_ADMIN}"] };
  const spec = { run, ports: ["http", "web-admin"], expose: { port: 80 } };
  const first = await world.create(spec);
  first.instance.start();
  await world.advance(1_500);
  expect(spawn.mock.calls[0]?.[0]).toMatchObject({
    command: ["web", "--admin=14002"],
    environment: { PORT: "14000", PORT_HTTP: "14000", PORT_WEB_ADMIN: "14002" },
  });
  expect(first.instance.facts.ready).toBe(false);
  bound.add(14_000);
  await world.advance(2_500);
  first.leave();
  await world.advance(10);
  const { instance } = await world.create(spec);
  expect(await world.during(instance.adopt())).toBe(true);
  expect(instance.facts).toMatchObject({
    ready: true,
    ports: { http: 14_000, "web-admin": 14_002 },
  });
  expect([...bound].sort()).toEqual([14_000, 14_001, 14_003]);
  await world.during(instance.stop());
  expect([...bound]).toEqual([14_000]);
});
