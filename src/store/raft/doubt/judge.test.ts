// Each case starts from member 1 of three, which is in doubt up to term 2 and whose log ends at 4@2.

import { describe, expect, test } from "vitest";
import { AssertionError } from "../../../base/assert.ts";
import type { LogPosition } from "../raft-log.ts";
import { at, evidenceOf, plainAnswer, reported, reportOf } from "../testing/evidence.ts";
import type { Absences } from "./absences.ts";
import type { Evidence } from "./evidence.ts";
import type { Report } from "./inquiry.ts";
import { type Assumptions, judge } from "./judge.ts";

const none: Assumptions = { silentVoters: undefined, areOffersOver: false, acceptsLoss: false };
const allReported = { kind: "bestRemaining", proof: "allReported" };
const behind = { kind: "behind" };
const unreported = (...missing: bigint[]) => ({ kind: "unreported", missing });

/** Judges member 2 as a candidate whose log ends at `last`. */
function verdictOn(last: LogPosition, evidence: Evidence, assumed: Partial<Assumptions> = {}) {
  return judge({ id: 2n, last }, evidence, { ...none, ...assumed });
}

/** Members 2 and 3 have both reported. */
function allHeard(second: Partial<Report> = {}, third: Partial<Report> = {}): Evidence {
  return evidenceOf({ answers: { 2: reported(second), 3: reported(third) } });
}

describe("the proof laterTerm", () => {
  test("holds for a log that ends after the doubt's term, however short it is", () => {
    expect(verdictOn(at(3, 3), evidenceOf())).toEqual({ kind: "complete", proof: "laterTerm" });
  });

  test("does not hold in the doubt's term, or while that term is unknown", () => {
    expect(verdictOn(at(9, 2), evidenceOf())).toEqual(unreported(2n, 3n));
    expect(verdictOn(at(9, 9), evidenceOf({ loss: { term: undefined } }))).toEqual(
      unreported(2n, 3n),
    );
  });
});

describe("the proof knownEnd", () => {
  const loss = { held: at(6, 2), isEndKnown: true };

  test("holds for a log that reaches the end of the damaged one", () => {
    const verdict = verdictOn(at(6, 2), evidenceOf({ loss }));
    expect(verdict).toEqual({ kind: "complete", proof: "knownEnd" });
  });

  test.each([
    ["the log is shorter", at(5, 2), loss],
    ["the log ends in an earlier term", at(7, 1), loss],
    ["the damaged log may have been longer", at(6, 2), { ...loss, isEndKnown: false }],
    ["the doubt's term is unknown", at(6, 2), { ...loss, term: undefined }],
  ])("does not hold if %s", (_, last, loss) => {
    expect(verdictOn(last, evidenceOf({ loss }))).toEqual(unreported(2n, 3n));
  });
});

describe("the proof formerLeader", () => {
  const leader = { ledTerm: 2, last: at(6, 2) };

  test("holds for a log that reaches the end of that leader's", () => {
    const verdict = verdictOn(at(6, 2), evidenceOf({ answers: { 3: reported(leader) } }));
    expect(verdict).toEqual({ kind: "complete", proof: "formerLeader" });
  });

  test.each([
    ["the log is shorter", at(5, 2), reported(leader)],
    ["the leader has restarted", at(6, 2), reported({ ...leader, ledTerm: 0 })],
    ["the peer led another term", at(6, 2), reported({ ...leader, ledTerm: 1 })],
    ["the leader's log ends in another term", at(6, 2), reported({ ...leader, last: at(3, 1) })],
    ["the leader is still in its term", at(6, 2), reported(leader, 2)],
  ])("does not hold if %s", (_, last, answer) => {
    expect(verdictOn(last, evidenceOf({ answers: { 3: answer } }))).toEqual(unreported(2n));
  });
});

describe("the proof allReported", () => {
  test("holds for the most recent log once every voter has named its own", () => {
    expect(verdictOn(at(4, 2), allHeard())).toEqual(allReported);
    const answers = { 2: plainAnswer(at(5, 2)), 3: reported() };
    expect(verdictOn(at(5, 2), evidenceOf({ answers }))).toEqual(allReported);
  });

  test("needs the answer of every voter and every joiner", () => {
    const answers = { 2: reported() };
    expect(verdictOn(at(4, 2), evidenceOf({ answers }))).toEqual(unreported(3n));
    expect(verdictOn(at(4, 2), { ...allHeard(), awaited: [2n, 3n, 4n] })).toEqual(unreported(4n));
  });

  test("does not hold while no other voter is known", () => {
    const evidence = { ...evidenceOf(), otherVoters: [], awaited: [] };
    expect(verdictOn(at(4, 2), evidence)).toEqual(unreported());
  });
});

