import { Registry } from "prom-client";
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { neverMs } from "../../../test/support/disable-timeouts.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { Status, StatusError } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { HealthDefinition } from "../../wire/generated/health.ts";
import { MemoryBroker } from "../broker/memory-broker.ts";
import { createClient } from "../client/create-client.ts";
import { NetworkClient } from "../client/network-client.ts";
import { defineService } from "../contract/contract.ts";
import { metrics } from "../middleware/metrics.ts";
import { MemoryRegistry } from "../registry/memory-registry.ts";
import { GrpcTransport } from "../transport/grpc-transport.ts";
import { Service } from "./service.ts";

const greeter = defineService("greeter", {
  hello: { request: z.string(), response: z.string() },
});

test("serves health and metrics on a separate address", async () => {
  const register = new Registry();
  const registry = new MemoryRegistry();
  let isWell = true;
  const service = new Service(
    greeter,
    { hello: (name) => `Hello ${name}` },
    {
      registry,
      propagateMs: 1,
      check: () => isWell,
      checkMs: 10,
      log: silentLogger,
      middleware: [metrics({ register })],
      pages: { address: "127.0.0.1:0", register },
    },
  );
  await service.start();
  const get = (page: string) => fetch(`http://${service.pagesAddress}/${page}`);
  expect((await get("health")).status).toBe(200);
  const client = createClient(greeter, { registry });
  await client.hello("Ann");
  expect(await (await get("metrics")).text()).toContain('endpoint="hello",code="OK"} 1');
  expect((await get("else")).status).toBe(404);
  isWell = false;
  await vi.waitFor(async () => expect((await get("health")).status).toBe(503), patience);
  await expect(client.hello("Ann")).rejects.toThrow("greeter");
  await client.close();
  await service.stop();
  await registry.close();
});

test("immediately rejects a handler that is missing or not a function", () => {
  const none = undefined as never;
  const missing = "greeter/hello has no handler";
  expect(() => new Service(greeter, none)).toThrow(missing);
  expect(() => new Service(greeter, {} as never)).toThrow(missing);
  expect(() => new Service(greeter, { hello: "Hello" } as never)).toThrow(
    "greeter/hello has a handler that is not a function",
  );
  const listener = new Service(defineService("listener", {}), none);
  expect(() => listener.handle(greeter, none)).toThrow(missing);
});

test("answers the standard gRPC health check", async () => {
  const transport = new GrpcTransport();
  const service = new Service(greeter, { hello: (name) => name }, { transport });
  await service.start();
  const { address } = service;
  const health = createClient(defineService(HealthDefinition), { transports: [transport] });
  expect(await health.check({ service: "greeter" }, { address })).toEqual({ status: 1 });
  for await (const { status } of health.watch({}, { address })) {
    expect(status).toBe(1);
    break;
  }
  await health.close();
  await service.stop();
});

test("finishes in-flight calls when stopping", async () => {
  const registry = new MemoryRegistry();
  let finish = () => {};
  const service = new Service(
    greeter,
    {
      hello: async (name) => {
        await new Promise<void>((resolve) => {
          finish = resolve;
        });
        return name;
      },
    },
    { registry, propagateMs: 1 },
  );
  const begun = finish;
  await service.start();
  const client = createClient(greeter, { registry });
  const call = client.hello("Ann");
  await vi.waitFor(() => expect(finish).not.toBe(begun), patience);
  let hasStopped = false;
  const stopping = service.stop().then(() => {
    hasStopped = true;
  });
  await vi.waitFor(async () => expect(await registry.listServices()).toEqual([]), patience);
  expect(hasStopped).toBe(false);
  finish();
  expect(await call).toBe("Ann");
  await stopping;
  await client.close();
  await registry.close();
});

test("stops even if a subscriber never finishes", async () => {
  const broker = new MemoryBroker();
  let hasHeard = false;
  const service = new Service(greeter, { hello: (name) => name }, { broker, drainMs: 20 });
  service.subscribe("news", () => {
    hasHeard = true;
    return new Promise(() => {});
  });
  await service.start();
  const client = new NetworkClient({ broker });
  await client.publish("news", "all is well");
  await vi.waitFor(() => expect(hasHeard).toBe(true), patience);
  await service.stop();
  await client.close();
});

