// Scenarios in which members lose a membership change, or its commit.

import { expect, test } from "vitest";
import { encodeConfChange } from "../../../wire/conf-change.ts";
import { ConfChangeType } from "../../../wire/generated/raft.ts";
import { LossGroup, writes } from "../testing/loss-group.ts";
import { type Entry, EntryType } from "../types.ts";
import { joinersIn } from "./joiners.ts";

function change(type: Parameters<typeof encodeConfChange>[0]["type"], nodeId: bigint): Entry {
  return {
    term: 0,
    index: 0,
    type: EntryType.confChange,
    data: encodeConfChange({ type, nodeId }),
  };
}

test("members in doubt wait for a voter that they have not applied yet", () => {
  const group = new LossGroup(3);
  group.addMember();
  group.at(3).crash();
  group.at(1).raft.propose([change(ConfChangeType.ConfChangeAddNode, 4n)]);
  group.run(5);
  group.at(1).raft.propose([{ type: 0, data: Buffer.from("g") }]);
  group.run(2);
  expect(group.at(1).raft.commit).toBe(10);
  group.at(4).crash();
  for (const id of [1, 2]) group.cut(id, 10);
  group.cut(3, 9);
  group.run(100);
  expect(group.leader).toBeUndefined();
  // Member 3 lacks the change, so only the reports can name the new voter.
  expect(group.verdicts.get(3)).toEqual({ kind: "unreported", missing: [4n] });
  group.at(4).restart();
  group.run(100);
  expect(group.at(2).raft.commit).toBeGreaterThan(10);
  const texts = group
    .entries(2)
    .flatMap(({ type, data }) => (type === 0 ? Buffer.from(data).toString() : []));
  expect(texts.filter(Boolean)).toEqual([...writes, "g"]);
});

test("a removal excuses a voter only for a log that has the removal", () => {
  const group = new LossGroup(3, [2]);
  group.at(1).raft.propose([change(ConfChangeType.ConfChangeRemoveNode, 3n)]);
  group.run(2);
  expect(group.at(3).raft.confState.voters).toEqual([1n, 2n]);
  group.cut(1, 3);
  group.at(2).restart();
  group.run(100);
  expect(group.leader).toBeUndefined();
  expect(group.verdicts.get(1)).toEqual({ kind: "lost", index: 3 });
});

test("learners and members that a later entry removes are not joiners", () => {
  const entries = [
    change(ConfChangeType.ConfChangeAddNode, 4n),
    change(ConfChangeType.ConfChangeAddLearnerNode, 5n),
    change(ConfChangeType.ConfChangeAddNode, 6n),
    change(ConfChangeType.ConfChangeRemoveNode, 4n),
  ];
  expect(joinersIn(entries)).toEqual([6n]);
});
