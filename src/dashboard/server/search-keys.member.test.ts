import { once } from "node:events";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { Status } from "../../base/status.ts";
import { PortalError } from "../../client/index.ts";
import { Kv } from "../../client/kv/kv.ts";
import type { SearchView } from "../api.ts";
import { startTestDashboard, type TestDashboard } from "../testing/dashboard.ts";

let dashboard: TestDashboard;
let root: string;
beforeAll(async () => {
  dashboard = await startTestDashboard();
  root = dashboard.prefix;
  await dashboard.putAll({
    "few/Größe": "1",
    "few/a\\b": "2",
    "few/binary": Buffer.from("\0\xffa.c(\0", "latin1"),
    "few/long": `${"x".repeat(1000)}GRÖßE${"y".repeat(1000)}`,
    "few/plain": "abc(",
    ...Object.fromEntries(Array.from({ length: 300 }, (_, n) => [`many/${1000 + n}`, `v${n % 3}`])),
  });
});
afterEach(() => vi.restoreAllMocks());
afterAll(() => dashboard[Symbol.asyncDispose]());

const urlOf = (query: Record<string, string>) =>
  `/api/search?${new URLSearchParams({ prefix: root, ...query })}`;
const search = async (query: Record<string, string>) =>
  (await dashboard.request("GET", urlOf(query))).body as SearchView;

/** Follows a search to its end, and returns the matching keys without the test's prefix. */
async function find(query: Record<string, string>): Promise<string[]> {
  const found: string[] = [];
  for (let step = await search(query); ; step = await search({ ...query, from: step.next })) {
    expect(step.matches.length).toBeLessThanOrEqual(Number(query.limit ?? 100));
    found.push(...step.matches.map(({ key }) => key.slice(root.length)));
    if (step.next === undefined) return found;
  }
}

test("finds literal text in keys, values or both, ignoring case", async () => {
  expect(await find({ text: "größe" })).toEqual(["few/Größe", "few/long"]);
  expect(await find({ text: "größe", scope: "keys" })).toEqual(["few/Größe"]);
  expect(await find({ text: "größe", scope: "values" })).toEqual(["few/long"]);
  expect(await find({ text: "a.c(" })).toEqual(["few/binary"]);
  expect(await find({ text: "a\\b" })).toEqual(["few/a\\\\b"]);
  const { matches } = await search({ prefix: `${root}few/long`, text: "größe" });
  expect(matches[0]?.inValue).toEqual({
    before: `…${"x".repeat(16)}`,
    match: "GRÖßE",
    after: `${"y".repeat(100)}…`,
  });
});

test.each(["with", "without"])(
  "resumes with no gap or repetition, %s RangeStream",
  async (mode) => {
    if (mode === "without") {
      vi.spyOn(Kv.prototype, "stream").mockImplementation(() => {
        throw new PortalError(Status.UNIMPLEMENTED, "unknown method RangeStream");
      });
    }
    const expected = Array.from({ length: 100 }, (_, n) => `many/${1001 + 3 * n}`);
    expect(await find({ text: "v1", limit: "30" })).toEqual(expected);
  },
);

test("cancels the read from the store when the browser disconnects", async () => {
  const signals: AbortSignal[] = [];
  vi.spyOn(Kv.prototype, "stream").mockImplementation(async function* (_, options) {
    signals.push(options?.signal as AbortSignal);
    await once(options?.signal as AbortSignal, "abort");
    yield* [];
  });
  const browser = new AbortController();
  const url = (await dashboard.listen()) + urlOf({ text: "x" });
  const response = fetch(url, { signal: browser.signal }).catch(() => {});
  await expect.poll(() => signals.map(({ aborted }) => aborted)).toEqual([false]);
  browser.abort();
  await response;
  await expect.poll(() => signals[0]?.aborted).toBe(true);
});

test("rejects an empty or overlong text, and a position outside the prefix", async () => {
  for (const query of [{ text: "" }, { text: "x".repeat(201) }, { text: "x", from: "a" }]) {
    expect(await search(query)).toMatchObject({ code: "invalid" });
  }
});

test("keeps the matches out of the browser's cache", async () => {
  const { headers } = await dashboard.request("GET", urlOf({ text: "abc" }));
  expect(headers["cache-control"]).toBe("no-store");
});

test.skipIf(process.env.PORTAL_TEST_ENDPOINTS)(
  "search and export skip stored code unless asked",
  async () => {
    const all = ["schedule", "scheduler-artifacts/chunks/a", "scheduler/a"];
    for (const key of all) await dashboard.client.put(key, "needle");
    const query = { prefix: "sched", text: "needle", limit: "1" };
    expect(await search(query)).toMatchObject({ next: all[2], skippedCode: 1 });
    expect((await search({ ...query, from: "scheduler/a" })).matches).toMatchObject([
      { key: all[2] },
    ]);
    expect((await search({ ...query, prefix: "scheduler-artifacts/" })).matches).toHaveLength(1);
    for (const route of ["/api/export", "/api/export/preview"]) {
      const read = async (more: string) =>
        JSON.stringify((await dashboard.request("GET", `${route}?prefix=sched${more}`)).body);
      expect(await read("")).toContain(all[2]);
      expect(await read("")).not.toContain(all[1]);
      expect(await read("&includeCode=true")).toContain(all[1]);
    }
  },
);
