import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { turns } from "../testing/member-world.ts";
import { CatchUps } from "./catch-ups.ts";

const gibibyte = 2 ** 30;
const none = Number.POSITIVE_INFINITY;

/**
 * Sets up a leader with 1,000 committed entries that is sending follower 3 a 1 GiB snapshot at
 * index 100.
 */
function createWorld(evictedAfter = none) {
  const clock = new ManualClock();
  const follower = { id: 3n, match: 0, state: "snapshot", recentActive: true };
  const status = { commit: 1000, progress: [follower] };
  const wal = { backlogBytes: 0, freeBytes: none, reads: 0, isOpen: true, isDamaged: false };
  const reader = {
    read: async (index: number) => {
      wal.reads++;
      if (wal.isDamaged) throw new Error("damaged");
      return [0, 1, 2].map((i) => ({
        term: 1,
        index: index + i,
        type: 0,
        data: Buffer.alloc(100),
      }));
    },
    close: async () => {
      wal.isOpen = false;
    },
  };
  const catchUps = new CatchUps({
    clock,
    logger: silentLogger,
    raw: { applied: 1000, status: () => status as never },
    storage: { pastTerm: () => 1, firstIndex: () => 901, evictedAfter },
    retention: { snapshotCatchupEntries: 200, keptBytes: 1000 },
    log: { bytesAfter: () => wal.backlogBytes, openReader: () => reader },
    databaseBytes: () => gibibyte,
    freeBytes: async () => wal.freeBytes,
  });
  catchUps.begin(3n, 100);
  /** Advances the clock, ticks once and returns the retained index. */
  const after = async (seconds: number) => {
    clock.advance(seconds * 1000);
    catchUps.tick();
    await turns(1);
    return catchUps.retainedIndex;
  };
  return { catchUps, follower, status, wal, after };
}

test("retains the log through a long transfer and a long replay, until the follower has caught up", async () => {
  const { follower, wal, after } = createWorld();
  expect(await after(3600)).toBe(100);
  follower.state = "replicate";
  for (follower.match = 200; follower.match < 1000; follower.match += 100) {
    expect(await after(100)).toBe(follower.match);
  }
  expect(await after(1)).toBe(none);
  expect(wal.isOpen).toBe(false);
});

test("abandons a follower that has been silent for 30 s", async () => {
  const { follower, after } = createWorld();
  follower.recentActive = false;
  expect(await after(29)).toBe(100);
  expect(await after(1)).toBe(none);
});

test("a follower that answers but acknowledges nothing is abandoned", async () => {
  const { follower, after } = createWorld();
  follower.state = "probe";
  expect(await after(119)).toBe(100);
  expect(await after(1)).toBe(none);
});

test("the disk budget grows with the snapshot", async () => {
  const { catchUps, wal, after } = createWorld();
  wal.backlogBytes = 5 * gibibyte;
  expect(await after(1)).toBe(100);
  catchUps.onSnapshotBuilt(3n, 2 * gibibyte);
  wal.backlogBytes = 9 * gibibyte;
  expect(await after(1)).toBe(100);
  wal.backlogBytes++;
  expect(await after(1)).toBe(none);
});

test("abandons a backlog that is larger than the free disk space", async () => {
  const { wal, after } = createWorld();
  wal.backlogBytes = wal.freeBytes = gibibyte;
  expect(await after(1)).toBe(100);
  wal.freeBytes--;
  expect(await after(1)).toBe(none);
});

test("retains nothing after losing the leadership", async () => {
  const { status, after } = createWorld();
  status.progress = [];
  expect(await after(1)).toBe(none);
});

test("a page is read once and handed out message by message", async () => {
  const { catchUps, wal } = createWorld();
  const notified: bigint[] = [];
  catchUps.onRead = (id) => notified.push(id);
  expect([catchUps.holds(3n, 99), catchUps.holds(3n, 100), catchUps.holds(2n, 100)]).toEqual([
    false,
    true,
    false,
  ]);
  expect(catchUps.entries(3n, 101, 250)).toBeUndefined();
  expect(catchUps.entries(3n, 101, 250)).toBeUndefined();
  await turns(1);
  expect(catchUps.entries(3n, 101, 250)).toMatchObject([{ index: 101 }, { index: 102 }]);
  expect(catchUps.entries(3n, 103, 250)).toMatchObject([{ index: 103 }]);
  expect([wal.reads, notified]).toEqual([1, [3n]]);
});

test("a WAL that cannot be read leads to another snapshot", async () => {
  const { catchUps, wal } = createWorld();
  wal.isDamaged = true;
  catchUps.entries(3n, 101, 250);
  await turns(1);
  expect(catchUps.holds(3n, 100)).toBe(false);
});

test.each([
  ["are served", 700, {}, true],
  ["exclude compacted ones", 700, { evictedAfter: 701 }, false],
  ["exclude those in memory", 900, {}, false],
  ["are limited in number", 599, {}, false],
  ["are limited in size", 700, { backlogBytes: 1001 }, false],
  ["are not retained for a silent follower", 700, { recentActive: false }, false],
])("evicted entries %s", (_, index, changes, isHeld) => {
  const state = { evictedAfter: 0, backlogBytes: 0, recentActive: true, ...changes };
  const { catchUps, follower, wal } = createWorld(state.evictedAfter);
  catchUps.end(3n);
  follower.recentActive = state.recentActive;
  wal.backlogBytes = state.backlogBytes;
  expect(catchUps.holds(3n, index)).toBe(isHeld);
});
