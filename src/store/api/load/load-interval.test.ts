import { expect, test } from "vitest";
import { callerOf } from "../../member/admission/caller.ts";
import { maxMisses } from "./hot-keys.ts";
import { LoadHistory } from "./load-history.ts";
import { LoadInterval, maxLevels, maxRowsPerLevel, reservedRows } from "./load-interval.ts";

const userOf = (name: string) => callerOf({ address: "10.0.0.1:1" }, name);
const ann = userOf("ann");

function count(interval: LoadInterval, key: string, caller = ann, isCostly = false) {
  const row = interval.rowOf(caller, Buffer.from(`//${key}//`), 2, 2 + key.length, isCostly);
  row.calls++;
  return row;
}

test("a key counts for its first three levels, whichever key came before", () => {
  const cases = [
    ["/registry/pods/default/web", "/registry/pods/default/"],
    ["/registry/pods/", "/registry/pods/"],
    ["a/b/c/d/e", "a/b/c/"],
    ["sess:secret", "sess:"],
    ["/secret", ""],
    ["", ""],
    [`a/${"b".repeat(200)}/c`, "a/"],
  ] as const;
  const interval = new LoadInterval(0);
  for (const [before] of cases) {
    for (const [key, prefix] of cases) {
      count(interval, before);
      expect(count(interval, key).prefix.toString()).toBe(prefix);
    }
  }
});

test("many prefixes add up in their parent, and leave rows for others", () => {
  const interval = new LoadInterval(0);
  for (let id = 0; id < 10_000; id++) count(interval, `users/${id}/name`);
  expect(count(interval, "users/name").calls).toBe(9801);
  expect(count(interval, "jobs/mail/1").prefix.toString()).toBe("jobs/mail/");
});

test("any number of callers and keys fits into a fixed number of rows, and no call is lost", () => {
  const interval = new LoadInterval(0);
  for (let id = 0; id < 50_000; id++)
    count(interval, `${id}/${id}/${id}/`, userOf(`u${id}`), id % 2 === 0);
  expect(interval.rows.length).toBeLessThanOrEqual(
    (maxLevels + 1) * (maxRowsPerLevel + reservedRows) + 1,
  );
  expect(interval.rows.reduce((sum, row) => sum + row.calls, 0)).toBe(50_000);
});

test("a rare list is named although small calls have taken all rows", () => {
  const interval = new LoadInterval(0);
  for (let id = 0; id < 5000; id++) count(interval, "a/b/c", userOf(`u${id}`));
  expect(count(interval, "a/b/c").caller).toBeUndefined();
  expect(count(interval, "a/b/", ann, true)).toMatchObject({
    caller: ann,
    prefix: Buffer.from("a/b/"),
  });
});

test("a report covers whole intervals of the last minute, and an idle member's is empty", () => {
  const history = new LoadHistory(0);
  const recent = (nowMs: number, windowMs: number) => {
    const { rows, coveredMs } = history.recent(nowMs, windowMs);
    return [rows.reduce((sum, row) => sum + row.calls, 0), coveredMs / 1000];
  };
  expect(recent(2000, 10_000)).toEqual([0, 2]);
  for (let second = 0; second < 302; second++) count(history.at(second * 1000), "a");
  expect(recent(302_000, 10_000)).toEqual([12, 12]);
  expect(recent(302_000, 1e9)).toEqual([62, 62]);
  expect(recent(400_000, 10_000)).toEqual([0, 10]);
});

function countKey(interval: LoadInterval, key: string, caller = ann) {
  const row = interval.keyRowOf(caller, Buffer.from(key), 0, key.length - 1, false, false);
  row.calls++;
  return row;
}

const callsOf = ({ rows }: LoadInterval) =>
  rows.flatMap((row) => [row, ...row.keys]).reduce((sum, row) => sum + row.calls, 0);

test.each([2, 5, 8, 9])("a key with every %ith call is found among 10,000 others", (cycle) => {
  const interval = new LoadInterval(0);
  for (let id = 0; id < 10_000; id++)
    countKey(interval, id > 50 && id % cycle === 0 ? "a/hot" : `a/${id}`);
  const { keys } = count(interval, "a/");
  expect(keys.map(({ prefix }) => `${prefix}`)).toEqual(["a/hot"]);
  expect(keys[0]?.calls).toBeGreaterThan((0.9 * 10_000) / cycle);
  expect(keys[0]?.calls).toBeLessThan(10_000 / cycle);
  expect(callsOf(interval)).toBe(10_001);
});

test("an even spread ends the search for keys, and all callers' keys fit into a fixed number of rows", () => {
  const interval = new LoadInterval(0);
  const rows = new Set(Array.from({ length: 20_000 }, (_, id) => countKey(interval, `k${id}`)));
  expect(rows.size).toBeLessThan(100);
  expect(interval.rows).toMatchObject([{ keys: [], calls: 20_000, misses: maxMisses }]);
  for (let id = 0; id < 20_000; id++) countKey(interval, `k${id}`, userOf(`u${id % 400}`));
  expect(interval.rows.flatMap(({ keys }) => keys)).toHaveLength(maxRowsPerLevel);
  expect(callsOf(interval)).toBe(40_000);
});
