import fc from "fast-check";
import { expect, test } from "vitest";
import { Status } from "../base/status.ts";
import type { Group } from "./group.ts";
import { GroupCache } from "./group-cache.ts";

const cycle = { code: Status.FAILED_PRECONDITION, message: expect.stringContaining("its own key") };

test.each([false, true])(
  "a load that asks for its own key fails (after an await: %s)",
  async (waits) => {
    await using cache = await GroupCache.start({});
    const group: Group = cache.group("g", {
      load: (key) => (waits ? Promise.resolve().then(() => group.get(key)) : group.get(key)),
    });
    await expect(group.get("a")).rejects.toMatchObject(cycle);
  },
);

test("loads in two groups that wait for each other fail", async () => {
  await using cache = await GroupCache.start({});
  const one: Group = cache.group("one", { load: async (key) => two.get(await key) });
  const two: Group = cache.group("two", { load: async (key) => one.get(await key) });
  const gets = [one.get("a"), two.get("a")];
  await Promise.all(gets.map((get) => expect(get).rejects.toMatchObject(cycle)));
});

test("loads can share other loads of their group", async () => {
  await using cache = await GroupCache.start({});
  const fibonacci: Group = cache.group("g", {
    async load(key) {
      if (Number(key) < 2) return key;
      const parts = await Promise.all(
        [1, 2].map((back) => fibonacci.getText(`${Number(key) - back}`)),
      );
      return String(Number(parts[0]) + Number(parts[1]));
    },
  });
  expect(await fibonacci.getText("20")).toBe("6765");
});

test("a signal cancels one get, but not the load that others share", async () => {
  await using cache = await GroupCache.start({});
  let finish!: (value: string) => void;
  const group = cache.group("g", {
    load: () =>
      new Promise<string>((resolve) => {
        finish = resolve;
      }),
  });
  const abort = new AbortController();
  const [cancelled, patient] = [group.getJson("a", { signal: abort.signal }), group.getText("a")];
  abort.abort("enough");
  await expect(cancelled).rejects.toMatchObject({ code: Status.CANCELLED, cause: "enough" });
  finish("1");
  expect(await patient).toBe("1");
});

test("text and JSON come back as they were set", async () => {
  await using cache = await GroupCache.start({});
  const group = cache.group("g", { load: () => undefined });
  await fc.assert(
    fc.asyncProperty(
      fc.string({ unit: "binary" }),
      fc.json({ stringUnit: "binary" }),
      async (text, json) => {
        await group.set("text", `\uFEFF${text}`);
        await group.setJson("json", JSON.parse(json));
        expect(await group.getText("text")).toBe(`\uFEFF${text}`);
        expect(await group.getJson("json")).toEqual(JSON.parse(json));
      },
    ),
    { numRuns: 25 },
  );
});