describe("the proof recordedAbsence", () => {
  const record: Absences = { term: 2, matches: new Map([[3n, 4]]), isCurrent: true };
  const proven = { kind: "bestRemaining", proof: "recordedAbsence" };

  test("holds with a peer's record of the silent voter, or with the member's own", () => {
    const answers = { 2: reported({ absences: record }) };
    expect(verdictOn(at(4, 2), evidenceOf({ answers }))).toEqual(proven);
    const own = reportOf({ absences: record });
    expect(verdictOn(at(4, 2), { ...evidenceOf({ answers: { 2: reported() } }), own })).toEqual(
      proven,
    );
  });

  test.each([
    ["names another voter", at(4, 2), { matches: new Map([[2n, 4]]) }],
    ["has counted the voter beyond the log", at(4, 2), { matches: new Map([[3n, 5]]) }],
    ["is a copy", at(4, 2), { isCurrent: false }],
    ["is not of the doubt's term", at(4, 1), { term: 1 }],
    ["is not of the term in which the log ends", at(4, 1), {}],
  ])("does not hold if the record %s", (_, last, change) => {
    const answers = { 2: reported({ absences: { ...record, ...change } }) };
    expect(verdictOn(last, evidenceOf({ answers }))).toEqual(unreported(3n));
  });
});

describe("a log is behind", () => {
  test("if a voter has a more recent one, or has not named its own after the doubt's term", () => {
    expect(verdictOn(at(4, 2), allHeard({}, { last: at(5, 2) }))).toEqual(behind);
    for (const answer of [reported({}, 2), plainAnswer(undefined)])
      expect(verdictOn(at(4, 2), evidenceOf({ answers: { 2: reported(), 3: answer } }))).toEqual(
        behind,
      );
  });

  test("if remnants continue it, unless the candidate accepts none", () => {
    const third: Partial<Report> = { spans: [[2, 4, 5]] };
    expect(verdictOn(at(4, 2), allHeard({}, third), { areOffersOver: true })).toEqual(behind);
    const answers = { 2: plainAnswer(at(4, 2)), 3: reported(third) };
    expect(verdictOn(at(4, 2), evidenceOf({ answers }))).toEqual(allReported);
  });

  test("while remnants of a later term may still replace its end", () => {
    const evidence = allHeard({}, { spans: [[3, 6, 6]], held: at(7, 3) });
    expect(verdictOn(at(4, 2), evidence)).toEqual(behind);
    expect(verdictOn(at(4, 2), evidence, { areOffersOver: true })).toEqual(allReported);
  });
});

describe("an entry is lost", () => {
  test.each([
    ["its index is known to be committed", allHeard({ commit: 5 })],
    ["its term is known to be committed", allHeard({ commitTerm: 3 })],
    ["a majority has held its index", allHeard({ held: at(5, 2) }, { held: at(6, 2) })],
    ["a majority has held its term", allHeard({ held: at(3, 3) }, { held: at(4, 3) })],
    ["a peer has applied it", { ...allHeard(), configurationIndex: 5 }],
  ])("if %s", (_, evidence) => {
    expect(verdictOn(at(4, 2), evidence)).toEqual({ kind: "lost", index: 5 });
  });

  test("only if the majority has held the same entry", () => {
    const evidence = allHeard({ held: at(5, 2) }, { held: at(4, 3) });
    expect(verdictOn(at(4, 2), evidence)).toEqual(allReported);
  });
});

describe("an assumption", () => {
  const powerCut = { silentVoters: "powerCut" } as const;
  const withSecond = (report: Partial<Report>) => evidenceOf({ answers: { 2: reported(report) } });

  test("replaces the answers of silent voters, and is named only if no proof holds", () => {
    const verdict = verdictOn(at(4, 2), withSecond({}), powerCut);
    expect(verdict).toEqual({ kind: "assumed", assumption: "powerCut" });
    expect(verdictOn(at(4, 2), allHeard(), powerCut)).toEqual(allReported);
  });

  test("never favours a log that is behind", () => {
    const assumed = { silentVoters: "acceptedLoss", acceptsLoss: true } as const;
    expect(verdictOn(at(4, 2), withSecond({ last: at(5, 2) }), assumed)).toEqual(behind);
  });

  test("gives up a committed entry only if it is acceptedLoss", () => {
    expect(verdictOn(at(4, 2), withSecond({ commit: 5 }), powerCut)).toEqual(unreported(3n));
    const verdict = verdictOn(at(4, 2), allHeard({ commit: 5 }), { acceptsLoss: true });
    expect(verdict).toEqual({ kind: "assumed", assumption: "acceptedLoss" });
  });
});

test.each([
  ["an answer of the member itself", evidenceOf({ answers: { 1: reported() } })],
  ["the member among the awaited ones", { ...evidenceOf(), awaited: [1n, 2n, 3n] }],
  ["a member that is awaited twice", { ...evidenceOf(), awaited: [2n, 3n, 3n] }],
  ["a voter that is not awaited", { ...evidenceOf(), awaited: [2n] }],
  ["a log from the doubt's term", evidenceOf({ answers: { 2: { ...reported(), term: 2 } } })],
  [
    "a log while the doubt's term is unknown",
    evidenceOf({ loss: { term: undefined }, answers: { 2: plainAnswer(at(4, 2)) } }),
  ],
])("evidence with %s fails an assertion", (_, evidence) => {
  expect(() => verdictOn(at(4, 2), evidence)).toThrow(AssertionError);
});