test("stops even if the registry is unresponsive", async () => {
  const registry = new MemoryRegistry();
  vi.spyOn(registry, "deregister").mockReturnValue(new Promise(() => {}));
  const options = { registry, propagateMs: 1, drainMs: 3_600_000 };
  const service = new Service(greeter, { hello: (name) => name }, options);
  await service.start();
  await service.stop();
  await registry.close();
});

test("cleans up after a failed start", async () => {
  const registry = new MemoryRegistry();
  const steps: string[] = [];
  vi.spyOn(registry, "register").mockRejectedValue(new Error("closed"));
  vi.spyOn(registry, "deregister").mockImplementation(async ({ name }) => {
    steps.push(`${name} is not wanted any more`);
  });
  const service = new Service(
    greeter,
    { hello: (name) => name },
    {
      registry,
      beforeStop: () => void steps.push("never"),
      afterStop: () => void steps.push("closed"),
    },
  );
  await expect(service.start()).rejects.toThrow("closed");
  expect(steps).toEqual(["greeter is not wanted any more", "closed"]);
  expect(service.address).toBe("");
});

test("emits handler errors as process warnings if there is no logger", async () => {
  const broker = new MemoryBroker();
  const fail = () => {
    throw new TypeError("secret");
  };
  const service = new Service(greeter, { hello: fail }, { broker });
  service.subscribe("news", fail);
  await service.start();
  const client = new NetworkClient({ broker });
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  try {
    const { hello } = createClient(greeter, client);
    const failed = hello("Ann", { address: service.address });
    await expect(failed).rejects.toThrow("internal error");
    await client.publish("news", "all is well");
    const toldOf = (what: string) =>
      warn.mock.calls.some((call) =>
        [what, "secret"].every((part) => JSON.stringify(call).includes(part)),
      );
    await vi.waitFor(
      () => expect([toldOf("greeter/hello"), toldOf("news")]).toEqual([true, true]),
      patience,
    );
  } finally {
    warn.mockRestore();
    await client.close();
    await service.stop();
  }
});

const hello = (name: string) => name;
const front = defineService("front", {});

test("waits for its dependencies and the registry before starting", async () => {
  const registry = new MemoryRegistry();
  const asked = vi
    .spyOn(registry, "getService")
    .mockRejectedValueOnce(new StatusError(Status.UNAVAILABLE, "away"));
  const beforeStart = vi.fn();
  const service = new Service(
    front,
    {},
    { registry, propagateMs: 1, dependsOn: [greeter], beforeStart },
  );
  const started = service.start();
  await vi.waitFor(() => expect(asked.mock.calls.length).toBeGreaterThan(2), patience);
  expect(beforeStart).not.toHaveBeenCalled();
  const needed = new Service(greeter, { hello }, { registry, propagateMs: 1 });
  await Promise.all([needed.start(), started]);
  expect(await registry.listServices()).toEqual(["front", "greeter"]);
  await Promise.all([service.stop(), needed.stop()]);
});

test("stops waiting for dependencies on timeout, abort or stop, without running hooks", async () => {
  const afterStop = vi.fn();
  const waiting = () =>
    new Service(
      front,
      {},
      {
        registry: new MemoryRegistry(),
        dependsOn: ["stock", "mail"],
        dependsOnTimeoutMs: neverMs,
        afterStop,
      },
    );
  await expect(waiting().init({ dependsOnTimeoutMs: 30 }).run()).rejects.toThrow(
    "Cannot find stock, mail in the memory registry within 30 ms",
  );
  await waiting().run({ signal: AbortSignal.timeout(10) });
  const service = waiting();
  await Promise.all([expect(service.start()).rejects.toThrow("cancelled"), service.stop()]);
  expect(afterStop).not.toHaveBeenCalled();
});

test("registers again after a later instance with the same id leaves", async () => {
  const registry = new MemoryRegistry();
  const instance = () => new Service(greeter, { hello }, { registry, id: "web-1", propagateMs: 1 });
  const [old, next] = [instance(), instance()];
  await old.start();
  await next.start();
  await next.stop();
  await expect
    .poll(() => registry.getService("greeter"))
    .toMatchObject([{ nodes: [{ address: old.address }] }]);
  await old.stop();
  expect(await registry.listServices()).toEqual([]);
});
