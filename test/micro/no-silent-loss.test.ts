// Tests that, without a logger, every problem is either harmless or emitted as a process warning.

import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { patience } from "../../src/base/testing/patience.ts";
import { GroupCache } from "../../src/groupcache/group-cache.ts";
import { systemDisk } from "../../src/io/disk/disk.ts";
import { ManualClock } from "../../src/io/testing/manual-clock.ts";
import { MemoryDisk } from "../../src/io/testing/memory-disk.ts";
import { HttpBroker } from "../../src/micro/broker/http-broker.ts";
import { MemoryBroker } from "../../src/micro/broker/memory-broker.ts";
import { createClient } from "../../src/micro/client/create-client.ts";
import { Config } from "../../src/micro/config/config.ts";
import { fromEnvironment, fromFile } from "../../src/micro/config/sources.ts";
import { defineService } from "../../src/micro/contract/contract.ts";
import { Events } from "../../src/micro/events/events.ts";
import { Gateway } from "../../src/micro/gateway/gateway.ts";
import { defineTopic, NetworkClient } from "../../src/micro/index.ts";
import { createTestClient } from "../../src/micro/local/local-client.ts";
import { rateLimit } from "../../src/micro/middleware/rate-limit.ts";
import { CachedRegistry } from "../../src/micro/registry/cached-registry.ts";
import { MemoryRegistry } from "../../src/micro/registry/memory-registry.ts";
import { Service } from "../../src/micro/service/service.ts";
import { FileStore } from "../../src/micro/store/file-store.ts";
import { MemoryTopics } from "../../src/micro/topics/memory-topics.ts";
import { KeyValue } from "../../src/wire/generated/kv.ts";

const untyped = (value: unknown) => value as never;
const menu = defineService("menu", { today: { response: z.string() } });
const soup = { today: () => "soup" };
let registry: MemoryRegistry;
let warnings = "";
beforeEach(() => {
  registry = new MemoryRegistry();
  warnings = "";
  const spy = vi.spyOn(process, "emitWarning").mockImplementation((text, more) => {
    warnings += `${text} ${JSON.stringify(more)}\n`;
  });
  return () => spy.mockRestore();
});

async function makeFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), "portal-micro-"));
  onTestFinished(() => rm(folder, { recursive: true }));
  return folder;
}

test.each<[string, () => unknown]>([
  ["did you mean staleMs", () => new CachedRegistry(registry, untyped({ stale: 5 }))],
  ["use listen", () => new HttpBroker(untyped({ address: "a" }), { registry })],
  ['"exposed" is not an option', () => new Gateway(untyped({ registry, exposed: [] }))],
  ["use queue", () => new MemoryBroker().subscribe("a", () => {}, untyped({ group: "g" }))],
  ["use tls", () => createClient(menu, { dial: untyped({ ca: "" }) })],
  ['"reply" is not an option', () => defineService("a", { b: untyped({ reply: z.string() }) })],
])("accepts a questionable option with a warning: %s", async (text, act) => {
  await act();
  expect(warnings).toContain(text);
});

