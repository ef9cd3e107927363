// Tests the hash checks against peers that lag, hang or have cached a wrong hash.

import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { delay } from "../../../io/time/delay.ts";
import type { KeyValueHash } from "../../mvcc/hash/history-hash.ts";
import { CorruptionChecks, type CorruptionChecksDependencies } from "./corruption-checks.ts";

const requestTimeoutMs = 7000;
/** The cached hash of the last compaction, and the hash at the current revision. */
const cached = { hash: 1, revision: 9, compactRevision: 4 };
const current = { hash: 10, revision: 12, compactRevision: 9 };

/** A peer's answers by requested revision. A request for any other revision times out. */
type Peer = Record<number, KeyValueHash>;
const same: Peer = { 9: cached, 0: current };
const different: Peer = { 9: { ...cached, hash: 2 }, 0: { ...current, hash: 20 } };
const wrongCache: Peer = { ...different, 0: current };
const compacting: Peer = { ...same, 9: { ...cached, hash: 3, compactRevision: 9 } };
const hanging: Peer = {};

/** Creates the checks of member 1. The test may change members 2 and 3 meanwhile. */
function create(second: Peer, third: Peer, own = current, compaction: KeyValueHash = cached) {
  const [clock, abort] = [new ManualClock(), new AbortController()];
  const peers: Record<string, Peer> = { 2: second, 3: third };
  const accused: bigint[] = [];
  const asked = new Set<number>();
  const hashKv = async (url: string, _: bigint, revision: number, timeoutMs: number) => {
    asked.add(revision);
    const answer = peers[url]?.[revision];
    if (answer) return { ...answer, hashRevision: 0, currentRevision: answer.revision };
    await delay(clock, timeoutMs, abort.signal);
    throw new Error("timed out");
  };
  const checks = new CorruptionChecks({
    replica: {
      memberId: 1n,
      store: {
        compactionHashes: [compaction],
        currentRevision: 99,
        hashWalk: () => own,
        prefetcher: { whenResponsive: () => {} },
        size: () => ({ totalBytes: 0 }),
      },
      members: () => [1n, 2n, 3n].map((ID) => ({ ID, peerURLs: [String(ID)] })),
      readIndexAsync: async () => {},
    },
    peerClient: { hashKv, downgradeEnabled: async () => false },
    clock,
    requestTimeoutMs,
    log: silentLogger,
    signal: abort.signal,
    raiseCorrupt: (id: bigint) => accused.push(id),
  } as unknown as CorruptionChecksDependencies);
  return { peers, clock, abort, accused, asked, checks };
}

/** This member has not applied the last compaction. */
const lagging: Peer = { 9: cached, 0: { ...current, compactRevision: 4 } };

test.each([
  ["lags", same, 2n],
  ["will outvote the leader", different, 1n],
])("a tie waits for the member that %s", async (_, later, corrupt) => {
  const { peers, clock, accused, checks } = create(different, lagging);
  void checks.compactions();
  await clock.pass(1000);
  expect(accused).toEqual([]);
  // The hash that member 2 has reported still counts after it has stopped.
  Object.assign(peers, { 2: hanging, 3: later });
  await clock.pass(1000);
  expect(accused).toEqual([corrupt]);
});

test("a tie with a member that hangs raises an alarm that names no member", async () => {
  const { clock, accused, checks } = create(different, hanging);
  void checks.compactions();
  await clock.pass(2 * requestTimeoutMs);
  expect(accused).toEqual([0n]);
});

const ahead = { ...current, revision: 15, hash: 15 };
test.each([
  ["three different hashes", different, { ...same, 0: { ...current, hash: 30 } }, [0n]],
  ["a majority", different, same, [2n]],
  ["a majority with a member that is compacting", different, compacting, [2n]],
  [
    "a difference in a peer that is ahead",
    { ...different, 0: ahead, 12: different[0] },
    same,
    [2n],
  ],
  [
    "a peer with a revision that the leader lacks",
    { ...different, 0: { ...ahead, revision: 100 }, 12: cached },
    same,
    [2n],
  ],
  ["a peer that has lost a revision", { ...different, 0: { ...ahead, revision: 11 } }, same, [2n]],
  ["no difference", same, compacting, []],
  ["a wrong cached hash", wrongCache, same, []],
  ["wrong cached hashes on a majority", wrongCache, wrongCache, []],
  [
    "a wrong cached hash in a peer that is ahead",
    { ...different, 0: ahead, 12: current },
    same,
    [],
  ],
])("the check does not wait if it finds %s", async (_, second, third, corrupt) => {
  const { clock, accused, checks } = create(second as Peer, third);
  await checks.compactions();
  expect([accused, clock.timers]).toEqual([corrupt, 0]);
});

test("a suspect that hangs during the confirmation is checked again after its restart", async () => {
  const { peers, clock, accused, checks } = create({ 9: different[9] as KeyValueHash }, same);
  void checks.compactions();
  await clock.pass(requestTimeoutMs);
  expect(accused).toEqual([]);
  peers[2] = { ...compacting, 0: different[0] as KeyValueHash };
  await checks.compactions();
  expect(accused).toEqual([2n]);
});

test("both hashes of an empty store count as the same", async () => {
  const compaction = { ...cached, uncompactedHash: 2 };
  const { accused, asked, checks } = create(different, same, current, compaction);
  await checks.compactions();
  expect([accused, [...asked]]).toEqual([[], [9]]);
});

/** This peer has just compacted at revision 12, and has cached a wrong hash. */
const justCompacted = { 12: { ...current, hash: 20 }, 0: { ...ahead, compactRevision: 12 } };
const diverged = { 12: { ...current, hash: 20 }, 0: ahead };

test("the initial check fails only if fresh hashes differ", async () => {
  await expect(create(justCompacted, justCompacted).checks.initial()).resolves.toBeUndefined();
  await expect(create(diverged, diverged).checks.initial()).rejects.toThrow("inconsistency");
});

test("the periodic check raises an alarm only if fresh hashes differ", async () => {
  const sound = { 12: current, 0: current };
  const { accused, peers, checks } = create({ ...justCompacted, 0: current }, sound);
  await checks.periodic();
  expect(accused).toEqual([]);
  peers[2] = diverged;
  await checks.periodic();
  expect(accused).toEqual([2n]);
});

test("a member that stops during a tie ends the check", async () => {
  const { clock, abort, accused, checks } = create(different, lagging);
  const done = checks.compactions();
  await clock.pass(0);
  abort.abort(new Error("stopped"));
  await expect(done).rejects.toThrow("stopped");
  expect([accused, clock.timers]).toEqual([[], 0]);
});
