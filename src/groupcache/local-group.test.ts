// Tests a single group with fake peers and a manual clock: expiry, negative caching and memory
// limits.

import { AsyncLocalStorage } from "node:async_hooks";
import { describe, expect, it } from "vitest";
import type { GivenBytes } from "../base/encoding/to-bytes.ts";
import { Status } from "../base/status.ts";
import { systemClock } from "../io/time/clock.ts";
import { evictions } from "./cache/byte-cache.ts";
import type { GroupOptions } from "./group.ts";
import type { Loaded } from "./loader.ts";
import { LocalGroup } from "./local-group.ts";

function makeGroup(
  load: (key: string) => Loaded | Promise<Loaded>,
  options: Partial<GroupOptions> = {},
) {
  const time = { nowMs: 1_000 };
  const loads: string[] = [];
  const group = new LocalGroup(
    "g",
    {
      load: (key) => {
        loads.push(key);
        return load(key);
      },
      ...options,
    },
    {
      clock: { ...systemClock, now: () => time.nowMs },
      peers: {
        ownerOf: () => undefined,
        trustedFromMs: () => Number.NEGATIVE_INFINITY,
        broadcast: async () => undefined,
      },
      maxValueBytes: 1024 * 1024,
      copiesSettleMs: 10_000,
    },
  );
  return { group, time, loads };
}

const one = new Uint8Array([1]);

