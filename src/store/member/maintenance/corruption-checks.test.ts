// Tests the compaction hash check while the members finish a compaction at different times.

import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { CorruptionChecks, type CorruptionChecksDependencies } from "./corruption-checks.ts";

const requestTimeoutMs = 7000;
const same = { hash: 1, revision: 9, compactRevision: 4 };
const different = { ...same, hash: 2 };
/** A member that is still compacting has no stored hash yet, and hashes the compacted history. */
const compacting = { ...same, hash: 3, compactRevision: 9 };
const unreachable = undefined;

/** Starts the check on member 1. The test may change the answers of members 2 and 3 meanwhile. */
function startCheck(answers: Record<string, typeof same | undefined>) {
  const [clock, abort] = [new ManualClock(), new AbortController()];
  const accused: bigint[] = [];
  const done = new CorruptionChecks({
    replica: {
      memberId: 1n,
      store: { compactionHashes: [same] },
      members: () => [1n, 2n, 3n].map((ID) => ({ ID, peerURLs: [String(ID)] })),
    },
    peerClient: { hashKv: async (url: string) => answers[url] ?? Promise.reject(new Error(url)) },
    clock,
    requestTimeoutMs,
    log: silentLogger,
    signal: abort.signal,
    raiseCorrupt: (id: bigint) => accused.push(id),
  } as unknown as CorruptionChecksDependencies).compactions();
  return { answers, clock, abort, accused, done };
}

test.each([
  ["is still compacting", compacting, same, 2n],
  ["is briefly unreachable", unreachable, same, 2n],
  ["will outvote the leader", compacting, different, 1n],
])("a tie waits for the member that %s", async (_, first, later, corrupt) => {
  const { answers, clock, accused } = startCheck({ 2: different, 3: first });
  await clock.pass(1000);
  expect(accused).toEqual([]);
  // The hash that member 2 has reported still counts after it has stopped.
  Object.assign(answers, { 2: unreachable, 3: later });
  await clock.pass(1000);
  expect(accused).toEqual([corrupt]);
});

test("a tie that lasts for the request timeout raises an alarm that names no member", async () => {
  const { clock, accused } = startCheck({ 2: different, 3: unreachable });
  await clock.pass(requestTimeoutMs);
  expect(accused).toEqual([0n]);
});

test.each([
  ["three different hashes", different, { ...same, hash: 4 }, [0n]],
  ["a majority", different, same, [2n]],
  ["no difference", same, compacting, []],
])("the check does not wait if it finds %s", async (_, second, third, corrupt) => {
  const { clock, accused } = startCheck({ 2: second, 3: third });
  await clock.pass(0);
  expect([accused, clock.timers]).toEqual([corrupt, 0]);
});

test("a member that stops during a tie ends the check", async () => {
  const { clock, abort, accused, done } = startCheck({ 2: different, 3: compacting });
  await clock.pass(0);
  abort.abort(new Error("stopped"));
  await expect(done).rejects.toThrow("stopped");
  expect([accused, clock.timers]).toEqual([[], 0]);
});