test("accepts a console-like logger and treats null options as unset", async () => {
  const log = { info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  await using service = new Service(
    menu,
    soup,
    untyped({ registry, log, propagateMs: 0, address: null }),
  );
  await service.start();
  await using client = createClient(menu, { registry });
  expect(await client.today(undefined, untyped({ signal: null, attemptMs: null }))).toBe("soup");
  expect(log.info).toHaveBeenCalledWith(`service: serving address='${service.address}'`);
});

test.each(["beforeStart", "check"])(
  "leaves nothing running after a stop during %s",
  async (step) => {
    let stopping: Promise<void> | undefined;
    const steps: string[] = [];
    const service: Service<never> = new Service(untyped(menu), untyped(soup), {
      registry,
      propagateMs: 0,
      async [step]() {
        await Promise.resolve();
        stopping = service.stop();
        await new Promise(setImmediate);
        steps.push("opened");
      },
      afterStop: () => void steps.push("closed"),
    });
    await service.start();
    await stopping;
    expect([service.address, await registry.listServices(), steps]).toEqual([
      "",
      [],
      ["opened", "closed"],
    ]);
  },
);

test("does not listen if a gateway is closed while it is starting", async () => {
  const gateway = new Gateway({ registry });
  await Promise.all([gateway.start(), gateway.close()]);
  expect(gateway.address).toBe("");
});

test("deregisters a service whose health check hangs", async () => {
  const check = vi.fn(() => new Promise<boolean>(() => {})).mockResolvedValueOnce(true);
  await using service = new Service(menu, soup, {
    registry,
    propagateMs: 0,
    check,
    checkMs: 1,
    checkTimeoutMs: 1,
  });
  await service.start();
  await expect.poll(() => registry.listServices(), patience).toEqual([]);
  expect(warnings).toContain("no answer within 1 ms");
});

test.each([() => undefined, async () => false])(
  "exposes no service when expose is %s",
  async (expose) => {
    await using service = new Service(menu, soup, { registry, propagateMs: 0 });
    await service.start();
    await using gateway = new Gateway({ registry, expose: untyped(expose) });
    await gateway.start();
    const answer = await fetch(`http://${gateway.address}/menu/today`, {
      method: "POST",
      headers: { "content-type": "application/json" },
    });
    expect(await answer.json()).toMatchObject({ code: "unimplemented" });
  },
);

test("warns when middleware drops the reply", async () => {
  const client = createTestClient(menu, soup, {
    middleware: [async (_, next) => void (await next())],
  });
  await expect(client.today()).rejects.toThrow("does not match the contract");
  expect(warnings).toContain("is a return missing");
});

test("enforces a rate limit whose key function is async", async () => {
  const client = createTestClient(menu, soup, {
    middleware: [rateLimit({ perSecond: 0, by: async () => "ann" })],
  });
  await client.today();
  await expect(client.today()).rejects.toThrow("per second for ann");
});

test("warns when events are deleted before they are read", async () => {
  const events = new Events({ topics: new MemoryTopics({ messagesMax: 2 }) });
  await using stream = events.consume("t");
  for (let i = 0; i < 5; i++) await events.publish("t", i);
  expect((await stream.next())?.value).toBe(3);
  expect(warnings).toMatch(/before they were read.*count=3/);
});

test("sends a message's body as it was at publish time", async () => {
  await using broker = new HttpBroker(registry);
  const seen: number[] = [];
  await broker.subscribe("t", ({ body }) => void seen.push(...body));
  const body = Uint8Array.of(1);
  const published = broker.publish("t", { headers: {}, body });
  body.fill(2);
  await published;
  await expect.poll(() => seen, patience).toEqual([1]);
});

test("converts environment variables to the types of their defaults", async () => {
  await using config = await Config.open([
    { debug: true, ports: [1], hosts: ["a"] },
    fromEnvironment("", { DEBUG: "off", PORTS: "80, 443", HOSTS: "" }),
  ]);
  expect(config.get("")).toEqual({ debug: false, ports: [80, 443], hosts: [] });
});

test("warns about an unusable configuration file, even an optional one", async () => {
  const path = join(await makeFolder(), "app.json");
  await writeFile(path, "{}");
  await using _ = await Config.open([fromFile(path, { isOptional: true, checkMs: 5 })]);
  await writeFile(path, `{}${" ".repeat(1 << 20)}`);
  await expect.poll(() => warnings, patience).toContain("larger than 1 MiB");
});

test("keeps a record that replaces an expired one during a read", async () => {
  const [folder, clock] = [await makeFolder(), new ManualClock()];
  const writer = new FileStore({ folder }, { clock });
  await writer.write("a", "old", { ttlMs: 1 });
  await clock.advance(2);
  const open = vi.fn(systemDisk.open).mockImplementationOnce(async (...given) => {
    const file = await systemDisk.open(...given);
    await writer.write("a", "new");
    return file;
  });
  await new FileStore({ folder }, { clock, disk: { ...systemDisk, open } }).read("a");
  expect((await writer.read("a"))?.text).toBe("new");
});

test("warns about values and fields that a cache does not keep", async () => {
  await using cache = await GroupCache.start();
  const group = cache.group("g", {
    bytesMax: 65_536,
    load: () => ({ value: "3", currency: "EUR" }),
  });
  await group.set("a", new Uint8Array(100_000));
  await group.get("b");
  expect(group.stats.oversized).toBe(1);
  expect(warnings).toMatch(/the group's bytesMax.*"currency"/s);
});

test("stores the records of a null table under the name null", async () => {
  const store = new FileStore({ folder: await makeFolder() });
  await store.table("null").write("a", "b");
  expect(await store.table(untyped(null)).list()).toEqual(["a"]);
});

test("rejects expose: false instead of exposing everything", () => {
  expect(() => new Gateway({ registry, expose: untyped(false) })).toThrow("a function");
});

test("ignores a configuration file that is briefly empty while it is saved", async () => {
  const [disk, clock] = [new MemoryDisk(1), new ManualClock()];
  const listener = { changed: vi.fn(), failed: vi.fn() };
  const save = (text: string) => disk.replace("/app.yaml", Buffer.from(text));
  save("port: 1");
  await fromFile("/app.yaml", { checkMs: 10 }, { disk, clock }).open(
    listener,
    new AbortController().signal,
  );
  for (const text of ["", "port: 2"]) {
    save(text);
    await clock.pass(11);
  }
  expect(listener.changed.mock.calls).toEqual([[{ port: 2 }]]);
});

test("uses the default for a missing bound of retryDelay", async () => {
  const clock = new ManualClock();
  const events = new Events({ topics: new MemoryTopics({ clock }), clock });
  await using stream = events.consume("t", { group: "g", retryDelay: untyped({ minMs: 1000 }) });
  await stream.ready;
  await events.publish("t", 1);
  await (await stream.next())?.retry();
  const again = vi.fn();
  void stream.next().then(again);
  await clock.pass(400);
  expect(again).not.toHaveBeenCalled();
  await clock.pass(2000);
  expect(again).toHaveBeenCalledWith(expect.objectContaining({ attempt: 2 }));
});

test("runs up to handlersMax subscriber handlers concurrently", async () => {
  await using broker = new MemoryBroker();
  await using service = new Service(menu, soup, { broker, propagateMs: 0 });
  await using publisher = new NetworkClient({ broker });
  const topic = defineTopic("t", z.number());
  const waiting: (() => void)[] = [];
  service.subscribe(topic, () => new Promise<void>((done) => waiting.push(done)), {
    handlersMax: 3,
  });
  await service.start();
  for (let i = 0; i < 3; i++) await publisher.publish(topic, i);
  await expect.poll(() => waiting, patience).toHaveLength(3);
  for (const done of waiting) done();
});

test("warns when a registered subscriber is unreachable", async () => {
  vi.spyOn(registry, "deregister").mockResolvedValue(undefined);
  const gone = new HttpBroker(registry);
  await gone.subscribe("t", () => {});
  await gone.close();
  await using broker = new HttpBroker(registry);
  await broker.publish("t", { headers: {}, body: Uint8Array.of(1) });
  await expect.poll(() => warnings, patience).toContain("cannot deliver a message to a subscriber");
});

test("parses cached JSON that starts with a byte order mark", async () => {
  await using cache = await GroupCache.start();
  expect(await cache.group("g", { load: () => "\uFEFF[1]" }).getJson("a")).toEqual([1]);
});

test("keeps a cached reply intact when a caller modifies its bytes", async () => {
  const method = { name: "Get", requestType: KeyValue, responseType: KeyValue };
  const methods = {
    get: { ...method, requestStream: false, responseStream: false, options: {} },
  } as const;
  const files = defineService({ name: "Files", fullName: "Files", methods });
  const get = vi.fn(() => KeyValue.fromPartial({ value: Buffer.from("kept") }));
  await using service = new Service(files, { get }, { registry, propagateMs: 0 });
  await service.start();
  await using client = createClient(files, { registry });
  const read = async () =>
    (await client.get(KeyValue.fromPartial({}), { cacheMs: 3_600_000 })).value;
  (await read()).fill(0);
  expect(Buffer.from(await read()).toString()).toBe("kept");
  expect(get).toHaveBeenCalledOnce();
});

test("reports how many buffered messages are lost when a subscription closes", async () => {
  await using broker = new HttpBroker(registry);
  let finish = () => {};
  const handler = vi.fn(() => new Promise<void>((resolve) => (finish = resolve)));
  const subscription = await broker.subscribe("news", handler);
  for (let i = 0; i < 3; i++) await broker.publish("news", { headers: {}, body: Buffer.from("a") });
  await expect.poll(() => handler, patience).toHaveBeenCalled();
  const deregister = vi.spyOn(registry, "deregister");
  const closing = subscription.close();
  await deregister.mock.results[0]?.value;
  await new Promise(setImmediate);
  finish();
  await closing;
  expect(warnings).toContain("Lost 2 message(s) of topic news: the subscription was closed");
});

test("stops a consumer while the store is unresponsive, and closes it after a failure", async () => {
  const [topics, clock] = [new MemoryTopics(), new ManualClock()];
  const events = new Events({ topics, clock });
  vi.spyOn(topics, "open")
    .mockReturnValueOnce(new Promise(() => {}))
    .mockRejectedValueOnce(new Error("no way to the store"));
  const ended = vi.fn();
  void events
    .consume("a")
    .run(() => {}, { signal: AbortSignal.abort() })
    .then(ended);
  await new Promise(setImmediate);
  await clock.advance(1_000);
  await expect.poll(() => ended, patience).toHaveBeenCalled();
  const failed = events.consume("a");
  await expect(failed.ready).rejects.toThrow("no way to the store");
  await failed.close();
});

test("finds a service as soon as it starts, before the watch reports it", async () => {
  vi.spyOn(registry, "watch").mockImplementation(() => new MemoryRegistry().watch());
  await using cached = new CachedRegistry(registry);
  await using caller = createClient(menu, { registry: cached });
  await expect(caller.today()).rejects.toThrow("Cannot find the service");
  await using service = new Service(menu, soup, { registry, propagateMs: 1 });
  await service.start();
  expect(await Promise.all([caller.today(), caller.today()])).toEqual(["soup", "soup"]);
  for (const record of await registry.getService("menu")) {
    await cached.deregister(record);
    await registry.register(record);
  }
  expect(await caller.today()).toBe("soup");
});
