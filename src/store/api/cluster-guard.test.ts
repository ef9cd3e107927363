// Tests when calls with the `hasleader` metadata are refused, using real leader tracking and an
// election timeout of 1 s.

import { expect, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { LeaderTracker } from "../member/leadership/leader-tracker.ts";
import { MemberMetrics } from "../member/metrics/member-metrics.ts";
import { ClusterGuard } from "./cluster-guard.ts";

function createWorld() {
  const clock = new ManualClock();
  const times = { clock, electionTimeoutMs: 1000, heartbeatMs: 100 };
  const logging = { logger: silentLogger, memberId: 1n, raw: { term: 1 } };
  const known = new LeaderTracker({ ...times, ...logging, metrics: new MemberMetrics() } as never);
  const replica = () => ({ isLearner: false, leaderlessSinceMs: known.leaderlessSinceMs });
  const guard = new ClusterGuard({ ...times, replica });
  const begin = (kind: string, metadata = new Map([["hasleader", "true"]])) => {
    guard.begin({ method: { kind, path: "/any" }, metadata } as never);
  };
  const follow = (leader: bigint) => known.onSoftState({ leader, role: "follower" });
  return { clock, known, guard, begin, follow };
}

test.each(["unary", "bidi"])("a starting member admits %s calls for three timeouts", (kind) => {
  const { clock, begin } = createWorld();
  clock.advance(2999);
  begin(kind);
  clock.advance(1);
  expect(() => begin(kind)).toThrow("etcdserver: no leader");
  begin(kind, new Map());
});

test.each(["unary", "bidi"])("%s calls are admitted during a failover", (kind) => {
  const { clock, known, begin, follow } = createWorld();
  follow(1n);
  clock.advance(10_000);
  follow(0n);
  clock.advance(1499);
  // Campaigning does not extend the grace period.
  known.onSoftState({ leader: 0n, role: "candidate" });
  begin(kind);
  clock.advance(1);
  expect(() => begin(kind)).toThrow("etcdserver: no leader");
  follow(2n);
  begin(kind);
});

test("a member whose own timer expired refuses at once, but not at the next failover", () => {
  const { known, begin, follow } = createWorld();
  follow(1n);
  known.onTick(true);
  follow(0n);
  expect(() => begin("bidi")).toThrow("etcdserver: no leader");
  follow(2n);
  follow(0n);
  begin("bidi");
});

test("a stopping member refuses new streams with a status that clients retry", () => {
  const { guard, begin, follow } = createWorld();
  follow(1n);
  guard.close();
  expect(() => begin("bidi", new Map())).toThrow("etcdserver: server stopped");
  begin("unary");
});
