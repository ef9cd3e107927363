// Scenarios in which members lose parts of their logs. The simulator combines them with other faults.

import { expect, test } from "vitest";
import { LogDivergedError, LogLostError } from "../errors.ts";
import { makeMessage } from "../make-message.ts";
import { MessageType } from "../message.ts";
import { at, reportOf } from "../testing/evidence.ts";
import { LossGroup, writes } from "../testing/loss-group.ts";
import { configOf, TestMember } from "../testing/test-member.ts";
import { Doubt } from "./doubt.ts";
import { decodeInquiry, decodeReport, encodeReport } from "./inquiry.ts";

test.each([
  ["the end of its log", 6, {}],
  ["its whole log and its term", 2, { term: undefined }],
])("a member that has lost %s waits for the only other holder", (_, index, doubt) => {
  const group = new LossGroup(3, [3]);
  group.at(1).crash();
  group.cut(2, index, doubt);
  group.at(3).restart();
  group.run(100);
  expect(group.leader).toBeUndefined();
  expect(group.verdicts.get(2)).toEqual({ kind: "unreported", missing: [1n] });
  group.at(1).restart();
  group.expectWhole();
});

test("a running leader succeeds itself within a heartbeat, even if the third member is down", () => {
  const group = new LossGroup(3, [3]);
  group.cut(2, 6);
  group.run(1);
  expect([group.leader, group.at(2).raft.lastIndex]).toEqual([1n, 9]);
  group.expectWhole();
});

test("a member that knows where its log ended needs only one sound peer", () => {
  const group = new LossGroup(3);
  group.at(1).crash();
  group.damage(2, 5);
  group.expectWhole();
});

test.each([2, undefined])("the longest log wins if all are in doubt up to term %s", (term) => {
  const group = new LossGroup(3);
  for (const id of [1, 2, 3]) group.cut(id, 5 + id, { term });
  group.expectWhole(writes.slice(0, 5));
});

test("logs with different gaps complete each other", () => {
  const group = new LossGroup(3);
  for (const id of [1, 2, 3]) group.damage(id, 2 + 2 * id);
  group.expectWhole();
});

test("remnants complete a sound log that is behind", () => {
  const group = new LossGroup(3);
  group.damage(1, 3);
  group.cut(2, 3);
  group.cut(3, 5, null);
  group.expectWhole();
});

test.each([5, 8])("no leader is elected if every copy of entry %d is damaged", (index) => {
  const group = new LossGroup(3, [3]);
  for (const id of [1, 2]) group.damage(id, index);
  group.at(3).restart();
  group.run(100);
  expect(group.leader).toBeUndefined();
  expect(group.verdicts.get(1)).toEqual({ kind: "lost", index });
});

test("no leader is elected without an entry that one member knows to be committed", () => {
  const group = new LossGroup(3);
  for (const id of [1, 2, 3]) group.cut(id, 6, { commit: id === 1 ? 6 : 1 });
  group.run(100);
  expect(group.leader).toBeUndefined();
});

test("members that accept a loss still elect the best log that remains", () => {
  const group = new LossGroup(3);
  for (const id of [1, 2]) group.cut(id, 5, { commit: 8, acceptsLoss: true });
  group.cut(3, 8, null);
  group.expectWhole(writes.slice(0, 5));
});

test("a wiped member that accepts a loss stops waiting for a dead voter", () => {
  const group = new LossGroup(3);
  group.at(1).crash();
  group.cut(2, 2, { term: undefined, acceptsLoss: true });
  group.expectWhole();
});

test("a founder that may have run before votes only in its cluster's first election", () => {
  const { raft } = new TestMember(
    2n,
    configOf([1n, 2n, 3n], []),
    { mayHaveRun: true },
    {} as never,
    1,
  );
  const request = { ...makeMessage(MessageType.preVote, 2n, 3n, 3), index: 9 };
  expect(raft.step({ ...request, logTerm: 1 })).toBeUndefined();
  expect(() => raft.step({ ...request, logTerm: 2 })).toThrow(LogLostError);
});

