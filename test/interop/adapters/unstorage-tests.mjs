// Tests the unstorage driver through unstorage, which publishes no conformance suite.
import { describe, expect, test } from "vitest";
import { portalDriver } from "../../../src/adapters/unstorage.ts";
import { require, skipTime, storedKeys } from "./support.mjs";

const { createStorage, prefixStorage, restoreSnapshot, snapshot } = require("unstorage");

export function unstorageTests(store) {
  const open = (options) => createStorage({ driver: portalDriver(store.client, options) });
  describe("unstorage", () => {
    itemTests(store, open);
    expiryTests(store, open);
  });
}

function itemTests(store, open) {
  test("answers every call as the memory driver does", async () => {
    const items = { "s1:a": "text", "s1:b:c": { json: [1] }, "s10:a": 0, "s2/ü?q=1": "", t: false };
    const run = async (storage) => {
      const events = [];
      await storage.watch((...event) => events.push(event));
      await restoreSnapshot(storage, items);
      await storage.setItems([{ key: "u:a", value: null }]);
      await storage.setMeta("t", { tag: "x" });
      await storage.removeItem("missing");
      const sorted = async (...values) => (await storage.getKeys(...values)).sort();
      return [
        [await sorted(), await sorted("s1"), await sorted("", { maxDepth: 1 })],
        [await storage.hasItem("s2:ü"), await storage.hasItem("s1"), await storage.getItem("no")],
        [await storage.getItems(["t", "s1:b:c", "no"]), await storage.getMeta("t")],
        [await snapshot(storage, ""), await prefixStorage(storage, "s1").getItem("a")],
        [await storage.removeItem("t", { removeMeta: true }), await storage.getMeta("t")],
        [events.sort(), await storage.clear(), await sorted()],
      ];
    };
    expect(await run(open())).toEqual(await run(createStorage()));
  });

  test("raw items keep their bytes, and own their buffer", async () => {
    const storage = open();
    const bytes = Uint8Array.from({ length: 256 }, (_, at) => 255 - at);
    for (const value of [bytes, bytes.buffer, bytes.subarray(3, 9), Buffer.alloc(0)]) {
      await storage.setItemRaw("raw", value, { ttl: 60 });
      const found = await storage.getItemRaw("raw");
      expect([found, Buffer.from(found.buffer)]).toEqual([Buffer.from(value), Buffer.from(value)]);
    }
    expect(await storage.getItemRaw("missing")).toBe(null);
  });

  test("lists and clears thousands of items, and only those of its own mount", async () => {
    const storage = createStorage();
    for (const name of ["a", "b"]) storage.mount(name, portalDriver(store.client.namespace(name)));
    await store.client.put("aunstorage0", "not an item");
    const keys = Array.from({ length: 2_500 }, (_, at) => `a:x:${at}`).sort();
    await storage.setItems([...keys, "a:xy", "b:x"].map((key) => ({ key, value: 1 })));
    expect(await storage.getKeys("a:x")).toEqual(keys);
    await storage.clear("a");
    await storage.dispose();
    expect(await storedKeys(store.client)).toEqual(["aunstorage0", "bunstorage/x"]);
  });
}

function expiryTests(store, open) {
  test("ttl is in seconds, is exact, and overrides the default", async () => {
    const storage = open({ ttlMs: 90_000 });
    skipTime(0);
    await storage.setItem("default", 1);
    await storage.setItems([{ key: "fraction", value: 1 }], { ttl: 60.5 });
    await storage.setItem("never", 1, { ttl: 0 });
    await storage.setItem("past", 1);
    await storage.setItem("past", 1, { ttl: -1 });
    skipTime(60_499);
    expect(await storage.getKeys()).toEqual(["default", "fraction", "never"]);
    skipTime(1);
    expect([await storage.hasItem("fraction"), await storage.get("fraction")]).toEqual([
      false,
      null,
    ]);
    skipTime(29_500);
    expect(await storage.getKeys()).toEqual(["never"]);
  });

  test("refuses an expiry or a prefix that it would not apply", async () => {
    await expect(open().setItem("a", 1, { ttl: "1h" })).rejects.toThrow("ttlMs");
    expect(() => open({ ttl: 60 })).toThrow("use ttlMs");
    expect(() => open({ base: "app" })).toThrow("client.namespace");
    expect(() => portalDriver({ client: store.client })).toThrow("pass a Client");
    expect(await storedKeys(store.client)).toEqual([]);
  });
}
