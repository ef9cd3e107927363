import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { CachedRegistry } from "./cached-registry.ts";
import { MemoryRegistry } from "./memory-registry.ts";
import type { Registry, ServiceRecord } from "./registry.ts";

const away = new StatusError(Status.UNAVAILABLE, "the store is away");
let clock: ManualClock;
let store: MemoryRegistry;
let cache: CachedRegistry;

beforeEach(() => {
  clock = new ManualClock();
  store = new MemoryRegistry();
  cache = new CachedRegistry(store, { servicesMax: 10, clock });
});
afterEach(() => cache.close());

function record(name: string, id: string): ServiceRecord {
  const nodes = [{ id, address: "127.0.0.1:9000", metadata: {} }];
  return { name, version: "1", metadata: {}, endpoints: [], nodes };
}

async function idsOf(registry: Registry, name = "greeter"): Promise<readonly string[]> {
  return (await registry.getService(name)).flatMap(({ nodes }) => nodes.map(({ id }) => id));
}

test("shares one read, one watch and one result among concurrent callers", async () => {
  await store.register(record("greeter", "a"));
  const reads = vi.spyOn(store, "getService");
  const watches = vi.spyOn(store, "watch");
  const answers = await Promise.all(Array.from({ length: 100 }, () => cache.getService("greeter")));
  expect(new Set([...answers, await cache.getService("greeter")]).size).toBe(1);
  expect(reads).toHaveBeenCalledTimes(1);
  expect(watches).toHaveBeenCalledTimes(1);
});

test("reflects registrations and deregistrations immediately", async () => {
  await store.register(record("greeter", "a"));
  expect(await idsOf(cache)).toEqual(["a"]);
  await store.register(record("greeter", "b"));
  await store.deregister(record("greeter", "a"));
  await vi.waitFor(async () => expect(await idsOf(cache)).toEqual(["b"]), patience);
  await cache.deregister(record("greeter", "b"));
  expect(await idsOf(cache)).toEqual([]);
});

test("keeps changes that arrive while a read is in flight", async () => {
  await store.register(record("greeter", "a"));
  const old = await store.getService("greeter");
  let answer: (services: readonly ServiceRecord[]) => void = () => undefined;
  vi.spyOn(store, "getService").mockReturnValueOnce(
    new Promise((resolve) => {
      answer = resolve;
    }),
  );
  const reading = idsOf(cache);
  await store.deregister(record("greeter", "a"));
  await store.register(record("greeter", "b"));
  await new Promise(setImmediate);
  answer(old);
  expect(await reading).toEqual(["b"]);
});

test("serves cached records for ten minutes while the registry is down", async () => {
  await store.register(record("greeter", "a"));
  expect(await idsOf(cache)).toEqual(["a"]);
  const reads = vi.spyOn(store, "getService").mockRejectedValue(away);
  clock.advance(61_000);
  for (let i = 0; i < 50; i++) expect(await idsOf(cache)).toEqual(["a"]);
  expect(reads).toHaveBeenCalledTimes(1);
  clock.advance(5_000);
  await idsOf(cache);
  expect(reads).toHaveBeenCalledTimes(2);
  clock.advance(600_000);
  await expect(idsOf(cache)).rejects.toMatchObject({
    code: Status.UNAVAILABLE,
    message: expect.stringMatching(/greeter: it is 666 s old, and the memory registry does not/),
  });
  reads.mockRestore();
  expect(await idsOf(cache)).toEqual(["a"]);
});

test("restarts a failed watch and reads the changes it missed", async () => {
  await store.register(record("greeter", "a"));
  vi.spyOn(store, "watch").mockImplementationOnce(async function* () {
    yield await Promise.reject(away);
  });
  expect(await idsOf(cache)).toEqual(["a"]);
  await store.register(record("greeter", "b"));
  await vi.waitFor(async () => {
    clock.advance(100);
    expect(await idsOf(cache)).toEqual(["a", "b"]);
  }, patience);
});

test("polls once a minute if the registry does not support watches", async () => {
  await store.register(record("greeter", "a"));
  vi.spyOn(store, "watch").mockImplementation(async function* () {
    yield await Promise.reject(new StatusError(Status.UNIMPLEMENTED, "no watches"));
  });
  const reads = vi.spyOn(store, "getService");
  for (let second = 0; second <= 180; second++) {
    await idsOf(cache);
    clock.advance(1_000);
    if (second === 70) await store.register(record("greeter", "b"));
  }
  expect(reads).toHaveBeenCalledTimes(4);
  expect(await idsOf(cache)).toEqual(["a", "b"]);
});

test("bounds the watches for unknown names without evicting real services", async () => {
  await store.register(record("greeter", "a"));
  await idsOf(cache);
  const watches = vi.spyOn(store, "watch");
  for (let i = 0; i < 200; i++) expect(await idsOf(cache, `none-${i}`)).toEqual([]);
  const running = watches.mock.calls.filter(([options]) => !options?.signal?.aborted);
  expect(running).toHaveLength(9);
  const reads = vi.spyOn(store, "getService");
  expect(await idsOf(cache)).toEqual(["a"]);
  expect(reads).not.toHaveBeenCalled();
  const lists = vi.spyOn(store, "listServices");
  await Promise.all([cache.listServices(), cache.listServices()]);
  expect(lists).toHaveBeenCalledTimes(1);
});

test("does not restart the watch of a closed registry", async () => {
  await store.register(record("greeter", "a"));
  await idsOf(cache);
  const watches = vi.spyOn(store, "watch");
  await store.close();
  await vi.waitFor(async () => expect(await idsOf(cache)).toEqual([]), patience);
  await new Promise(setImmediate);
  clock.advance(60_000);
  await new Promise(setImmediate);
  expect(watches).not.toHaveBeenCalled();
});