test.each([true, false])(
  "a long log of an earlier term wins only if remnants correct it (%s)",
  (hasRemnants) => {
    const group = new LossGroup(3);
    const entry = { index: 5, term: 3, type: 0, data: Buffer.from("z"), previousTerm: 2 };
    const remnants = new Map([[5, entry]]);
    group.cut(1, 3, {
      term: 3,
      held: entry,
      ...(hasRemnants ? { remnants } : { commit: 5, commitTerm: 3 }),
    });
    group.cut(2, 3, { term: 3 });
    group.cut(3, 9, null);
    group.run(100);
    if (hasRemnants) group.expectWhole(["a", "b", "z"]);
    else expect(group.leader).toBeUndefined();
  },
);

test("a wiped member rejoins an idle group of five while another member is down", () => {
  const group = new LossGroup(5, [5]);
  group.cut(2, 2, { term: undefined });
  group.expectWhole();
});

test("a member that has lost its term answers neither a candidate nor a leader", () => {
  const group = new LossGroup(3);
  group.cut(2, 2, { term: undefined });
  const { raft } = group.at(2);
  raft.step({ ...makeMessage(MessageType.vote, 2n, 3n, 9), index: 99, logTerm: 8 });
  raft.step(makeMessage(MessageType.heartbeat, 2n, 1n, 2));
  expect(raft.hasReady()).toBe(false);
});

test.each([
  ["one wiped member", [2], { term: undefined }],
  ["two torn logs", [2, 3], {}],
])("peers that know no inquiries suffice for %s", (_, damaged, doubt) => {
  const group = new LossGroup(3);
  for (const id of [1, 2, 3]) {
    if (damaged.includes(id)) group.cut(id, 2, doubt);
    else group.plain.add(BigInt(id));
  }
  group.expectWhole();
});

test("delayed and contradictory answers violate no invariant of the evidence", () => {
  const facts = { term: 2, held: at(4, 2), isEndKnown: false, commit: 4, remnants: new Map() };
  const doubt = new Doubt(1n, facts, 0);
  const own = reportOf();
  // A rejection from an earlier term arrives after the peer's campaign.
  doubt.onRejection(2n, 3);
  doubt.onCampaign(2n, 3, at(4, 2));
  doubt.onRejection(2n, 1);
  const members = { voters: [1n, 2n, 2n, 3n], joiners: [1n, 3n, 3n] };
  doubt.onReport(3n, 3, reportOf({ ...members, last: at(5, 9), held: at(1, 1), commit: 7 }));
  expect(doubt.judgeBest(own)).toEqual({ kind: "complete", proof: "laterTerm" });
  expect(doubt.judge({ id: 2n, last: at(4, 2) }, own)).toEqual({ kind: "behind" });
});

test("a heartbeat reveals a loss that the member has not noticed", () => {
  const group = new LossGroup(3);
  group.cut(2, 6, null);
  expect(() => group.run(1)).toThrow(LogLostError);
});

test.each([false, true])(
  "a member refuses a leader that lacks its commits (compacted: %s)",
  (compacts) => {
    const group = new LossGroup(3, [3]);
    if (compacts) group.at(1).compact();
    group.at(1).crash();
    group.cut(2, 6, null);
    group.at(3).restart();
    group.run(50);
    group.at(1).restart();
    expect(() => group.run(5)).toThrow(LogDivergedError);
  },
);

test("a report survives encoding, and other contexts are not mistaken for one", () => {
  const [last, held] = [
    { index: 5, term: 2 },
    { index: 2 ** 50, term: 3 },
  ];
  const numbers = { nonce: 1, commit: 4, commitTerm: 1, ledTerm: 6, applied: 7 };
  const absences = { term: 6, matches: new Map([[2n ** 64n - 2n, 4]]), isCurrent: true };
  const members = { voters: [2n ** 64n - 3n], joiners: [2n ** 64n - 4n], absences };
  const report = { ...numbers, ...members, last, held, spans: [[2, 6, 9]] as never };
  const { context: bytes, entries } = encodeReport(report);
  expect(decodeReport({ context: bytes, entries })).toEqual(report);
  // Release 0.3.0 sends no absences.
  expect(decodeReport({ context: bytes, entries: [] })?.absences.matches.size).toBe(0);
  for (const context of [bytes.subarray(0, 64), bytes.subarray(1), Buffer.from("CampaignTransfer")])
    expect([decodeReport({ context, entries }), decodeInquiry(context)]).toEqual([
      undefined,
      undefined,
    ]);
});
