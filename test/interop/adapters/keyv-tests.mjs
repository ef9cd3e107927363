// Tests the Keyv adapter with Keyv's conformance suite, and with what that suite leaves out.
import * as vitest from "vitest";
import { KeyvPortal } from "../../../src/adapters/keyv.ts";
import { require, skipTime, storedKeys } from "./support.mjs";

const { describe, expect, test } = vitest;
const suite = require("@keyv/test-suite");
const versions = { 5: require("keyv").Keyv, 6: require("keyv-6").Keyv };

export function keyvTests(store) {
  describe("@keyv/test-suite", () => {
    const create = () => new KeyvPortal(store.client);
    describe("calls", () => suite.keyvApiTests(vitest, versions[5], create));
    describe("values", () => suite.keyvValueTests(vitest, versions[5], create));
    describe("namespaces", () => suite.keyvNamespaceTest(vitest, versions[5], create));
    describe("iterators", () => suite.keyvIteratorTests(vitest, versions[5], create));
  });
  for (const [version, Keyv] of Object.entries(versions)) {
    const open = (options) =>
      new Keyv(new KeyvPortal(store.client), { throwOnErrors: true, ...options });
    describe(`Keyv ${version}`, () => {
      entryTests(store, open);
      namespaceTests(store, open, Keyv);
      test("deleteMany reports the keys that existed in this version's form", async () => {
        const keyv = open();
        await Promise.all([keyv.set("a", 1), keyv.set("c", 1)]);
        const expected = { 5: false, 6: [true, false, true] };
        expect(await keyv.deleteMany(["a", "b", "c"])).toEqual(expected[version]);
      });
    });
  }
}

function entryTests(store, open) {
  test("an entry expires on time in every call, although its lease lasts", async () => {
    const keyv = open();
    skipTime(0);
    await keyv.set("a", 1, 60_500.5);
    skipTime(60_499);
    expect([await keyv.get("a"), await keyv.has("a")]).toEqual([1, true]);
    skipTime(3);
    expect(await storedKeys(store.client)).toHaveLength(1);
    expect([await keyv.has("a"), await keyv.hasMany(["a"])]).toEqual([false, [false]]);
    expect([await keyv.get("a"), await keyv.delete("a")]).toEqual([undefined, false]);
  });

  test("a TTL of 0, or one that no lease can have, keeps the entry", async () => {
    const keyv = open();
    for (const ttl of [0, Number.MAX_SAFE_INTEGER, Number.POSITIVE_INFINITY]) {
      await keyv.set("a", "old", 60_000);
      await keyv.set("a", ttl > 0, ttl);
      expect(await keyv.get("a")).toBe(ttl > 0);
      expect((await store.client.getAll({ all: true })).kvs[0].lease).toBe(0n);
    }
  });

  test("batches keep their order and their binary values", async () => {
    const keyv = open({ namespace: "n" });
    const bytes = Buffer.from([0, 255, 32]);
    const entries = [
      { key: "b", value: bytes, ttl: 60_000 },
      { key: "ü/ a", value: "" },
    ];
    expect(await keyv.setMany(entries)).toEqual([true, true]);
    expect(await keyv.getMany(["ü/ a", "none", "b"])).toEqual(["", undefined, bytes]);
    const found = [];
    for await (const entry of keyv.iterator()) found.push(entry);
    expect(found).toEqual(entries.map(({ key, value }) => [key, value]));
    await keyv.deleteMany(["b", "ü/ a"]);
    expect(await storedKeys(store.client)).toEqual([]);
  });

  test("a delete or a clear does not overtake an earlier write", async () => {
    const adapter = new KeyvPortal(store.client);
    await Promise.all([adapter.set("a", "1", 71_000), adapter.delete("a")]);
    expect(await storedKeys(store.client)).toEqual([]);
    await Promise.all([adapter.set("b", "1", 710_000), adapter.clear()]);
    expect(await storedKeys(store.client)).toEqual([]);
  });
}

function namespaceTests(store, open, Keyv) {
  test.each([{}, { useKeyPrefix: false }])("clear keeps to its namespace: %o", async (options) => {
    const all = [undefined, "a", "a/b", "a:b", "ab"].map((namespace) =>
      open({ namespace, ...options }),
    );
    await store.client.put("keyv", "not an entry");
    await Promise.all(all.map((keyv, at) => keyv.set("key", at)));
    for (const [cleared, keyv] of all.entries()) {
      await keyv.clear();
      const values = await Promise.all(all.map((other) => other.get("key")));
      expect(values).toEqual(all.map((_, at) => (at > cleared ? at : undefined)));
    }
    expect(await storedKeys(store.client)).toEqual(["keyv"]);
  });

  test("clear refuses if two namespaces share one adapter, but not after a rename", async () => {
    const adapter = new KeyvPortal(store.client);
    const first = new Keyv(adapter, { namespace: "old", throwOnErrors: true });
    first.namespace = "first";
    await first.clear();
    const second = new Keyv(adapter, { namespace: "second" });
    await second.set("key", 1);
    await expect(first.clear()).rejects.toThrow("create one for each");
    expect(await second.get("key")).toBe(1);
  });

  test("disconnect leaves the client open", async () => {
    await open().disconnect();
    expect(await open().set("a", 1)).toBe(true);
  });
}
