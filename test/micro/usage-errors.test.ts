// Tests ill-typed input from JavaScript callers. It must either work as intended or be rejected
// with a remedy.

import { expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { ManualClock } from "../../src/io/testing/manual-clock.ts";
import { MemoryAuth } from "../../src/micro/auth/memory-auth.ts";
import { createClient } from "../../src/micro/client/create-client.ts";
import { Config } from "../../src/micro/config/config.ts";
import { fromEnvironment, fromFile } from "../../src/micro/config/sources.ts";
import { defineService, defineTopic } from "../../src/micro/contract/contract.ts";
import { Events } from "../../src/micro/events/events.ts";
import { rateLimit } from "../../src/micro/middleware/rate-limit.ts";
import { MemoryRegistry } from "../../src/micro/registry/memory-registry.ts";
import { PortalRegistry } from "../../src/micro/registry/portal-registry.ts";
import { Service } from "../../src/micro/service/service.ts";
import { FileStore } from "../../src/micro/store/file-store.ts";
import { MemoryStore } from "../../src/micro/store/memory-store.ts";
import { MemorySync } from "../../src/micro/sync/memory-sync.ts";
import { MemoryTopics } from "../../src/micro/topics/memory-topics.ts";

const untyped = (value: unknown) => value as never;
const later = untyped(Promise.resolve({}));
const menu = defineService("menu", { today: {} });
const events = new Events({ topics: new MemoryTopics() });

test.each<[string, () => unknown]>([
  ["must be the client, not a Promise", () => new PortalRegistry(later)],
  ["is an await missing", () => createClient(menu, { registry: later })],
  ['"roundRobin"', () => createClient(menu, { selector: untyped("round-robin") })],
  ["use headers", () => createClient(menu).today(undefined, untyped({ metadata: {} }))],
  ["use listen: { tls }", () => new Service(menu, { today() {} }, untyped({ tls: {} }))],
  [
    "not a Standard Schema",
    () => defineService("a", { b: { request: untyped({ id: z.string() }) } }),
  ],
  ["would drop its messages", () => defineService("a", { b: untyped({ input: z.string() }) })],
  ['"response" or "both"', () => defineService("a", { b: { stream: untyped(true) } })],
  ["use group", () => events.consume("a", untyped({ queue: "mail" }))],
  ["Cannot read from 'earliest'", () => events.consume("a", { from: untyped("earliest") }).ready],
  ["a Promise as headers", () => events.publish("a", 1, later)],
  ["use ttlMs", () => new MemoryStore().write("a", "b", untyped({ ttl: 5 }))],
  ["a Promise as the name of a lock", () => new MemorySync().lock(later)],
  ["a Promise as configuration", () => Config.open([later])],
  ["Infinity for no limit", () => new MemoryTopics({ messagesMax: 0 })],
  ["without topics", () => new Events(untyped(new MemoryTopics()))],
  ["a Promise as a topic", () => events.read(later)],
  ["The name of a group", () => events.deadLetters("a", untyped(undefined))],
  ["options of list must be an object", () => new MemoryStore().list(untyped("ann/"))],
  ["option table", () => new MemoryStore().table(later)],
  [
    "options of lock and lead",
    () =>
      new MemorySync().lock(
        "a",
        untyped(() => {}),
      ),
  ],
  [
    "new PortalRegistry(client)",
    () => createClient(menu, { registry: untyped(new MemoryStore()) }),
  ],
  ["pass an array", () => Config.open(untyped({ port: 1 }))],
  ["a Map as configuration", () => Config.open([untyped(new Map([["port", 1]]))])],
  ["db.password is a promise", () => Config.open([{ db: { password: later } }])],
  ["undefined as a configuration file", () => fromFile(untyped(undefined))],
  ["undefined as the prefix", () => fromEnvironment(untyped(undefined))],
  ["lone surrogate", () => new MemoryStore().write("a", "😀".slice(0, 1))],
  ["pass { folder }", () => new FileStore(untyped({}))],
  ["but is undefined", () => events.forgetGroup("a", untyped(undefined))],
  ["needs perSecond", () => rateLimit(untyped({ perMinute: 5 }))],
])("rejects invalid input: %s", async (text, act) => {
  await expect(async () => act()).rejects.toThrow(text);
});

test("accepts a numeric string as a TTL", async () => {
  const clock = new ManualClock();
  const store = new MemoryStore({}, { clock });
  await clock.advance(5);
  await store.write("a", "b", { ttlMs: untyped("100") });
  await clock.advance(100);
  expect(await store.read("a")).toBeUndefined();
});

test("accepts event headers in a Map", async () => {
  const topic = defineTopic("headers", z.number());
  await events.publish(topic, 1, untyped(new Map([["tenant", "blue"]])));
  expect(await events.read(topic)).toMatchObject([{ headers: { tenant: "blue" } }]);
});

test("registers numeric versions and metadata as strings", async () => {
  const registry = new MemoryRegistry();
  await using service = new Service(
    menu,
    { today() {} },
    untyped({ registry, propagateMs: 1, version: 2, metadata: { shard: 7 } }),
  );
  await service.start();
  expect(await registry.getService("menu")).toMatchObject([
    { version: "2", nodes: [{ metadata: { shard: "7" } }] },
  ]);
});

test("warns about an invalid event when there is no dead-letter topic", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  for (const value of ["one", 2]) await events.publish("counts", value);
  await using counts = events.consume(defineTopic("counts", z.number()), { from: "beginning" });
  expect((await counts.next())?.value).toBe(2);
  expect(warn).toHaveBeenCalledWith(expect.stringContaining("A message of counts is not valid"));
});

