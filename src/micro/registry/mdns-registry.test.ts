import { createSocket } from "node:dgram";
import { afterEach, expect, test, vi } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { Status } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { MdnsRegistry, type MdnsRegistryOptions } from "./mdns-registry.ts";
import type { ServiceRecord } from "./registry.ts";
import { freeUdpPort } from "./testing/free-udp-port.ts";

ignoreStalls();

const port = await freeUdpPort();
const opened: MdnsRegistry[] = [];

function open(options: MdnsRegistryOptions = {}, clock?: ManualClock): MdnsRegistry {
  const settings = { interface: "127.0.0.1", port, answerMs: 100, ...options };
  const registry = new MdnsRegistry(settings, clock === undefined ? {} : { clock });
  opened.push(registry);
  return registry;
}

afterEach(async () => {
  await Promise.all(opened.splice(0).map((registry) => registry.close()));
});

function record(name: string, ids: readonly string[], schema?: object): ServiceRecord {
  const endpoints = [{ name: "hello", ...(schema && { request: schema }), metadata: {} }];
  const nodes = ids.map((id) => ({ id, address: "127.0.0.1:9000", metadata: {} }));
  return { name, version: "1", metadata: {}, endpoints, nodes };
}

async function idsOf(registry: MdnsRegistry, name: string): Promise<readonly string[]> {
  return (await registry.getService(name)).flatMap(({ nodes }) => nodes.map(({ id }) => id));
}

test("expires a node that stops announcing and keeps one that continues", async () => {
  const [listener, living, dead] = [open(), open(), open({}, new ManualClock())];
  const seen: string[] = [];
  const watching = (async () => {
    for await (const { type, service } of listener.watch()) seen.push(type + service.nodes[0]?.id);
  })();
  await listener.listServices();
  await living.register(record("life", ["living"]), { ttlMs: 2_000 });
  await dead.register(record("life", ["dead"]), { ttlMs: 1_000 });
  await vi.waitFor(() => expect(seen).toContain("deletedead"), patience);
  const isThere = async () => expect(await idsOf(listener, "life")).toEqual(["living"]);
  await vi.waitFor(isThere, patience);
  await listener.close();
  await watching;
});

test("discovers existing nodes by query and drops oversized schemas", async () => {
  const first = open();
  const schema = { description: "x".repeat(10_000) };
  const ids = Array.from({ length: 40 }, (_, i) => `node-${i}`);
  await first.register(record("large", ids, schema));
  const much = { ...record("much", ["a"]), metadata: schema };
  await expect(first.register(much)).rejects.toMatchObject({
    code: Status.INVALID_ARGUMENT,
    message: expect.stringMatching(/room for 8000/),
  });
  const later = open();
  await vi.waitFor(async () => expect(await idsOf(later, "large")).toHaveLength(40), patience);
  const [service] = await later.getService("large");
  expect(service?.endpoints).toEqual([{ name: "hello", metadata: {} }]);
});

test("survives malformed packets and limits the number of nodes", async () => {
  const listener = open({ nodesMax: 10 });
  await listener.listServices();
  const socket = createSocket("udp4");
  await new Promise<void>((resolve) => {
    socket.bind(0, "127.0.0.1", resolve);
  });
  socket.setMulticastInterface("127.0.0.1");
  for (let length = 0; length < 200; length++) {
    const nonsense = Buffer.alloc(length, length * 37);
    // This header marks the packet as a response.
    if (length > 12) nonsense.set([0, 0, 0x84, 0, 0, 0, 0, 1, 0, 0, 0, 0]);
    socket.send(nonsense, port, "224.0.0.251");
  }
  const flood = open();
  const ids = Array.from({ length: 50 }, (_, i) => `node-${i}`);
  await flood.register(record("flood", ids));
  await vi.waitFor(async () => expect(await idsOf(listener, "flood")).toHaveLength(10), patience);
  socket.close();
});

test("fails every call if multicast is unavailable", async () => {
  const registry = open({ interface: "192.0.2.77" });
  const error = { code: Status.UNAVAILABLE, message: expect.stringContaining("another registry") };
  await expect(registry.register(record("a", ["a"]))).rejects.toMatchObject(error);
  await expect(registry.getService("a")).rejects.toMatchObject(error);
  const watching = async () => {
    for await (const _ of registry.watch()) break;
  };
  await expect(watching()).rejects.toMatchObject(error);
});
