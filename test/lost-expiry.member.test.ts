// Tests that every write that asks for an expiry either expires or fails before it is sent.

import { afterAll, beforeEach, describe, expect, test, vi } from "vitest";
import { z } from "zod";
import { Status } from "../src/base/status.ts";
import { allKeys, op } from "../src/client/index.ts";
import { GroupCache } from "../src/groupcache/group-cache.ts";
import { PortalStore } from "../src/micro/store/portal-store.ts";
import { Portal } from "../src/portal.ts";
import { NativeClient } from "../src/rpc/native/native-client.ts";

const portal = await Portal.start({ memory: true, flags: { "listen-native-urls": "127.0.0.1:0" } });
const { client } = portal;
const native = await NativeClient.connect({ address: portal.nativeEndpoints });
const cache = await GroupCache.start();
const group = cache.group("g", { load: () => undefined });
const store = new PortalStore(client);
const typed = client.typed("", z.string());
const slowlyTyped = client.typed(
  "",
  z.string().refine(async () => true),
);
const lease = await client.lease({ ttlMs: 600_000 });
const js = (value: unknown) => value as never;
const refused = { code: Status.INVALID_ARGUMENT };

beforeEach(async () => {
  await client.delete(allKeys);
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  return () => warn.mockRestore();
});
afterAll(async () => {
  await Promise.all([native.close(), cache.close(), store.close()]);
  await portal.close();
});

type Write = (options: never) => Promise<unknown>;

const puts: Record<string, Write> = {
  put: (options) => client.put("k", "v", options),
  "put in a namespace": (options) => client.namespace("n/").kv.put("k", "v", options),
  "typed put": (options) => typed.put("k", "v", options),
  "typed put with an asynchronous schema": (options) => slowlyTyped.put("k", "v", options),
  "native set": (options) => native.set("k", "v", options),
};
const writes: Record<string, Write> = {
  ...puts,
  update: (options) => client.update("k", () => "v", options),
  "typed update": (options) => typed.update("k", () => "v", options),
  "op.put": async (options) =>
    client
      .txn()
      .do(op.put("k", "v", options))
      .commit(),
  commit: (options) =>
    client
      .txn()
      .do(client.txn().do(op.put("k", "v")))
      .commit(options),
  "store write": (options) => store.write("k", "v", options),
  "cache set": (options) => group.set("k", "v", options),
};

const names = `ttl TTL ttlSeconds ttl_ms TTLMs ttlInSeconds expireIn expiresIn expires expire expiry
  expiresAt EX ex PX EXAT PXAT KEEPTTL expiration expirationTtl exptime lifetime maxAge timeToLive
  leaseId`.split(/\s+/);

describe.each(Object.entries(writes))("%s", (name, write) => {
  test("refuses an expiry that it would not apply", async () => {
    // In a cache, a TTL that is not positive expires at once.
    const expired = name === "cache set" ? [] : [-1];
    for (const options of [
      ...[1000, Number.NaN, -1, "EX", new Date(), lease],
      ...names.map((one) => ({ [one]: 60 })),
      ...[Number.NaN, "soon", new Date(), ...expired].map((ttlMs) => ({ ttlMs })),
      { EX: Number.NaN },
      { expiration: { type: "EX", value: 60 } },
      { expireIn: 1000, lease: 0n },
    ])
      await expect(write(js(options)), JSON.stringify(Object.keys(options))).rejects.toMatchObject(
        refused,
      );
    expect(await client.count(allKeys)).toBe(0);
  });

  test("accepts options that ask for no expiry", async () => {
    const harmless = { throttle: 1, tokenTtlMs: 1, express: 1, ttl: 0, maxAge: Infinity, EX: null };
    for (const options of [harmless, { ttlMs: undefined }, { ttlMs: null }, 0, undefined])
      await write(js(options));
    expect(name === "cache set" ? await group.get("k") : await client.count(allKeys)).toBeTruthy();
  });
});

describe.each(Object.entries(puts))("%s", (_, put) => {
  const storedLease = async () => (await client.getAll(allKeys)).kvs[0]?.lease;

  test("refuses the initialTtlMs of an update", async () => {
    await expect(put(js({ initialTtlMs: 2_000 }))).rejects.toMatchObject(refused);
  });

  test.each([0, ""])("refuses a ttlMs of %j", async (ttlMs) => {
    await expect(put(js({ ttlMs }))).rejects.toMatchObject(refused);
  });

  test("applies ttlMs beside an empty lease, and prefers a real lease", async () => {
    await put(js({ ttlMs: 60_000, lease: 0n }));
    expect(await storedLease()).toBeGreaterThan(0n);
    await put(js({ ttlMs: 0, expireIn: 5, lease: lease.id }));
    expect(await storedLease()).toBe(lease.id);
    await put(js({ ttlMs: false }));
    expect(await storedLease()).toBe(0n);
  });
});

test("does not take the index of an array callback for a TTL", async () => {
  for (const write of [
    client.put.bind(client, "a"),
    client.kv.put.bind(client.kv, "b"),
    typed.put.bind(typed, "c"),
    store.write.bind(store, "d"),
    group.set.bind(group, "e"),
  ])
    await Promise.all(["x", "y"].map(js(write)));
  expect(await client.count(allKeys)).toBe(4);
});

test("a commit tolerates the options of the lease that its puts use", async () => {
  await client
    .txn()
    .do(op.put("k", "v", { lease }))
    .commit(js({ ttlMs: 600_000 }));
  expect((await client.get("k"))?.lease).toBe(lease.id);
});

test("refuses an expiry for a view, a group or a loaded value that would not apply it", async () => {
  expect(() => client.typed("", z.string(), js({ ttlMs: 5 }))).toThrow("to each put");
  expect(() => cache.group("a", js({ load: () => "v", maxAge: 5 }))).toThrow("use ttlMs");
  const loading = cache.group("b", { load: () => js({ value: "v", ttl: 5 }) }).get("k");
  await expect(loading).rejects.toThrow("use ttlMs");
});
