// Delivers the first copy of a write after later writes were acknowledged, for the users of the client.

import { beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { Status, StatusError } from "../src/base/status.ts";
import { Client, KeptKeys } from "../src/client/index.ts";
import { PortalStore } from "../src/micro/store/portal-store.ts";
import { PortalTopics } from "../src/micro/topics/portal/portal-topics.ts";
import { StoreTarget } from "../src/operations/key-files/store-target.ts";
import { mirror } from "../src/operations/mirror/mirror.ts";
import { putServer } from "../src/operations/setup/cluster/converge.ts";
import { Portal } from "../src/portal.ts";
import { ignoreStalls } from "./support/ignore-stalls.ts";
import { LateWrites } from "./support/late-writes.ts";

ignoreStalls();

let portal: Portal;
let late: LateWrites;
beforeEach(async () => {
  portal = await Portal.start({ memory: true });
  onTestFinished(() => portal.close());
  late = new LateWrites(portal.endpoints);
});

async function stored(prefix = "") {
  const { kvs } = await portal.client.getAll({ prefix });
  return Object.fromEntries(kvs.map((kv) => [kv.keyText, kv.text]));
}

async function startMirror() {
  const stop = new AbortController();
  const ignore = () => {};
  const prefixes = { prefix: Buffer.from("from/"), destinationPrefix: Buffer.from("to/") };
  const events = { onCopied: ignore, onRecovered: ignore, onUnavailable: ignore };
  onTestFinished(() => stop.abort());
  return mirror(
    { ...prefixes, startRevision: 0, maxTxnOperations: 128 },
    { source: portal.client, destination: late.client, signal: stop.signal, ...events },
  ).catch((error: unknown) => error);
}

describe.each([
  ["a lost connection", Status.UNAVAILABLE],
  ["a timeout", Status.DEADLINE_EXCEEDED],
])("after %s", (_, code) => {
  test("a kept key stays deleted", async () => {
    await using keys = new KeptKeys(late.client);
    await keys.put("stays", "1");
    late.hold("leaves", code);
    await Promise.allSettled([keys.put("leaves", "1")]);
    await keys.delete("leaves");
    await late.deliver();
    expect(await stored()).toEqual({ stays: "1" });
  });

  test("a kept key survives its late deletion", async () => {
    await using keys = new KeptKeys(late.client);
    await keys.put("key", "old");
    late.hold("key", code);
    await Promise.allSettled([keys.delete("key")]);
    await keys.put("key", "new");
    await late.deliver();
    expect(await stored()).toEqual({ key: "new" });
  });

  test("a kept key does not return to the lease that is being revoked", async () => {
    await using keys = new KeptKeys(late.client);
    late.hold("key", code);
    late.beforeRevoke = () => late.deliver();
    await Promise.allSettled([keys.put("key", "1")]);
    await keys.put("other", "1");
    expect(await stored()).toEqual({ key: "1", other: "1" });
  });

  test("a mirror continues, and a deleted key stays deleted", async () => {
    await portal.client.put("from/stays", "1");
    void startMirror();
    await expect.poll(() => stored("to/")).toEqual({ "to/stays": "1" });
    late.hold("leaves", code);
    await portal.client.put("from/leaves", "1");
    await expect.poll(() => stored("to/")).toHaveProperty("to/leaves");
    await portal.client.delete("from/leaves");
    await expect.poll(() => stored("to/")).toEqual({ "to/stays": "1" });
    await late.deliver();
    expect(await stored("to/")).toEqual({ "to/stays": "1" });
  });
});

test("a kept key's deletion is not acknowledged while a late copy could undo it", async () => {
  await using keys = new KeptKeys(late.client);
  late.hold("key");
  late.beforeRevoke = () => Promise.reject(new StatusError(Status.DEADLINE_EXCEEDED, "silent"));
  await Promise.allSettled([keys.put("key", "1")]);
  await expect(keys.delete("key")).rejects.toThrow("silent");
  await late.deliver();
  late.beforeRevoke = () => {};
  await expect.poll(() => stored()).toEqual({});
});

test("a mirror does not repeat a write to an empty destination", async () => {
  await portal.client.put("from/key", "1");
  late.hold("key");
  const copied = portal.client.watch("to/key")[Symbol.asyncIterator]().next();
  expect(String(await Promise.race([startMirror(), copied]))).toMatch("Cannot repeat a write");
});

test("a removed message stays removed", async () => {
  await using topics = new PortalTopics(late.client);
  late.hold("/log/");
  const id = await topics.publish("orders", { headers: {}, body: Buffer.from("1") });
  const read = () => topics.read("orders", { from: "beginning", limit: 10 });
  expect(await read()).toHaveLength(1);
  await topics.remove("orders", [id]);
  await late.deliver();
  expect(await read()).toEqual([]);
});

test("a forgotten group stays forgotten", async () => {
  await using topics = new PortalTopics(late.client);
  late.hold("mail/at");
  await (await topics.open("orders", { group: "mail", from: "new" })).close();
  await topics.forgetGroup("orders", "mail");
  await late.deliver();
  expect(await stored()).toEqual({});
});

test("the toolkit does not repeat unconditional writes", async () => {
  await using topics = new PortalTopics(late.client);
  const store = new PortalStore(late.client);
  for (const write of [
    () => store.write("ann", "1"),
    () => store.write("ann", "1", { ttlMs: 60_000 }),
    () => store.delete("ann"),
    () => topics.forgetGroup("orders", "ann"),
  ]) {
    late.hold("ann");
    await expect(write()).rejects.toMatchObject({ reason: "unavailable" });
  }
});

test("an import repeats a transaction only if it changes an existing key", async () => {
  const target = new StoreTarget(late.client);
  const created = { key: "new", value: "1", expected: 0 };
  late.hold("new");
  expect((await target.write([created])).outcomes).toEqual(["unknown"]);
  const { revision } = await portal.client.put("old", "0");
  late.hold("new");
  const { outcomes } = await target.write([
    created,
    { key: "old", value: "1", expected: revision },
  ]);
  expect(outcomes).toEqual(["written", "written"]);
  await portal.client.delete({ all: true });
  await late.deliver();
  expect(await stored()).toEqual({});
});

test("a removed server stays removed", async () => {
  const put = (isRemoved: boolean) =>
    putServer({ client: late.client } as never, { id: "1", name: "first", isRemoved } as never);
  late.hold("first");
  await put(false).catch(() => put(false));
  await put(true);
  await late.deliver();
  expect(Object.values(await stored()).join()).toContain('"isRemoved":true');
});

test("a user who may write only the messages can publish", async () => {
  const { auth } = portal.client;
  for (const name of ["root", "shop"]) {
    await auth.roleAdd(name);
    await auth.userAdd(name, { password: "password" });
    await auth.userGrantRole(name, name);
  }
  await auth.roleGrantPermission("shop", "readwrite", { prefix: "/micro/topics/orders/log/" });
  await auth.enable();
  await using client = new Client({
    endpoints: portal.endpoints,
    auth: { name: "shop", password: "password" },
  });
  await using topics = new PortalTopics(client);
  await topics.publish("orders", { headers: {}, body: Buffer.from("1") });
  expect(await topics.read("orders", { from: "beginning", limit: 10 })).toHaveLength(1);
});
