// Tests the pure maintenance rules for auto-compaction, corruption checks and auto-disarm.

import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { autoCompaction } from "./auto-compaction.ts";
import { AutoCompactor } from "./auto-compactor.ts";
import {
  compareCompactionHashes,
  comparePeriodicHashes,
  type PeerHash,
} from "./corruption-rules.ts";
import { shouldDisarm } from "./periodic-maintenance.ts";

const minute = 60_000;
const hour = 60 * minute;

/**
 * Runs a policy while the revision grows by one per minute. Returns the minute and revision of each
 * compaction.
 */
function compactions(mode: "periodic" | "revision", retention: number, minutes: number) {
  let nowMs = 0;
  const rule = autoCompaction({ mode, retention }, nowMs);
  const done: [atMinute: number, revision: number][] = [];
  const revision = () => 1 + Math.floor(nowMs / minute);
  rule.observe(revision());
  for (; nowMs <= minutes * minute; ) {
    nowMs += rule.intervalMs;
    if (mode === "revision") rule.observe(revision());
    const due = rule.due(nowMs);
    if (due !== undefined) {
      done.push([nowMs / minute, due]);
      rule.succeeded(due, nowMs);
    }
    if (mode === "periodic") rule.observe(revision());
  }
  return done;
}

test("with one hour of retention, compacts after an hour and then hourly", () => {
  expect(compactions("periodic", hour, 260)).toEqual([
    [60, 1],
    [120, 55],
    [180, 115],
    [240, 175],
  ]);
});

test("with one day of retention, compacts after a day and then hourly", () => {
  const done = compactions("periodic", 24 * hour, 28 * 60);
  expect(done.map(([at]) => at / 60)).toEqual([24, 25, 26, 27, 28]);
  for (const [at, revision] of done) {
    expect(at - revision).toBeGreaterThanOrEqual(24 * 60 - 1);
    expect(at - revision).toBeLessThanOrEqual(24 * 60 + 6);
  }
});

test("with five minutes of retention, compacts the revisions that are five minutes old", () => {
  const done = compactions("periodic", 5 * minute, 30);
  expect(done.length).toBeGreaterThan(3);
  for (const [at, revision] of done) {
    expect(at - revision).toBeGreaterThanOrEqual(4);
    expect(at - revision).toBeLessThanOrEqual(6);
  }
});

test("revision mode retains a fixed number of revisions and runs every five minutes", () => {
  expect(compactions("revision", 12, 24)).toEqual([
    [15, 4],
    [20, 9],
    [25, 14],
  ]);
});

test("only the leader compacts, and it retries a failure in the next round", async () => {
  const clock = new ManualClock();
  let isLeader = false;
  let revision = 100;
  const asked: number[] = [];
  let fails = true;
  const compactor = new AutoCompactor(
    { mode: "periodic", retention: 1000 },
    {
      clock,
      log: silentLogger,
      isLeader: () => isLeader,
      currentRevision: () => revision++,
      compact: async (at) => {
        asked.push(at);
        if (fails) throw new Error("no quorum");
      },
    },
  );
  compactor.start();
  const rounds = async (count: number) => {
    for (let i = 0; i < count; i++) {
      clock.advance(100);
      for (let turn = 0; turn < 5; turn++) await Promise.resolve();
    }
  };
  await rounds(20);
  expect(asked).toEqual([]);
  isLeader = true;
  await rounds(2);
  expect(asked.length).toBe(2);
  fails = false;
  await rounds(10);
  expect(asked.length).toBe(3);
  compactor.stop();
  await rounds(30);
  expect(asked.length).toBe(3);
});

const own = { hash: 1, revision: 9, compactRevision: 5 };
const peer = (id: bigint, answer?: Partial<NonNullable<PeerHash["answer"]>>): PeerHash => ({
  id,
  urls: [],
  answer: answer && { hash: 1, compactRevision: 5, currentRevision: 9, ...answer },
});

test("the periodic check reports the members whose hash or revisions are inconsistent", () => {
  const judge = (peers: readonly PeerHash[], after = own) =>
    comparePeriodicHashes({ id: 1n, before: own, after, currentRevision: 9 }, peers).map(
      ({ id }) => id,
    );
  expect(judge([peer(2n, {}), peer(3n)])).toEqual([]);
  expect(judge([peer(2n, {}), peer(3n, { hash: 2 })])).toEqual([3n]);
  expect(judge([peer(2n, { currentRevision: 10 }), peer(3n, { compactRevision: 6 })])).toEqual([
    2n,
    3n,
  ]);
  // Hashes at different compact revisions are not comparable.
  expect(judge([peer(2n, { hash: 2, compactRevision: 4 })])).toEqual([]);
  expect(judge([], { ...own, hash: 2 })).toEqual([1n]);
  expect(judge([], { ...own, hash: 2, revision: 10 })).toEqual([]);
});

test("the compaction check trusts the majority's hash, and reports id 0 without a majority", () => {
  const judge = (...peers: PeerHash[]) => compareCompactionHashes(1n, own, peers).verdict;
  expect(judge(peer(2n, {}), peer(3n, {}))).toEqual({ kind: "same", checked: 2 });
  expect(judge(peer(2n, {}), peer(3n))).toEqual({ kind: "incomplete", checked: 1 });
  expect(judge(peer(2n, { compactRevision: 4, hash: 7 }), peer(3n))).toMatchObject({ checked: 0 });
  expect(judge(peer(2n, { hash: 2 }), peer(3n, {}))).toMatchObject({ corrupt: [2n] });
  // The leader may be the one that is wrong.
  expect(judge(peer(2n, { hash: 2 }), peer(3n, { hash: 2 }))).toMatchObject({ corrupt: [1n] });
  expect(judge(peer(2n, { hash: 2 }), peer(3n, { hash: 3 }))).toMatchObject({
    corrupt: [0n],
    hasQuorum: false,
  });
  expect(judge(peer(2n, { hash: 2 }))).toMatchObject({ corrupt: [0n] });
  // One of five members differs and one does not answer. The other three are a majority.
  expect(judge(peer(2n, {}), peer(3n, {}), peer(4n, { hash: 2 }), peer(5n))).toMatchObject({
    corrupt: [4n],
    hasQuorum: true,
  });
});

test("a member disarms only its own NOSPACE alarm, once a tenth of the quota is free", () => {
  const alarms = [{ memberId: 1n, type: 1 }];
  const should = (id: bigint, used: number, raised = alarms) =>
    shouldDisarm(id, raised, { dbSizeInUseBytes: used, quotaBytes: 1000 });
  expect(should(1n, 900)).toBe(true);
  expect(should(1n, 901)).toBe(false);
  expect(should(2n, 100)).toBe(false);
  expect(should(1n, 100, [])).toBe(false);
  expect(should(1n, 100, [{ memberId: 1n, type: 2 }])).toBe(false);
});