test("accepts one options object for a service and its client, and headers: false", async () => {
  const shared = {
    registry: new MemoryRegistry(),
    propagateMs: 1,
    tls: false,
    timeout: 5,
  };
  await using service = new Service(menu, { today() {} }, shared);
  await service.start();
  await using client = createClient(menu, shared);
  await expect(client.today(undefined, untyped({ headers: false }))).resolves.toBeUndefined();
});

test("accepts metadata in a Map and converts dates to strings", async () => {
  const registry = new MemoryRegistry();
  const metadata = untyped(new Map([["built", new Date(0)]]));
  await using service = new Service(menu, { today() {} }, { registry, metadata, propagateMs: 1 });
  await service.start();
  const [record] = await registry.getService("menu");
  expect(record?.nodes[0]?.metadata.built).toBe("1970-01-01T00:00:00.000Z");
});

test.each<[string, unknown]>([
  ["text/plain", "tea"],
  ["text/csv", "tea,3"],
  ["application/cloudevents+json", { id: 1 }],
  ["image/png", new Uint8Array([1, 2])],
])("delivers an event of type %s unchanged", async (type, value) => {
  await events.publish(type, value, { "content-type": type });
  await using consumer = events.consume(type, { from: "beginning" });
  expect((await consumer.next())?.value).toEqual(value);
});

test.each<[unknown, string]>([
  [21.5, "21.5"],
  [{ id: 1 }, '{"id":1}'],
])("delivers %j as JSON text when it is published as text/plain", async (value, text) => {
  await events.publish(text, value, { "content-type": "text/plain" });
  await using consumer = events.consume(text, { from: "beginning" });
  expect((await consumer.next())?.value).toBe(text);
});

test("includes the local time in the error for an expired token", async () => {
  const wall = vi.spyOn(Date, "now").mockReturnValue(Date.parse("2030-05-01"));
  onTestFinished(() => wall.mockRestore());
  const auth = new MemoryAuth({ key: "k".repeat(32) });
  const { id, secret } = await auth.generate("ann");
  const { accessToken } = await auth.token({ id, secret });
  wall.mockReturnValue(Date.parse("2030-05-03"));
  await expect(auth.inspect(accessToken)).rejects.toThrow(
    "It expired at 2030-05-01T00:10:00.000Z, and the local time is 2030-05-03T00:00:00.000Z",
  );
  await expect(auth.inspect(untyped(undefined))).rejects.toThrow(/get a new one$/);
});
