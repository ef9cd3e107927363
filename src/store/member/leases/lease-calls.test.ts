import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { type Lessor, RenewResult } from "../../lease/lessor.ts";
import { noPeerClient } from "../../peer/no-peers.ts";
import { peerCallsOver } from "../cluster/peer-calls.ts";
import { LeaderTracker, type LeaderTrackerDependencies } from "../leadership/leader-tracker.ts";
import type { Proposer } from "../loop/proposals.ts";
import { Membership } from "../membership/membership.ts";
import { MemberMetrics } from "../metrics/member-metrics.ts";
import { LeaseCalls, type LeaseCallsDependencies } from "./lease-calls.ts";

function open(clock: ManualClock, dependencies: Partial<LeaseCallsDependencies> = {}): LeaseCalls {
  return new LeaseCalls({
    clock,
    lessor: {
      isPrimary: true,
      renew: () => 10,
      timeToLive: () => ({ grantedTtl: 600 }),
    } as unknown as Lessor,
    raw: { term: 1, role: "leader", commit: 0, committedAfter: () => [] },
    witness: {} as never,
    store: { openTxn: undefined, unapplied: undefined, whenTxnEnded: async () => {} },
    membership: new Membership(undefined),
    leadership: {
      role: "leader",
      leader: 1n,
      onChange: () => () => {},
    } as unknown as LeaderTracker,
    metrics: new MemberMetrics(),
    calls: peerCallsOver(noPeerClient),
    replica: {
      appliedIndex: 0,
      propose: () => {},
      fullDisk: undefined,
      canReadNow: () => false,
      readIndexAsync: () => new Promise(() => {}),
    },
    requestTimeoutMs: 7000,
    confirmMs: 2000,
    ...dependencies,
  });
}

test("a leader neither answers nor fails lease calls while it waits for a quorum", async () => {
  const clock = new ManualClock();
  const calls = open(clock);
  const outcomes: string[] = [];
  for (const asked of [calls.renew(1n), calls.times(1n, false)]) {
    void asked.then(
      () => outcomes.push("answered"),
      (error: Error) => outcomes.push(error.message),
    );
  }
  await new Promise((resolve) => setImmediate(resolve));
  clock.advance(6999);
  await new Promise((resolve) => setImmediate(resolve));
  expect(outcomes).toEqual([]);
});

test("retries a renewal on the new leader when the old one hangs", async () => {
  const clock = new ManualClock();
  const leadership = new LeaderTracker({
    logger: silentLogger,
    raw: { term: 1 },
    memberId: 1n,
    clock,
    metrics: new MemberMetrics(),
  } as unknown as LeaderTrackerDependencies);
  const calls = open(clock, {
    leadership,
    membership: { get: (id: bigint) => ({ peerURLs: [`member ${id}`] }) } as Membership,
    calls: {
      ...peerCallsOver(noPeerClient),
      renewLease: ([url]) => (url === "member 2" ? new Promise(() => {}) : Promise.resolve(10)),
    },
  });
  leadership.onSoftState({ leader: 2n, role: "follower" });
  const renewing = calls.renew(1n);
  await new Promise((resolve) => setImmediate(resolve));
  leadership.onSoftState({ leader: 3n, role: "follower" });
  await new Promise((resolve) => setImmediate(resolve));
  clock.advance(50);
  expect(await renewing).toBe(10);
});

test("a leader with a slow disk waits longer for a renewal to be logged", async () => {
  const clock = new ManualClock();
  const logged = new Promise<void>((resolve) => clock.setTimer(3000, resolve));
  const propose = (_: unknown, proposer: Proposer) =>
    logged.then(() => proposer.reply(new Uint8Array(), 0, 0));
  const calls = open(clock, {
    lessor: {
      isPrimary: true,
      renew: () => RenewResult.needsCheckpoint,
      stamp: (request: Uint8Array) => request,
      mayRenewFromMemory: () => false,
      renewalApplied: () => {},
      timeToLive: () => ({ grantedTtl: 10 }),
    } as unknown as Lessor,
    replica: { appliedIndex: 0, canReadNow: () => false, propose } as never,
  });
  const renewing = calls.renew(1n);
  await new Promise((resolve) => setImmediate(resolve));
  clock.advance(3000);
  expect(await renewing).toBe(10);
});