describe("LocalGroup", () => {
  it("applies the TTL from the group, the loaded value or the set call", async () => {
    const { group, time, loads } = makeGroup(
      (key) => (key === "short" ? { value: one, ttlMs: 10 } : one),
      { ttlMs: 100 },
    );
    await group.get("short");
    await group.get("long");
    await group.set("set", one, { ttlMs: 50 });
    time.nowMs += 9;
    for (const key of ["short", "long", "set"]) await group.get(key);
    expect(loads).toEqual(["short", "long"]);
    time.nowMs += 1;
    for (const key of ["short", "long", "set"]) await group.get(key);
    expect(loads).toEqual(["short", "long", "short"]);
    time.nowMs += 90;
    for (const key of ["short", "long", "set"]) await group.get(key);
    expect(loads.slice(3)).toEqual(["short", "long", "set"]);
  });

  it("caches a missing value briefly, unless negative caching is disabled", async () => {
    const { group, time, loads } = makeGroup(() => undefined);
    for (let i = 0; i < 3; i++) expect(await group.get("k")).toBeUndefined();
    expect(loads).toHaveLength(1);
    time.nowMs += 5_000;
    await group.get("k");
    expect(loads).toHaveLength(2);
    await group.set("k", one);
    expect(await group.get("k")).toEqual(one);
    const forgetful = makeGroup(() => undefined, { notFoundTtlMs: 0 });
    for (let i = 0; i < 3; i++) await forgetful.group.get("k");
    expect(forgetful.loads).toHaveLength(3);
  });

  it.each(evictions)(
    "stays within its memory limit and keeps frequently used entries: %s",
    async (eviction) => {
      const maxBytes = 1024 * 1024;
      const { group, loads } = makeGroup(
        (key) =>
          key.startsWith("none") ? undefined : new Uint8Array(Number(key.split(":")[1] ?? 1)),
        { bytesMax: maxBytes, eviction },
      );
      const within = () => {
        const { main, copies } = group.stats;
        expect(main.bytes + copies.bytes).toBeLessThanOrEqual(maxBytes);
      };
      await group.get("used");
      for (let i = 0; i < 6_000; i++) {
        await group.get(`none${i}`);
        if (i % 50 === 0) await group.get("used");
      }
      within();
      expect(loads.filter((key) => key === "used")).toHaveLength(1);
      for (let i = 0; i < 100; i++) await group.get(`${i}${"x".repeat(20_000)}:1`);
      within();
      for (let i = 0; i < 100; i++) await group.get(`${i}:${i * 10_000}`);
      within();
      expect(group.stats.main.evictions).toBeGreaterThan(2_000);
      expect((await group.get("big:2000000"))?.length).toBe(2_000_000);
      within();
    },
  );

  it("keeps exact counters", async () => {
    const { group } = makeGroup((key) => {
      if (key === "bad") throw new Error("no");
      return one;
    });
    await Promise.all([group.get("a"), group.get("a"), group.get("b")]);
    await group.get("a");
    await expect(group.get("bad")).rejects.toThrow("no");
    await group.serve("b", 0);
    expect(group.stats).toMatchObject({
      gets: 6,
      peerGets: 1,
      hits: 2,
      loads: 4,
      loadsDeduped: 3,
      localLoads: 2,
      localLoadErrs: 1,
      peerLoads: 0,
      peerErrors: 0,
      main: { items: 2, hits: 2, evictions: 0 },
    });
  });

  it("runs load outside the callers' async contexts", async () => {
    const storage = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    const { group } = makeGroup((key) => {
      seen.push(storage.getStore());
      storage.enterWith(`loading ${key}`);
      return one;
    });
    await storage.run("Ann", async () => {
      await Promise.all([group.get("a"), group.get("b"), group.get("a")]);
      expect(storage.getStore()).toBe("Ann");
    });
    await group.serve("c", 0);
    expect(seen).toEqual([undefined, undefined, undefined]);
  });

  it("times out a slow load and aborts its signal", async () => {
    let aborted: unknown;
    const { group } = makeGroup(() => one, {
      loadTimeoutMs: 10,
      load: (_key, { signal }) =>
        new Promise(() => signal.addEventListener("abort", () => (aborted = signal.reason))),
    });
    await expect(group.get("k")).rejects.toMatchObject({ code: Status.DEADLINE_EXCEEDED });
    expect(aborted).toMatchObject({ code: Status.DEADLINE_EXCEEDED });
  });

  it("copies strings and every kind of byte buffer, so that later mutations have no effect", async () => {
    const shared = Buffer.from("3.50 and more");
    const given: Record<string, Loaded> = {
      text: "3.50",
      digits: { value: "50000000", ttlMs: 5 },
      empty: "",
      part: shared.subarray(0, 4),
      whole: new Uint8Array([1, 2]),
      view: new DataView(Uint8Array.of(7, 8, 9).buffer, 1, 1),
      memory: Uint8Array.of(5, 6).buffer,
    };
    const wanted = { text: "3.50", digits: "50000000", empty: "", part: "3.50" };
    const bytes = { whole: "\u0001\u0002", view: "\u0008", memory: "\u0005\u0006" };
    const { group } = makeGroup((key) => given[key]);
    const set = makeGroup(() => undefined);
    for (const [key, value] of Object.entries(given)) {
      await group.get(key);
      const plain = typeof value === "object" && value && "value" in value ? value.value : value;
      await set.group.set(key, plain as GivenBytes);
    }
    shared.fill(0);
    (given.whole as Uint8Array).fill(0);
    for (const [key, text] of Object.entries({ ...wanted, ...bytes })) {
      expect(Buffer.from((await group.get(key)) ?? []).toString()).toBe(text);
      expect(Buffer.from((await set.group.get(key)) ?? []).toString()).toBe(text);
    }
  });

  it("reads and writes text and JSON, and rejects values that are neither", async () => {
    const { group } = makeGroup(() => undefined);
    await group.setJson("k", { name: "Zoë" });
    await expect(group.setJson("k", Promise.resolve(1))).rejects.toThrow("await it first");
    expect([
      await group.getJson("k"),
      await group.getText("k"),
      await group.getJson("none"),
    ]).toEqual([{ name: "Zoë" }, '{"name":"Zoë"}', undefined]);
    await group.set("k", "");
    await expect(group.getJson("k")).rejects.toThrow('Cannot read "g/k" as JSON');
    await group.set("k", new Uint8Array([255]));
    await expect(group.getText("k")).rejects.toThrow("not UTF-8");
  });

  it("treats null as a missing value, and rejects invalid values, keys and TTLs", async () => {
    const { group } = makeGroup((key) => {
      if (key === "null") return null;
      const wrong: unknown = { number: 5, promise: { value: Promise.resolve("x") }, row: { a: 1 } };
      return (wrong as Record<string, Loaded>)[key];
    });
    expect(await group.get("null")).toBeUndefined();
    const refused = async (call: Promise<unknown>, text: string) => {
      const error = await call.catch((error: unknown) => error);
      expect(error).toMatchObject({ code: Status.INVALID_ARGUMENT });
      expect((error as Error).message).toContain(text);
    };
    await refused(group.get("number"), 'load for "g/number": its value is a number; pass');
    await refused(group.get("promise"), "its value is a Promise");
    await refused(group.get("row"), "its value is an Object");
    await refused(group.set("k", 50 as never), '"g/k": its value is a number; pass');
    await refused(group.set("k", [1] as never), "its value is an Array");
    await refused(group.set("k", "\ud83d"), "unpaired surrogate");
    await refused(group.set("k", one, { ttlMs: "50" as never }), "its time to live is a string");
    await refused(group.set("k", one, { ttlMs: Number.NaN }), "its time to live is NaN");
    await refused(group.set(5 as never, one), "a number as a key");
    await refused(group.get(undefined as never), "undefined as a key");
    expect(() => makeGroup(() => one, { ttlMs: "60000" as never })).toThrow("its time to live is");
  });
});
