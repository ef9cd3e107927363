// Tests which members campaign, and when, after the leader's process has exited.

import { expect, it } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { failOverFrom } from "./fast-failover.ts";

function follower(memberId: bigint, voters: readonly bigint[], leader: bigint) {
  const clock = new ManualClock();
  const core = {
    leader,
    role: "follower",
    term: 4,
    campaignDelayTicks: 0,
    confState: { voters },
    campaigns: [] as number[],
    forgetLeader() {
      core.leader = 0n;
    },
    campaign() {
      core.campaigns.push(clock.now());
    },
  };
  const raw = core as unknown as RawNode;
  const loop = { withCore: (action: (raw: RawNode) => void) => action(raw) };
  const onGone = (id: bigint) =>
    failOverFrom(id, { memberId, clock, loop, reports: { voters: [] } });
  return { clock, core, onGone };
}

it("staggers the campaigns of the remaining voters in the order of their ids", () => {
  const times = [1n, 3n, 5n].map((id) => {
    const { clock, core, onGone } = follower(id, [1n, 2n, 3n, 5n], 2n);
    onGone(2n);
    expect(core.leader).toBe(0n);
    clock.advance(1000);
    return core.campaigns;
  });
  expect(times).toEqual([[30], [90], [150]]);
});

it("does nothing if the exited member is not the leader, or if this member leads", () => {
  const { clock, core, onGone } = follower(1n, [1n, 2n, 3n], 2n);
  onGone(3n);
  core.role = "leader";
  onGone(2n);
  clock.advance(1000);
  expect(core).toMatchObject({ leader: 2n, campaigns: [] });
});

it("skips the campaign if a leader or a new term has appeared", () => {
  const again = follower(1n, [1n, 2n, 3n], 2n);
  again.onGone(2n);
  again.core.leader = 2n;
  const later = follower(1n, [1n, 2n, 3n], 2n);
  later.onGone(2n);
  later.core.term = 5;
  for (const { clock, core } of [again, later]) {
    clock.advance(1000);
    expect(core.campaigns).toEqual([]);
  }
});

it("makes a learner forget the leader without campaigning", () => {
  const { clock, core, onGone } = follower(9n, [1n, 2n, 3n], 2n);
  onGone(2n);
  clock.advance(1000);
  expect(core).toMatchObject({ leader: 0n, campaigns: [] });
});
