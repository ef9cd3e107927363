import { expect, test } from "vitest";
import { chooseDump, expiredDumpSnapshots, listDumps } from "./dumps-catalog.ts";
import type { Snapshot } from "./repository.ts";

const hourMs = 3_600_000;
const now = Date.parse("2026-11-21T12:00:00Z");
const idOf = (hoursAgo: number) => (hoursAgo >>> 0).toString(16).padStart(8, "0");
const timeOf = (hoursAgo: number) => new Date(now - hoursAgo * hourMs).toISOString();

/** Returns the contents and the receipt of a dump. */
function dump(hoursAgo: number, { cluster = "a", bytes = 100, worker = "shop", tag = "" } = {}) {
  const common = { time: timeOf(hoursAgo), hostname: `dump:${worker}`, paths: [] };
  const key = `${worker}${hoursAgo}`;
  return [
    { ...common, short_id: idOf(hoursAgo), tags: [`cluster=${cluster}`, `dump=${key}`, tag] },
    { ...common, short_id: key, tags: [`cluster=${cluster}`, `receipt=${key}`, `bytes=${bytes}`] },
  ] as [Snapshot, Snapshot];
}

const cutOff = (hoursAgo: number) => dump(hoursAgo)[0];
const choose = (all: Snapshot[], to?: string) => chooseDump(listDumps(all), "shop", to).short_id;

/** Returns the ages of the snapshots of contents that retention leaves. */
function kept(all: Snapshot[]): number[] {
  const expired = new Set(expiredDumpSnapshots(all, now));
  const left = all.filter((it) => !expired.has(it));
  expect(left.filter((it) => it.tags?.[1]?.startsWith("receipt"))).toHaveLength(
    listDumps(left).length,
  );
  return left
    .filter((it) => it.tags?.[1]?.startsWith("dump"))
    .map((it) => (now - Date.parse(it.time)) / hourMs);
}

test("only contents with a receipt are a dump", () => {
  const all = [...dump(4, { worker: "blog" }), ...dump(3), dump(2)[1], cutOff(1)];
  expect(listDumps(all, "shop").map((it) => it.short_id)).toEqual([idOf(3)]);
  expect(() => choose(all, idOf(1))).toThrow("There is no backup of the database of shop with");
  expect(() => choose([cutOff(1)])).toThrow("There is no dump of shop");
});

test("the user must choose after a restore of the server, or if the dump has shrunk", () => {
  const restored = [...dump(4), ...dump(3), ...[2, 1].flatMap((it) => dump(it, { cluster: "b" }))];
  const shrunk = [...dump(4), ...dump(3), ...[2, 1].flatMap((it) => dump(it, { bytes: 49 }))];
  for (const all of [restored, shrunk]) {
    const hint = expect.stringMatching(`--to ${idOf(3)}.*--to ${idOf(1)}`);
    expect(() => choose(all)).toThrow(expect.objectContaining({ hint }));
    expect([choose(all, idOf(1)), choose(all, timeOf(1.5))]).toEqual([idOf(1), idOf(2)]);
  }
  expect(choose([...dump(400, { cluster: "old" }), ...dump(2), ...dump(1, { bytes: 50 })])).toBe(
    idOf(1),
  );
});

test("a damaged dump is chosen only by its id", () => {
  const all = [...dump(2), ...dump(1, { tag: "damaged" })];
  expect(() => choose(all)).toThrow("is damaged");
  expect(choose(all, idOf(1))).toBe(idOf(1));
});

test("retention thins out a year of hourly dumps as it does a server's backups", () => {
  const ages = kept(Array.from({ length: 8760 }, (_, index) => dump(8759 - index)).flat());
  expect(ages.filter((age) => age <= 48)).toHaveLength(49);
  const days = ages.filter((age) => age > 48).map((age) => timeOf(age).slice(5, 13));
  const months = ["06-30", "07-31", "08-31", "09-30"];
  const weeks = ["10-04", "10-11", "10-18", "10-25", "10-31", "11-01"];
  const daily = Array.from(
    { length: 11 },
    (_, index) => `11-${String(8 + index).padStart(2, "0")}`,
  );
  expect(days).toEqual([...months, ...weeks, ...daily].map((day) => `${day}T23`));
});

test("incomplete, damaged and future dumps displace no good one", () => {
  const good = [...dump(201), ...dump(200)];
  expect(kept([...good, cutOff(199), cutOff(25), cutOff(1)])).toEqual([201, 200, 1]);
  expect(kept([...good, ...dump(1, { tag: "damaged" })])).toEqual([201, 200, 1]);
  expect(kept([...good, ...dump(-9000)])).toEqual([201, 200, -9000]);
  expect(kept([...good, ...dump(1, { worker: "blog" })])).toEqual([201, 200, 1]);
  expect(kept([...good, ...dump(1)])).toEqual([200, 1]);
});

test("the last dump before a restore outlasts those of the empty database", () => {
  const later = [199, 198, 1].flatMap((it) => dump(it, { cluster: "b" }));
  expect(kept([...dump(201), ...dump(200), ...later])).toEqual([200, 198, 1]);
});

test("retention leaves the snapshots of servers alone", () => {
  expect(expiredDumpSnapshots([{ ...cutOff(9000), hostname: "dump" }], now)).toEqual([]);
});
