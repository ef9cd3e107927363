// Scenarios in which a member in doubt meets a voter that stays away.

import { expect, test, vi } from "vitest";
import { MessageType } from "../message.ts";
import { LossGroup, writes } from "../testing/loss-group.ts";
import { noAbsences } from "./absences.ts";

const waitTicks = 300;
const recording = { absences: noAbsences };
const bounded = { ...recording, absentVoterTicks: waitTicks };
const move = { term: undefined, cause: "move" } as const;

/** Returns a group whose leader has recorded that member 3 is away. */
function withAbsence(settings: object = recording) {
  const group = new LossGroup(3, [3], settings);
  group.run(25);
  expect(group.at(1).absences).toMatchObject({ term: 2, matches: new Map([[3n, 2]]) });
  return group;
}

function restart(group: LossGroup, id: number) {
  group.at(id).crash();
  group.at(id).restart();
}

test.each([
  ["leader", 1, 2],
  ["follower", 2, 1],
])("a %s with a torn log does not wait for a voter that was already away", (_, torn, sound) => {
  const group = withAbsence();
  const onGivenUp = vi.fn();
  group.cut(torn, 6, { onGivenUp });
  restart(group, sound);
  group.expectWhole();
  expect(onGivenUp).not.toHaveBeenCalled();
});

test("a leader records a voter that has exited without waiting for a quorum check", () => {
  const group = new LossGroup(3, [], recording);
  group.at(3).crash();
  group.at(1).raft.reportUnreachable(3n);
  group.run(1);
  expect(group.at(1).absences?.matches.size ?? 0).toBe(0);
  group.at(1).raft.reportUnreachable(3n, true);
  group.run(1);
  expect([...(group.at(1).absences?.matches.keys() ?? [])]).toEqual([3n]);
});

test("a voter that has returned is awaited again", () => {
  const group = withAbsence();
  group.at(2).crash();
  group.at(3).restart();
  group.run(2);
  group.at(1).raft.propose([{ type: 0, data: Buffer.from("g") }]);
  group.run(2);
  expect(group.at(1).raft.commit).toBe(9);
  group.at(3).crash();
  group.cut(1, 9);
  group.at(2).restart();
  group.run(100);
  expect(group.verdicts.get(1)).toEqual({ kind: "unreported", missing: [3n] });
  group.at(3).restart();
  group.expectWhole([...writes, "g"]);
});

test("a returning voter counts only once its return is durable", () => {
  const group = withAbsence();
  const leader = group.at(1);
  group.hungDisks.add(1n);
  group.at(2).crash();
  group.at(3).restart();
  leader.raft.propose([{ type: 0, data: Buffer.from("g") }]);
  group.run(3);
  leader.storeAbsences(false);
  group.run(3);
  expect(leader.raft.commit).toBe(8);
  leader.storeAbsences();
  group.run(2);
  expect([leader.raft.commit, leader.absences?.matches.size]).toEqual([9, 0]);
});

test("an absence excuses a voter only for a log that has all it acknowledged", () => {
  const group = new LossGroup(3, [2], recording);
  group.at(3).crash();
  group.run(25);
  group.cut(1, 6);
  group.at(2).restart();
  group.run(100);
  expect(group.leader).toBeUndefined();
  group.at(3).restart();
  group.expectWhole();
});

test.each([
  ["of an earlier term", { term: 3 }, true],
  ["from a copy", {}, false],
])("an absence %s proves nothing", (_, doubt, isCurrent) => {
  const group = withAbsence();
  const leader = group.at(1);
  leader.absences &&= { ...leader.absences, isCurrent };
  restart(group, 1);
  group.cut(2, 6, doubt);
  group.run(100);
  expect(group.leader).toBeUndefined();
});

test("a new leader records a voter that it cannot reach without waiting for a quorum check", () => {
  const group = withAbsence();
  group.at(1).raft.transferLeader(2n);
  group.run(1);
  for (const id of [1n, 3n]) group.at(2).raft.reportUnreachable(id);
  group.run(1);
  expect(group.at(2).absences).toMatchObject({ term: 3, matches: new Map([[3n, 0]]) });
});

test("a member assumes a torn write after a majority has waited for the bounded time", () => {
  const group = new LossGroup(3, [], bounded);
  const onGivenUp = vi.fn();
  for (const id of [1, 3]) group.at(id).crash();
  group.cut(2, 8, { cause: "powerCut", onGivenUp });
  group.run(2 * waitTicks);
  group.at(3).restart();
  group.run(waitTicks - 5);
  expect([group.leader, onGivenUp.mock.calls]).toEqual([undefined, []]);
  group.expectWhole();
  expect(onGivenUp.mock.calls).toEqual([[[1n]]]);
});

test.each([
  ["the wait is unlimited", recording, { cause: "powerCut" }],
  ["a power cut does not explain the evidence", bounded, {}],
  ["a lost entry is known to be committed", bounded, { cause: "powerCut", commit: 8 }],
  ["its directory is a copy", bounded, move],
] as const)("a member keeps waiting for the only other holder if %s", (_, settings, doubt) => {
  const group = new LossGroup(3, [3], settings);
  group.at(1).crash();
  group.cut(2, 6, doubt);
  group.at(3).restart();
  group.run(2 * waitTicks);
  expect(group.verdicts.get(2)).toEqual({ kind: "unreported", missing: [1n] });
  group.at(1).restart();
  group.expectWhole();
});

test("a wait that ends while another voter answers does not release that voter", () => {
  const group = new LossGroup(3, [3], bounded);
  const onGivenUp = vi.fn();
  group.cut(2, 6, { cause: "powerCut", onGivenUp });
  // Member 1 answers, but cannot be elected.
  group.isLost = ({ type }) => type === MessageType.vote;
  group.run(2 * waitTicks);
  group.at(1).crash();
  group.run(60);
  group.isLost = () => false;
  group.at(3).restart();
  group.run(waitTicks - 5);
  expect([group.leader, onGivenUp.mock.calls]).toEqual([undefined, []]);
  group.at(1).restart();
  group.expectWhole();
});

test("a moved follower soon rejoins a leader that has kept running", () => {
  const group = withAbsence(bounded);
  const onGivenUp = vi.fn();
  group.at(2).crash();
  group.run(25);
  group.cut(2, 9, { ...move, onGivenUp });
  group.expectWhole();
  expect(onGivenUp.mock.calls).toEqual([[[3n]]]);
});

test("a moved follower rejoins although the others have committed more without it", () => {
  const group = new LossGroup(3, [2], bounded);
  group.at(3).crash();
  group.run(25);
  group.cut(2, 3, move);
  group.expectWhole();
});

test.each([[[1]], [[2]], [[1, 2]]])("members %j can be moved while all are stopped", (moved) => {
  const group = withAbsence(bounded);
  const leader = group.at(1);
  leader.absences &&= { ...leader.absences, isCurrent: !moved.includes(1) };
  for (const id of [1, 2]) {
    if (moved.includes(id)) group.cut(id, 9, move);
    else restart(group, id);
  }
  group.run(waitTicks - 5);
  expect(group.leader).toBeUndefined();
  group.expectWhole();
});

test.each([
  ["the wait is unlimited", recording, 9],
  ["the copy lacks an entry that the member has acknowledged", bounded, 8],
])("a move is not assumed if %s", (_, settings, end) => {
  const group = withAbsence(settings);
  group.cut(2, end, move);
  group.run(2 * waitTicks);
  expect(group.leader).toBeUndefined();
});
