import { expect, test } from "vitest";
import { makeMessage } from "./make-message.ts";
import { MessageType } from "./message.ts";
import { configOf, TestMember } from "./testing/test-member.ts";

const electionTick = 10;

/** Returns whether a member that delays its campaigns begins one after it has answered a pre-vote. */
function campaignsAfterPreVote({
  silentTicks = 4 * electionTick,
  isBehind = true,
  isSlow = false,
}) {
  const settings = { preVote: true, electionTick };
  const { raft } = new TestMember(2n, configOf([1n, 2n, 3n], []), settings, {} as never, 1);
  raft.setReluctance({ delayTicks: 200, minLeaderStallMs: 0, declinesPlainTransfers: isSlow });
  for (let tick = 0; tick < silentTicks; tick++) raft.tick();
  const last = isBehind ? 0 : 1;
  raft.step({ ...makeMessage(MessageType.preVote, 2n, 3n, 2), index: last, logTerm: last });
  raft.tick();
  return raft.role !== "follower";
}

test("a member whose disk has recovered stops its delay if only its log can win", () => {
  expect(campaignsAfterPreVote({})).toBe(true);
});

test.each([
  ["a healthy member has had no time to win", { silentTicks: electionTick }],
  ["the candidate can win", { isBehind: false }],
  ["its disk is still slow", { isSlow: true }],
])("a member keeps delaying its campaign while %s", (_, situation) => {
  expect(campaignsAfterPreVote(situation)).toBe(false);
});
