import { expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { Status } from "../../base/status.ts";
import { defineService } from "../contract/contract.ts";
import { Debug } from "../debug/debug.ts";
import { debugContract } from "../debug/debug-contract.ts";
import { MemoryRegistry } from "../registry/memory-registry.ts";
import { Service, type ServiceOptions } from "../service/service.ts";
import { TcpTransport } from "../transport/tcp-transport.ts";
import { standardTransports } from "../transport/transport-rules.ts";
import { createClient } from "./create-client.ts";

ignoreStalls();

const greeter = defineService("greeter", { hello: { response: z.string(), idempotent: true } });

async function serve(options: ServiceOptions) {
  const service = new Service(greeter, { hello: () => "hi" }, { propagateMs: 1, ...options });
  await service.start();
  onTestFinished(() => service.stop());
  return service;
}

test.each(standardTransports())(
  "calls an address over $name when the registry lists that transport",
  async (transport) => {
    const registry = new MemoryRegistry();
    const { address } = await serve({ registry, transport, debug: new Debug() });
    const asked = vi.spyOn(registry, "getService");
    await using caller = createClient(greeter, { registry });
    for (let i = 0; i < 3; i++) expect(await caller.hello(undefined, { address })).toBe("hi");
    expect(asked).toHaveBeenCalledOnce();
    await using inside = createClient(debugContract, { registry });
    expect(await inside.stats(undefined, { address })).toMatchObject({ requests: 3 });
  },
);

test("calls an address after it switches to another transport", async () => {
  const registry = new MemoryRegistry();
  const first = await serve({ registry });
  const { address } = first;
  await using caller = createClient(greeter, { registry });
  await caller.hello(undefined, { address });
  await first.stop();
  await serve({ registry, address, transport: new TcpTransport() });
  expect(await caller.hello(undefined, { address })).toBe("hi");
});

test("calls an address while the registry is unresponsive", async () => {
  const registry = new MemoryRegistry();
  vi.spyOn(registry, "getService").mockReturnValue(new Promise(() => {}));
  const { address } = await serve({});
  await using caller = createClient(greeter, { registry });
  expect(await caller.hello(undefined, { address })).toBe("hi");
});

test.each(["", "127.0.0.1:99999", "127.0.0.1 80"])("rejects the address %j", async (address) => {
  await using caller = createClient(greeter);
  await expect(caller.hello(undefined, { address })).rejects.toMatchObject({
    code: Status.INVALID_ARGUMENT,
    message: expect.stringContaining(JSON.stringify(address)),
  });
});
