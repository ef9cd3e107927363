// The contract that every `Store` of the service toolkit must satisfy. Set PORTAL_TEST_STORE to an
// etcd endpoint to run the suite against etcd instead.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from "vitest";
import { patience } from "../../src/base/testing/patience.ts";
import { Client } from "../../src/client/index.ts";
import { FileStore } from "../../src/micro/store/file-store.ts";
import { MemoryStore } from "../../src/micro/store/memory-store.ts";
import { PortalStore } from "../../src/micro/store/portal-store.ts";
import type { Store } from "../../src/micro/store/store.ts";
import { Portal } from "../../src/portal.ts";

interface Fixture {
  /** Opens the store as another process of the same service would. */
  readonly open: () => Store;
  readonly close: () => Promise<void>;
}

function clientFixture(endpoints: readonly string[], end?: () => Promise<void>): Fixture {
  const client = new Client({ endpoints });
  const service = `test ${process.pid}`;
  return {
    open: () => new PortalStore(client, { service }),
    close: async () => {
      await client.close();
      await end?.();
    },
  };
}

const fixtures: Record<string, () => Promise<Fixture>> = {
  memory: async () => {
    const store = new MemoryStore();
    return { open: () => store, close: async () => {} };
  },
  file: async () => {
    const folder = mkdtempSync(join(tmpdir(), "portal-store-"));
    return {
      open: () => new FileStore({ folder, service: "../greeter" }),
      close: async () => rmSync(folder, { recursive: true, force: true }),
    };
  },
  portal: async () => {
    const portal = await Portal.start({ memory: true });
    return clientFixture(portal.endpoints, () => portal.close());
  },
};
const { PORTAL_TEST_STORE: endpoint } = process.env;
if (endpoint) fixtures.etcd = async () => clientFixture([endpoint]);

describe.each(endpoint ? ["etcd"] : Object.keys(fixtures))("store: %s", (name) => {
  let fixture: Fixture;
  let store: Store;
  let tests = 0;
  beforeAll(async () => {
    fixture = await (fixtures[name] as () => Promise<Fixture>)();
  });
  beforeEach(() => {
    store = fixture.open().table(`table/${tests++}`);
  });
  afterAll(() => fixture?.close());

  it("returns a written value unchanged until it is deleted", async () => {
    expect(await store.read("a")).toBeUndefined();
    const bytes = Uint8Array.of(0, 255, 10);
    await store.write("a", bytes);
    bytes[0] = 7;
    expect([...((await store.read("a"))?.value ?? [])]).toEqual([0, 255, 10]);
    await store.write("a", JSON.stringify({ é: 1 }));
    const record = await store.read("a");
    expect(record).toMatchObject({ key: "a", text: '{"é":1}' });
    expect(record?.json()).toEqual({ é: 1 });
    await store.delete("a");
    await store.delete("a");
    expect(await store.read("a")).toBeUndefined();
  });

  it("accepts all forms of bytes, and rejects values that are neither bytes nor text", async () => {
    const view = new DataView(Uint8Array.of(1, 2, 3).buffer, 1);
    for (const value of [view, view.buffer.slice(1)]) {
      await store.write("a", value as never);
      const record = await store.read("a");
      expect([...(record?.value ?? [])]).toEqual([2, 3]);
      record?.value.fill(0); // The caller owns the returned bytes.
      expect([...((await store.read("a"))?.value ?? [])]).toEqual([2, 3]);
    }
    for (const value of [5, null, undefined, { a: 1 }, [1]]) {
      await expect(store.write("a", value as never)).rejects.toThrow(
        "Cannot write a: its value is",
      );
    }
    expect((await store.read("a"))?.value).toHaveLength(2);
  });

  it("accepts any valid string as a key, and rejects invalid keys, sizes and TTLs", async () => {
    const keys = ["../../etc/passwd", ".", "..", "a/b", "a b*", "é\n", "%2E", "__proto__"];
    for (const key of keys) await store.write(key, key);
    for (const key of keys) expect((await store.read(key))?.text).toBe(key);
    expect([...(await store.list())].sort()).toEqual([...keys].sort());
    for (const key of ["", "\ud800", "x".repeat(1_025)]) {
      await expect(store.write(key, "")).rejects.toMatchObject({ code: 3 });
      await expect(store.delete(key)).rejects.toMatchObject({ code: 3 });
    }
    // Storing a key that is not a string would break every later list().
    for (const key of [5, null, undefined, ["b"], Buffer.from("b")] as never[]) {
      await expect(store.write(key, "")).rejects.toMatchObject({ code: 3 });
    }
    expect(await store.list()).toHaveLength(keys.length);
    await expect(store.write("a", new Uint8Array(600_000))).rejects.toThrow(/600000 bytes/);
    await expect(store.write("a", "", { ttlMs: 0 })).rejects.toThrow(/0 ms/);
  });

  it("lists by prefix and suffix, in pages", async () => {
    for (const key of ["users/3", "users/1", "users/2/name", "users/4/name", "users", "v"]) {
      await store.write(key, key);
    }
    expect(await store.list()).toHaveLength(6);
    expect(await store.list({ prefix: "users/" })).toEqual([
      "users/1",
      "users/2/name",
      "users/3",
      "users/4/name",
    ]);
    const names = { prefix: "users/", suffix: "/name" };
    expect(await store.list(names)).toEqual(["users/2/name", "users/4/name"]);
    expect(await store.list({ ...names, limit: 1 })).toEqual(["users/2/name"]);
    expect(await store.list({ ...names, after: "users/2/name" })).toEqual(["users/4/name"]);
    expect(await store.list({ prefix: "users/", after: "a", limit: 1 })).toEqual(["users/1"]);
    expect(await store.list({ prefix: "users/", after: "v" })).toEqual([]);
    const records = await store.records({ after: "users/4/name" });
    expect(records.map(({ key, text }) => [key, text])).toEqual([["v", "v"]]);
  });

  it("isolates tables from each other and shares them between processes", async () => {
    await store.write("a", "1");
    await store.table("other").write("a", "2");
    expect((await store.read("a"))?.text).toBe("1");
    expect((await fixture.open().table("other").read("a"))?.text).toBe("2");
    expect(await store.table("other").list()).toEqual(["a"]);
  });

  it("deletes an expired record unless it was overwritten", async () => {
    await store.write("short", "1", { ttlMs: 1_000 });
    await store.write("again", "1", { ttlMs: 1_000 });
    await store.write("long", "1", { ttlMs: 3_600_000 });
    await store.write("again", "2");
    expect((await store.read("long"))?.text).toBe("1");
    await vi.waitFor(async () => expect(await store.read("short")).toBeUndefined(), patience);
    expect(await store.list()).toEqual(["again", "long"]);
  });
});
